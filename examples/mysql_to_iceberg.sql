-- Keeps all tables of the MySQL database `shop` up to date in Iceberg, in the metastore's warehouse on HDFS.
-- Spark and Hive find them there. With HIVE_CONF_DIR and HADOOP_CONF_DIR set:
--
--   thalweg run -t yarn-application examples/mysql_to_iceberg.sql

SET 'execution.checkpointing.dir' = 'hdfs:///tmp/thalweg-checkpoints';

CREATE TABLE shop WITH (
  'connector' = 'mysql-cdc', 'hostname' = 'db', 'port' = '3306',
  'username' = 'alice', 'password' = 'alice-secret',
  'database-name' = 'shop', 'table-name' = '.*'
);

CREATE CATALOG lake WITH ('type' = 'iceberg', 'catalog-type' = 'hive');

CALL system.sync_database(source => 'shop', target => 'lake.shop');

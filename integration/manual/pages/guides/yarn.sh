# needs: yarn

# The page exports it itself.
unset HADOOP_CONF_DIR
run 'thalweg doctor'
prints 'ok +control port'

skip 'hdfs dfs' "Hadoop's client is not on the path, so Thalweg uploads the rows."
cp orders.csv "$ROOT/tmp/orders.csv"
sql "CREATE TABLE on_gateway (region STRING, amount DECIMAL(10, 2))
     WITH ('connector' = 'filesystem', 'path' = '/tmp/orders.csv', 'format' = 'csv');
     CREATE TABLE uploaded (region STRING, amount DECIMAL(10, 2))
     WITH ('connector' = 'filesystem', 'path' = 'hdfs:///user/alice/orders', 'format' = 'csv');
     INSERT INTO uploaded SELECT * FROM on_gateway;"

save 'CREATE TABLE orders' revenue.sql
run 'thalweg run -t yarn-application'
APP=$(printed 'application_[0-9_]+')
run 'thalweg sql'
table north,12.50 south,5.00

# YARN aggregates the logs after the application has ended.
eventually says 'container_[a-z0-9_]+' thalweg logs -yid "$APP"
run 'thalweg logs'
prints 'container_[a-z0-9_]+'

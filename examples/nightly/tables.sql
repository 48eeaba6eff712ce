-- The tables of the nightly pipeline. Run this once; the cluster keeps them.
-- docs/schedules/README.md goes through the example.

USE CATALOG thalweg;

-- What other systems deliver. A day is complete once its folder has a _SUCCESS file.
CREATE TABLE orders_in (id BIGINT, customer BIGINT, amount DECIMAL(10, 2), dt STRING) PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = 'hdfs:///nightly/in/orders', 'format' = 'csv',
      'sink.partition-commit.policy.kind' = 'success-file');

CREATE TABLE customers_in (id BIGINT, region STRING, dt STRING) PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = 'hdfs:///nightly/in/customers', 'format' = 'csv',
      'sink.partition-commit.policy.kind' = 'success-file');

-- What the pipeline writes.
CREATE TABLE orders (id BIGINT, customer BIGINT, amount DECIMAL(10, 2), dt STRING) PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = 'hdfs:///nightly/orders', 'format' = 'parquet');

CREATE TABLE customers (id BIGINT, region STRING, dt STRING) PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = 'hdfs:///nightly/customers', 'format' = 'parquet');

CREATE TABLE sales (id BIGINT, region STRING, amount DECIMAL(10, 2), dt STRING) PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = 'hdfs:///nightly/sales', 'format' = 'parquet');

CREATE TABLE revenue (region STRING, revenue DECIMAL(20, 2), dt STRING) PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = 'hdfs:///nightly/revenue', 'format' = 'parquet');

CREATE TABLE balance (region STRING, total DECIMAL(20, 2), dt STRING) PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = 'hdfs:///nightly/balance', 'format' = 'parquet');

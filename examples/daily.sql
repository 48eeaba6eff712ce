-- Totals the sample orders of `make run`, and writes one partition per scheduled run.
-- thalweg schedule add daily examples/daily.sql --cron @daily

CREATE TABLE orders (
  order_id BIGINT, customer BIGINT, region STRING, order_month STRING, amount DECIMAL(10, 2), quantity INT
) WITH ('connector' = 'filesystem', 'path' = '/tmp/thalweg-example/orders', 'format' = 'csv');

CREATE TABLE daily (region STRING, orders BIGINT, revenue DECIMAL(38, 2), dt STRING)
PARTITIONED BY (dt)
WITH ('connector' = 'filesystem', 'path' = '/tmp/thalweg-example/daily', 'format' = 'parquet');

INSERT OVERWRITE daily PARTITION (dt = '${scheduled.date}')
SELECT region, COUNT(*), SUM(amount * quantity)
FROM orders
GROUP BY region;

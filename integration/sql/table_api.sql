-- The tables on which the Table API is compared with SQL, in Rust and in Python.
CREATE TABLE orders (
  id BIGINT,
  customer AS id % 4,
  amount AS id * 7 % 10,
  tags AS SPLIT(CONCAT('a,t', CAST(id % 2 AS STRING)), ','),
  ts AS TO_TIMESTAMP_LTZ(id * id * 100, 3),
  WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE
) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '19');

CREATE TABLE customers (
  cid BIGINT,
  name AS CONCAT('c', CAST(cid AS STRING)),
  since AS TO_TIMESTAMP_LTZ(cid * 2000, 3),
  PRIMARY KEY (cid) NOT ENFORCED,
  WATERMARK FOR since AS since - INTERVAL '1' MINUTE
) WITH ('connector' = 'datagen', 'fields.cid.kind' = 'sequence', 'fields.cid.start' = '1', 'fields.cid.end' = '5');

CREATE TABLE totals (customer BIGINT, total BIGINT) WITH ('connector' = 'blackhole');

-- Loads yesterday's orders.
-- @cron 0 2 * * *
-- @time-zone Europe/Berlin
-- @when-exists hdfs:///nightly/in/orders/dt=${previous.date}/_SUCCESS
-- @wait-at-most 6 h

INSERT OVERWRITE orders PARTITION (dt = '${previous.date}')
  CHECK (COUNT(*) > 0)
  CHECK UNIQUE (id)
SELECT id, customer, amount FROM orders_in WHERE dt = '${previous.date}';

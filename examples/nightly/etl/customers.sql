-- Loads yesterday's list of customers.
-- @cron 0 2 * * *
-- @time-zone Europe/Berlin
-- @when-partition customers_in dt=${previous.date}
-- @wait-at-most 6 h

INSERT OVERWRITE customers PARTITION (dt = '${previous.date}')
  CHECK UNIQUE (id)
SELECT id, region FROM customers_in WHERE dt = '${previous.date}';

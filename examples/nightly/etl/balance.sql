-- Adds the day's revenue to the total of the day before, so it also runs after its own previous run.
-- @after revenue, balance@-1d

INSERT OVERWRITE balance PARTITION (dt = '${previous.date}')
SELECT region, SUM(amount)
FROM (
  SELECT region, revenue AS amount FROM revenue WHERE dt = '${previous.date}'
  UNION ALL
  SELECT region, total FROM balance WHERE dt = '${scheduled-2d.date}'
)
GROUP BY region;

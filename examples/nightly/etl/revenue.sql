-- Totals the day by region. It should be there by 06:00.
-- @after sales
-- @late-after 4 h
-- @retries 2

INSERT OVERWRITE revenue PARTITION (dt = '${previous.date}')
SELECT region, SUM(amount) FROM sales WHERE dt = '${previous.date}' GROUP BY region;

-- Gives each order its customer's region. An order of an unknown customer fails the check.
-- @after orders, customers

INSERT OVERWRITE sales PARTITION (dt = '${previous.date}')
  CHECK NOT NULL (region)
SELECT o.id, c.region, o.amount
FROM orders o LEFT JOIN customers c ON o.customer = c.id AND c.dt = '${previous.date}'
WHERE o.dt = '${previous.date}';

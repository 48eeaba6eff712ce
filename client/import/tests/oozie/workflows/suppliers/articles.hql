-- External, so that dropping the table keeps the supplier's files.
CREATE EXTERNAL TABLE offers (sku STRING, cents INT) STORED AS TEXTFILE LOCATION '${lists}';
INSERT INTO articles SELECT sku, MIN(cents) FROM offers GROUP BY sku;

# needs: postgres

run 'CREATE VIEW author'
table Austen,Emma Austen,Persuasion 'Borges,<NULL>'
run 'LATERAL'
table Austen,Emma,12 Austen,Persuasion,9
run 'BROADCAST'
table Austen,Emma Austen,Persuasion

write "$ROOT/data/bids/bids.csv" '1,100'
write "$ROOT/data/names/names.csv" '1,lamp'
run 'CREATE TABLE bid'
table 100,lamp

create_database joins "CREATE TABLE customers (id BIGINT PRIMARY KEY, name TEXT);
  INSERT INTO customers VALUES (7, 'Ada')"
write "$ROOT/data/orders/orders.csv" '1,7,10,EUR,2026-01-01 12:00:00'
sql "CREATE TABLE customers (id BIGINT, name STRING) WITH ('connector' = 'jdbc', 'table-name' = 'customers',
       'url' = 'jdbc:postgresql://db:5432/joins', 'username' = 'alice', 'password' = 'alice-secret');
     CREATE TABLE orders (id BIGINT, customer BIGINT, amount INT, currency STRING, ordered TIMESTAMP(3),
       pt AS PROCTIME(), WATERMARK FOR ordered AS ordered)
     WITH ('connector' = 'filesystem', 'path' = '/data/orders', 'format' = 'csv');"
run 'LOOKUP('
table 1,Ada

write "$ROOT/data/rates/rates.csv" $'EUR,1.1,2026-01-01 11:00:00\nEUR,1.2,2026-01-01 13:00:00'
run 'CREATE TABLE rates'
table 1,11.0000

sql "CREATE TABLE rate_changes (currency STRING, rate DECIMAL(10, 4), since TIMESTAMP(3), WATERMARK FOR since AS since)
     WITH ('connector' = 'filesystem', 'path' = '/data/rates', 'format' = 'csv');"
run 'CREATE VIEW latest_rates'
rows "SET 'execution.runtime-mode' = 'STREAMING';
      SELECT r.rate FROM orders AS o
      JOIN latest_rates FOR SYSTEM_TIME AS OF o.ordered AS r ON o.currency = r.currency" \
  1.1000

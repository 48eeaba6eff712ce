# needs: hdfs

run 'CREATE TABLE orders'
table 1,9.50,2026-01-31

skip 'transactions undo' 'It needs an unfinished commit.'

sql "CREATE TABLE arrivals (id BIGINT, amount DECIMAL(12, 2), at TIMESTAMP(3))
     WITH ('connector' = 'filesystem', 'path' = 'hdfs:///landing/orders', 'format' = 'json');
     INSERT INTO arrivals VALUES (1, 9.50, TIMESTAMP '2026-01-31 12:00:00');"
run 'CREATE TABLE landing'
rows 'SELECT id, amount FROM landing LIMIT 1' 1,9.50

run 'CREATE TABLE hourly'
sql "INSERT INTO hourly VALUES (1, 9.50, '2026-01-31', '12');"
rows 'SELECT * FROM hourly' 1,9.50,2026-01-31,12

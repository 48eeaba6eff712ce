# needs: hdfs

deliver() { # folder, row
  sql "CREATE TEMPORARY TABLE sent_$((++sent)) (order_id BIGINT, amount DECIMAL(10, 2))
    WITH ('connector' = 'filesystem', 'path' = '$1', 'format' = 'csv',
          'sink.partition-commit.policy.kind' = 'success-file');
    INSERT INTO sent_$sent VALUES ($2);"
}
sent=0

save 'INSERT OVERWRITE orders' load.sql
run 'thalweg schedule runs load'
eventually says '2026-11-30/_SUCCESS` does not exist' thalweg schedule runs load
deliver hdfs:///in/2026-11-30 '1, 9.50'
eventually says FINISHED thalweg schedule runs load

run 'thalweg schedule add load_on_arrival'
deliver hdfs:///in/2026-12-01 '2, 4.00'
eventually says FINISHED thalweg schedule runs load_on_arrival
sed -n '/^CREATE TABLE orders/,/;/p' load.sql >>"$session"
rows 'SELECT * FROM orders' 1,9.50,2026-11-30 2,4.00,2026-12-01

save 'INSERT INTO lines' append.sql
run 'thalweg schedule add append'
sql "CREATE TABLE uploaded (line STRING)
  WITH ('connector' = 'filesystem', 'path' = 'hdfs:///uploads', 'format' = 'csv');
  INSERT INTO uploaded VALUES ('hello');"
eventually says FINISHED thalweg schedule runs append
sed -n '/^CREATE TABLE lines/,/;/p' append.sql >>"$session"
rows 'SELECT * FROM lines' hello

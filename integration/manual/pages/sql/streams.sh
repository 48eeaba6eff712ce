# needs: hdfs

write "$ROOT/data/events/events.csv" $'2,2026-01-01 12:10:00\n1,2026-01-01 12:05:00'
events="ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' HOUR)
  WITH ('connector' = 'filesystem', 'path' = '/data/events', 'format' = 'csv'"
sql "CREATE TABLE sales (amount INT, $events);
     CREATE TABLE clicks (id INT, $events);
     CREATE TABLE sales_per_hour (window_start TIMESTAMP(3), total INT) WITH ('connector' = 'print');
     CREATE TABLE archive (id INT, ts TIMESTAMP(3)) WITH ('connector' = 'print');"
inline "SET 'execution.runtime-mode'"
run 'INSERT INTO sales_per_hour'
prints '\+I\[2026-01-01.12:00.*, 3\]'
sales_per_hour=$example
run 'INSERT INTO archive'
test "$(grep -oE '\+I\[[0-9]' "$output" | paste -sd ' ')" = '+I[1 +I[2'

configure "$(localize 'parallelism.default: 1
execution.checkpointing.interval: 200 ms
execution.checkpointing.dir: hdfs:///checkpoints
execution.checkpointing.savepoint-dir: hdfs:///savepoints')"
start_cluster -D taskmanager.numberOfTaskSlots=8
savepoint() { printed 'hdfs://\S+savepoint-[0-9a-f-]+'; }

write_stream job.sql /data/copies
submit job.sql
eventually has_copied_past /data/copies 0
run 'thalweg savepoint'
SAVEPOINT=$(savepoint)
run 'thalweg stop -p'
first_savepoint=$SAVEPOINT SAVEPOINT=$(savepoint) highest=$(highest_copy /data/copies)
run 'thalweg run -d -s'
JOB=$(job_id)
eventually has_copied_past /data/copies "$highest"
SAVEPOINT=$first_savepoint inline 'thalweg savepoint -d'

# The page's first query, on sales that never end.
sql "ALTER TABLE sales SET ('source.monitor-interval' = '1 s');"
printf '%s\n' "$(<"$session")" "$sales_per_hour" >sales.sql
copying=$JOB
submit sales.sql
eventually thalweg checkpoint "$JOB"
replace '<job>' "$JOB"
quote "EXPLAIN WATERMARK '"
says 'Source: sales' thalweg sql -m "127.0.0.1:$PORT" -e "$example"
own thalweg stop "$JOB"
replace "'\$SAVEPOINT'" "'$(savepoint)'"
run 'EXPLAIN UPGRADE'
prints kept 'refused.*WindowAggregate'

JOB=$copying
run 'thalweg rescale'
eventually says '"parallelism":8' curl "127.0.0.1:$PORT/v1/jobs/$JOB"
eventually has_copied_past /data/copies "$(highest_copy /data/copies)"

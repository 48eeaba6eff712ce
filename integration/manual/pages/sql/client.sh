run 'interactive shell' <<<"SELECT 'typed';"
table typed
run '-o csv'
prints '^1$'

write tables.sql "CREATE VIEW t AS SELECT 'Ada' AS name;"
write query.sql 'SELECT name FROM t;'
run 'thalweg sql -i'
table Ada

start_cluster
run 'thalweg sql -m' <<<"SELECT 'remote';"
table remote

take '[ERROR]'
if thalweg sql -i tables.sql -e "$(sed -n 's/^1 | //p' <<<"$example")" 2>error.txt; then fail 'it succeeds'; fi
diff -u - <(sed -n '/^\[ERROR\]/,$p' error.txt) <<<"$example"

# The second row arrives when the first has been shown.
write "$ROOT/data/sales/1.csv" a,1
write 2.csv a,3
sql "CREATE TABLE sales (item STRING, num BIGINT) WITH ('connector' = 'filesystem', 'path' = '/data/sales',
       'format' = 'csv', 'source.monitor-interval' = '100 ms');"
take 'Thalweg SQL>'
start_until '\+I' "thalweg sql -i $session -e '$(sed -n 's/^Thalweg SQL> //p' <<<"$example")'"
mv 2.csv "$ROOT/data/sales"
eventually grep -F +U "$output"
diff -u <(sed 1d <<<"$example") <(grep '^[+|]' "$output")
stop "$started"

on_cluster() { thalweg sql -m "127.0.0.1:$PORT" -e "$1"; }
write_stream job.sql /data/copies
for statement in "STOP JOB '<id>';" "STOP JOB '<id>' WITH"; do
  submit "-Dexecution.checkpointing."{interval=100ms,dir="$ROOT/checkpoints",savepoint-dir="$ROOT/savepoints"} job.sql
  eventually thalweg checkpoint "$JOB"
  quote 'SHOW JOBS'
  eventually says "$JOB.*RUNNING" on_cluster "$example"
  quote "$statement"
  on_cluster "$(tr -d '[]' <<<"${example/<id>/$JOB}")"
  says "$JOB.*(CANCELED|FINISHED)" thalweg list -a
done
says _metadata find "$ROOT/savepoints"

# Leaves out what differs from run to run: ids, times, addresses, and what the page abridges.
form() {
  sed -E 's/[0-9a-f]{32}|44d4…/JOB/g; s/[^ `]+:[0-9]+-[0-9a-f]{6}/WORKER/; s/ +\| \S+Z/ |/
    s/file:\S+/PATH/; s/ restarts=0$//'
}
# looks_as_shown COMMAND...: the command prints each line of the example.
looks_as_shown() {
  own "$@" && ! form <<<"$example" | grep -vxFf <(form <"$output")
}

configure "parallelism.default: 1
execution.checkpointing.interval: 200 ms
execution.checkpointing.dir: file://$ROOT/checkpoints"
start_until ' ready' 'thalweg jobmanager'
start_until ' ready' 'thalweg worker'
write_stream job.sql /data/copies
submit -D pipeline.name=orders job.sql
eventually has_copied_past /data/copies 0
run 'thalweg list'
prints "$JOB.*RUNNING"
run 'thalweg why'
prints "$JOB.*RUNNING"
run 'thalweg logs'
prints '^jobmanager' '^worker'
log_of_job=$output

take '[no-workers]'
kill -KILL "$started"
eventually looks_as_shown thalweg why "$JOB"
thalweg cancel "$JOB"

take 'Divide by zero'
start_until ' ready' 'thalweg worker'
write failing.sql "
  CREATE TABLE numbers (n INT) WITH ('connector' = 'filesystem', 'path' = '/data/numbers', 'format' = 'csv',
    'source.monitor-interval' = '100 ms');
  CREATE TABLE nothing (n INT) WITH ('connector' = 'blackhole');
  INSERT INTO nothing SELECT 1 / n FROM numbers;"
write "$ROOT/data/numbers/1.csv" 1
start_until 'Job ?ID' 'thalweg run failing.sql'
JOB=$(printed '[0-9a-f]{32}')
eventually thalweg checkpoint "$JOB"
write 0.csv 0
mv 0.csv "$ROOT/data/numbers"
if wait "$started"; then fail 'the job succeeds'; fi
# The page wraps the message.
[[ $(form <"$output" | paste -sd ' ') == *"$(form <<<"$example" | paste -sd ' ')"* ]]

take 'job is running'
looks_as_shown cat "$log_of_job"

run '/wait'
prints '"status":"FINISHED"' '"ended":true'
run '/result'
prints '^\[42\]$'

run '.failure.message'
shown 'FAILED'

run '--retry'
first=$(jq -r .jobid response.json)
execute
run 'job=$(jq'
[ "$job" = "$first" ] || fail 'the repeated request has started another job'
eventually says RUNNING curl "$api/jobs/$job/status"

run 'jq -r .status'
prints '^CANCELED$'

# A local caller needs no token, so the restarted JobManager is told to ask for one.
before 'Authorization'
stop "$started"
start_cluster -D security.rest.loopback-login=true
if curl "$api/jobs/overview"; then fail 'a request without a token succeeds'; fi
run 'Authorization'
prints '"jobs"'

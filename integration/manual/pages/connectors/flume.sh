flume=$repository/integration/services/flume
replace 41414 $((PORT + 1))
replace 4545 $((PORT + 2))
replace localhost 127.0.0.1
write "$ROOT/var/spool/web/monday.log" '{"url": "home", "status": 200}
{"url": "cart", "status": 503}'

# The same agent also takes the failures, and archives them with its HDFS sink.
take 'a.sources = logs'
mapfile -t agent < <(localize "$example" | sed -E 's/^a\.(sources|channels|sinks) = .*/& back/')
THALWEG_CACHE=$MANUAL_CACHE "$flume/start.sh" "$MANUAL_SCRATCH/agent" "${agent[@]}" \
  a.channels.queue.{checkpointDir=@DATA@/checkpoint,dataDirs=@DATA@/data,minimumRequiredSpace=1048576} \
  a.sources.back.{type=avro,bind=127.0.0.1,port=$((PORT + 2)),channels=back} a.channels.back.type=memory \
  a.sinks.back.{type=hdfs,channel=back,hdfs.rollInterval=1,"hdfs.path=file://$ROOT/flume/web/dt=monday"}

take 'CREATE TABLE requests'
start_until 'Job ID' "thalweg sql -e $(printf %q "$example")"
eventually compgen -G "$ROOT/flume/web/dt=monday/FlumeData.*[0-9]"

run 'CREATE TABLE archive'
rows 'SELECT dt, line FROM archive' 'monday,"cart,monday.log"'

# needs: yarn

application() { printed 'application_[0-9_]+'; }

# The page exports it itself.
unset HADOOP_CONF_DIR
write first.sql "CREATE TABLE greetings (word STRING)
  WITH ('connector' = 'filesystem', 'path' = 'hdfs:///user/alice/greetings', 'format' = 'csv');
INSERT INTO greetings VALUES ('hello'), ('yarn');
SELECT * FROM greetings;"
run 'yarn-session -q'
prints 'default'
run 'thalweg run -t yarn-application first.sql'
table hello yarn

write_stream stream.sql hdfs:///copies
run 'thalweg run -d'
APP=$(application) JOB=$(job_id)
# The tasks run once they can take a checkpoint.
eventually thalweg checkpoint -yid "$APP" "$JOB"
run 'thalweg list'
prints "$JOB"
run 'thalweg stop'
prints '/savepoints/savepoint-'

run 'thalweg yarn-session -d'
APP=$(application)
run 'thalweg run -t yarn-session'
prints hello
run 'thalweg sql -yid'
table 1

# The commands after this one need the session.
take 'yarn-session --stop'
stop_session=$example
run 'thalweg token create'
run 'thalweg quorum status'
prints leads
run 'yarn.appmaster.slots=1'
prints hello
run 'thalweg logs'
CONTAINER=$(printed 'container_[a-z0-9_]+')
run '$CONTAINER'
prints "$CONTAINER"
eval "$stop_session"

configure "high-availability.type: raft
high-availability.raft.member: 1
high-availability.raft.members: 1@127.0.0.1:$PORT
high-availability.raft.dir: $ROOT/quorum
security.cluster.secret: $(openssl rand -hex 32)
security.paths.allow: hdfs://"
run 'thalweg jobmanager --yarn'
says hello thalweg run -p 1 first.sql

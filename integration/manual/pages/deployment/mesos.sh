# needs: hdfs

ln -s "$MANUAL_MESOS_MASTER" "$tools/mesos-master"
own "$repository/examples/mesos.sh" "$MANUAL_BINARY" "$tools/mesos-master"
prints 'revenue/order_month=2025-06/'

start_until masters "mesos-master --work-dir $ROOT/agents --allocation-interval-ms 100"
master=$(printed '127[0-9.]+:[0-9]+')

# The test master has no ZooKeeper, does not switch users, and gives its tasks a clean environment.
replace 'zk://zk1:2181,zk2:2181/mesos' MASTER
take 'mesos.master'
configure "${example/MASTER/$master}"
for role in master taskmanager; do
  configure "containerized.$role.env.HADOOP_USER_NAME: $HADOOP_USER_NAME"
done

write first.sql "CREATE TABLE greetings (word STRING)
  WITH ('connector' = 'filesystem', 'path' = 'hdfs:///user/alice/greetings', 'format' = 'csv');
INSERT INTO greetings VALUES ('hello'), ('mesos');
SELECT * FROM greetings;"
run 'thalweg run -t mesos'
table hello mesos

run 'thalweg mesos start'
[ "$(stat -c %a ~/.thalweg/mesos/thalweg.json)" = 600 ] || fail "others can read the cluster's secrets"
run 'thalweg sql'
table 42
run 'thalweg mesos status'
prints 'jobmanager-3.*TASK_RUNNING'
run 'thalweg mesos stop'
[ -z "$(ls ~/.thalweg/mesos)" ] || fail "a cluster is still noted"

configure "security.cluster.secret: $(openssl rand -hex 32)"
run 'thalweg jobmanager --mesos'
says 42 thalweg sql -t remote -e 'SELECT 6 * 7 AS n'
stop "$started"

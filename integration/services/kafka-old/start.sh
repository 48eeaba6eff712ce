#!/usr/bin/env bash
# Starts an old Kafka broker and its ZooKeeper on loopback ports, and waits until the broker is ready.
#
# usage: start.sh DATA_DIR VERSION      (a new directory; 2.0.1, 2.5.1 or 3.4.1)
# prints: bootstrap=HOST:PORT and sasl=HOST:PORT
#
# `sasl` is SASL_PLAINTEXT with PLAIN and SCRAM-SHA-256, and one user: alice, password alice-secret.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../jvm.sh"
[ $# = 2 ] || usage
jars=$("$here/fetch.sh")/$2
[ -d "$jars" ] || usage
open_data "$1"
choose_port
sasl=127.0.0.1:$((port + 1))
export ZOOKEEPER=127.0.0.1:$((port + 2))

cat >"$data/zookeeper.cfg" <<PROPERTIES
dataDir=$data/zookeeper
clientPortAddress=127.0.0.1
clientPort=${ZOOKEEPER#*:}
admin.enableServer=false
forceSync=no
PROPERTIES
modules=org.apache.kafka.common.security
cat >"$data/server.properties" <<PROPERTIES
listeners=PLAINTEXT://127.0.0.1:$port,SASL_PLAINTEXT://$sasl
log.dirs=$data/logs
log.cleaner.enable=false
zookeeper.connect=$ZOOKEEPER
zookeeper.connection.timeout.ms=60000
zookeeper.session.timeout.ms=60000
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.min.isr=1
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
listener.name.sasl_plaintext.plain.sasl.jaas.config=$modules.plain.PlainLoginModule required user_alice="alice-secret";
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=$modules.scram.ScramLoginModule required;
PROPERTIES

# serve JAVA...: ZooKeeper stays in the broker's process group, which stop.sh kills.
serve() {
  "$@" org.apache.zookeeper.server.ZooKeeperServerMain zookeeper.cfg &
  "$@" kafka.admin.ConfigCommand --zookeeper "$ZOOKEEPER" --alter --entity-type users --entity-name alice \
    --add-config 'SCRAM-SHA-256=[password=alice-secret]'
  "$@" kafka.Kafka server.properties
  kill $!
}
export -f serve
has_started() { grep -qs 'KafkaServer id=.*started' "$data/$service.log"; }

mapfile -t options < <(jvm_options -Xmx256m "-Dlog4j.configuration=file:$here/log4j.properties")
alive || launch has_started bash -c 'serve "$@"' serve java "${options[@]}" -cp "$jars/*"
printf 'bootstrap=%s\nsasl=%s\n' "127.0.0.1:$port" "$sasl"

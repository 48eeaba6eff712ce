#!/usr/bin/env bash
# Downloads the jars of old Kafka releases with Maven into the cache. Prints the directory, which has one for each.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../jvm.sh"

install_into() (
  "$here/../require.sh" java mvn
  cp "$here/pom.xml" "$1"
  cd "$1"
  # KAFKA:ZOOKEEPER. The ZooKeeper 3.4 of Kafka 2.0 cannot connect under Java 17.
  for pair in 2.0.1:3.5.9 2.5.1:3.5.9 3.4.1:3.6.4; do
    mvn -q -B dependency:copy-dependencies -DexcludeArtifactIds=log4j,slf4j-log4j12 \
      -Dkafka.version="${pair%:*}" -Dzookeeper.version="${pair#*:}" -DoutputDirectory="${pair%:*}"
  done
)

fetch_once pom.xml fetch.sh

#!/usr/bin/env bash
# Submits SQL statements as a Flink application to the YARN cluster in HADOOP_CONF_DIR, with the memory
# settings of Flink's distribution. Returns once the application runs.
#
# usage: submit.sh LIB_URL STATEMENT...
#        LIB_URL is a world-readable copy in HDFS of the lib directory of fetch.sh, so that nodes cache it.
set -euo pipefail
[ $# -ge 2 ] || { sed -n '2,6s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
flink=$("$here/fetch.sh")
hadoop=$("$here/../hadoop/fetch.sh")
conf=$(mktemp -d)
trap 'rm -rf "$conf"' EXIT

# The hosts file of the test cluster spares Flink reverse lookups in DNS.
jvm=(-Djava.net.preferIPv4Stack=true -Djdk.net.hosts.file="$HADOOP_CONF_DIR/../../hosts")
for package in java.{io,lang,lang.reflect,net,nio,text,time,util,util.concurrent{,.atomic,.locks}} \
  sun.{net.util,nio.ch}; do
  jvm+=("--add-opens=java.base/$package=ALL-UNNAMED")
done
java_home=$(dirname "$(dirname "$(readlink -f "$(command -v java)")")")

cat >"$conf/config.yaml" <<END
jobmanager.memory.process.size: 1600m
taskmanager.memory.process.size: 1728m
parallelism.default: 1
env.java.opts.all: ${jvm[*]}
containerized.master.env.JAVA_HOME: $java_home
containerized.taskmanager.env.JAVA_HOME: $java_home
flink.yarn.application.classpath: \$HADOOP_CONF_DIR,$hadoop/*
yarn.provided.lib.dirs: $1
# By default, Flink listens on all interfaces.
yarn.container-start-command-template: >-
  %java% %jvmmem% %jvmopts% %logging% %class% %args%
  -D jobmanager.bind-host=\$NM_HOST -D taskmanager.bind-host=\$NM_HOST %redirects%
END
cat >"$conf/log4j.properties" <<END
rootLogger.level = INFO
rootLogger.appenderRef.console.ref = console
appender.console.name = console
appender.console.type = Console
appender.console.target = SYSTEM_ERR
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = %d{ISO8601} %p %c{1}: %m%n
END
FLINK_CONF_DIR=$conf java "${jvm[@]}" -Dlog4j.configurationFile="$conf/log4j.properties" \
  -cp "$flink/lib/*:$HADOOP_CONF_DIR:$hadoop/*" org.apache.flink.client.cli.CliFrontend \
  run -t yarn-application "$flink/run-sql.jar" "${@:2}"

#!/usr/bin/env bash
# Starts Hive's SQL engine on local MapReduce, in one JVM with the time zone ZONE, and waits until it is ready.
# It uses the metastore that ../hive-metastore/start.sh has started in METASTORE_DIR, and opens no port.
#
# usage: start.sh DATA_DIR METASTORE_DIR ZONE
# writes: DATA_DIR/socket     takes statements, as Serve.java describes
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../jvm.sh"
[ $# = 3 ] || usage
programs=$("$here/fetch.sh")
libraries=$("$here/../hive-metastore/fetch.sh")
open_data "$1"
if alive; then exit 0; fi
unset HADOOP_CONF_DIR HADOOP_USER_NAME HADOOP_TOKEN_FILE_LOCATION HIVE_CONF_DIR HIVE_HOME KRB5CCNAME

mkdir -p "$data/conf"
site >"$data/conf/hive-site.xml" <<END
hive.metastore.uris $(<"$2/uri")
hive.txn.timeout 20s
hive.execution.engine mr
mapreduce.framework.name local
mapreduce.task.io.sort.mb 4
mapreduce.jobtracker.staging.root.dir $data/tmp/staging
hadoop.tmp.dir $data/tmp
hive.exec.scratchdir $data/tmp/scratch
hive.exec.submit.local.task.via.child false
hive.exec.counters.pull.interval 100
hive.jar.path $libraries/lib/jsr305-3.0.2.jar
hive.auto.convert.join false
hive.stats.column.autogather false
hive.exec.dynamic.partition.mode nonstrict
hive.query.results.cache.enabled false
hive.materializedview.rewriting false
hive.materializedview.rewriting.sql false
hive.metastore.client.cache.v2.enabled false
hive.support.concurrency true
hive.txn.manager org.apache.hadoop.hive.ql.lockmgr.DbTxnManager
mapreduce.input.fileinputformat.input.dir.recursive true
END
mapfile -t options < <(jvm_options -Xmx900m "-Duser.timezone=$3" \
  --add-opens=java.base/java.{io,lang,net,nio,time,util,util.concurrent,util.concurrent.atomic,util.regex}=ALL-UNNAMED)
rm -f "$data/socket"
has_socket() { [ -S "$data/socket" ]; }
launch has_socket java "${options[@]}" -cp "$data/conf:$programs/classes:$programs/lib/*:$libraries/lib/*" Serve

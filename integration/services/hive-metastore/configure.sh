# Writes the configuration of the server and of its clients. Sourced by the first run of start.sh.
# shellcheck shell=bash disable=SC2154

mkdir -p "$data"/{conf,server,warehouse,lake}
cp -RT "$programs/empty-db" "$data/db"
cp "$here/log4j2.properties" "$data/server"
host=127.0.0.1 warehouse=file://$data/warehouse client='' server=''
options=(-Xmx512m "-Dderby.stream.error.file=$data/derby.log" "-Dlog4j.configurationFile=$data/server/log4j2.properties")
printf 'export HIVE_CONF_DIR=%q\n' "$data/conf" >"$data/env"

if [ $# = 2 ]; then
  hadoop=$(cd "$2" && pwd)
  warehouse=$(sed -n 's/^namenode=//p' "$hadoop/endpoints")/tmp/warehouse-$port
  "$here/../hadoop/tool.sh" "$hadoop" dfs -D fs.permissions.umask-mode=000 -mkdir -p "$warehouse" >&2
  cp "$hadoop"/conf/client/{core,hdfs}-site.xml "$data/server"
  cat "$hadoop/env" >>"$data/env"
  options+=("-Djdk.net.hosts.file=$hadoop/hosts")
fi

if [ $# = 2 ] && [ -d "$hadoop/kerberos" ]; then
  # Kerberos principals need a host name.
  host=localhost
  printf 'addprinc -randkey hive/localhost\nktadd -k "%s" hive/localhost\n' "$data/hive.keytab" |
    KRB5_CONFIG=$hadoop/kerberos/krb5.conf KRB5_KDC_PROFILE=$hadoop/kerberos/kdc.conf PATH=$PATH:/usr/sbin \
      kadmin.local >"$data/realm.log" 2>&1
  options+=("-Djava.security.krb5.conf=$hadoop/kerberos/krb5.conf")
  client='hive.metastore.sasl.enabled true
    hive.metastore.kerberos.principal hive/_HOST@THALWEG.TEST'
  server="metastore.sasl.enabled true
    metastore.kerberos.principal hive/localhost@THALWEG.TEST
    metastore.kerberos.keytab.file $data/hive.keytab
    # Delegation tokens outlive a restart.
    metastore.cluster.delegation.token.store.class org.apache.hadoop.hive.metastore.security.DBTokenStore"
fi

if [ -n "$version" ]; then
  options+=(--add-opens=java.base/java.net=ALL-UNNAMED)
  server='datanucleus.connectionPoolingType BONECP'
else
  package=org.apache.hadoop.hive.metastore
  server+="
    metastore.thrift.bind.host 127.0.0.1
    # On Derby, Hive 4.0.0 deadlocks for ten minutes when two clients ask for locks at once: lock() holds a mutex
    # and waits to read a row, which check_lock() has updated before it waits for that mutex.
    hikaricp.transactionIsolation TRANSACTION_READ_UNCOMMITTED
    # The defaults of these name classes of hive-exec, which a standalone metastore lacks.
    metastore.expression.proxy $package.DefaultPartitionExpressionProxy
    metastore.task.threads.always $package.events.EventCleanerTask
    metastore.task.threads.remote $package.txn.service.AcidHouseKeeperService
    # The lock of a killed client ends after 20 s instead of 5 min.
    metastore.housekeeping.threads.on true
    metastore.acid.housekeeper.interval 5s
    metastore.txn.timeout 20s"
fi

site >"$data/server/hive-site.xml" <<END
hive.metastore.port $port
hive.metastore.server.min.threads 4
hive.metastore.warehouse.dir $warehouse
javax.jdo.option.ConnectionURL jdbc:derby:$data/db
# The metastore only creates and deletes directories. A local folder stands in for the bucket "lake" of S3.
fs.s3.impl org.apache.hadoop.fs.viewfs.ViewFileSystemOverloadScheme
fs.s3a.impl org.apache.hadoop.fs.viewfs.ViewFileSystemOverloadScheme
fs.viewfs.mounttable.lake.linkFallback file://$data/lake
$server
END
site >"$data/conf/hive-site.xml" <<END
hive.metastore.uris thrift://$host:$port
hive.metastore.warehouse.dir $warehouse
hive.txn.timeout 20s
$client
END
jvm_options "${options[@]}" >"$data/server/jvm.options"
echo "thrift://$host:$port" >"$data/uri"

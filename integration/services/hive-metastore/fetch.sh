#!/usr/bin/env bash
# Downloads the Hive metastore with Maven into the cache, and creates an empty database. Prints the directory.
#
# usage: fetch.sh [2.3.10 | 3.1.3]          (the default is Hive 4)
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../jvm.sh"

# create_database FOLDER HIVE_4_FOLDER SCRIPT...: Hive's own schema has the lock tables that Iceberg's commits
# need. start.sh copies the database.
create_database() {
  (cd "$2/scripts/metastore/upgrade/derby" && cat "${@:3}") >"$1/schema.sql"
  java "${jvm[@]}" -Dderby.stream.error.file="$1/derby.log" -Dderby.system.durability=test -cp "$2/lib/*" \
    sqlline.SqlLine -u "jdbc:derby:$1/empty-db;create=true" -n APP -p mine --isolation=TRANSACTION_READ_COMMITTED \
    -f "$1/schema.sql" >"$1/schema.log" 2>&1 </dev/null ||
    { tail "$1/schema.log"; exit 1; }
}

install_hive_4() {
  fetch_jars "$1"
  tar -xzf "$1"/lib/*-bin.tar.gz -C "$1" --strip-components=1
  rm "$1"/lib/*-bin.tar.gz
  create_database "$1" "$1" hive-schema-4.0.0.derby.sql
}

# An earlier version takes its schema, Hadoop and most libraries from the archive of Hive 4.
install_earlier() {
  local hive_4
  hive_4=$("$here/fetch.sh")
  "$here/../require.sh" javac
  MAVEN_OPTS="${MAVEN_OPTS:-} -Dhive.version=$version" fetch_jars "$1" earlier/pom.xml
  find "$hive_4/lib" -type f -regextype egrep ! -regex '.*/(hive|datanucleus|antlr|libthrift|guava|protobuf)-[^/]*' \
    -exec ln -t "$1/lib" {} +
  javac -proc:none -cp "$1/lib/*" -d "$1/classes" "$here/earlier/Serve.java"
  create_database "$1" "$hive_4" "${schema[@]}"
}

install_into() { if [ -n "$version" ]; then install_earlier "$1"; else install_hive_4 "$1"; fi; }

version=${1:-}
case $version in
  '') ;;
  2.3.*) schema=({hive-schema-1.2.0,upgrade-{1.2.0-to-2.0.0,2.0.0-to-2.1.0,2.1.0-to-2.2.0,2.2.0-to-2.3.0}}.derby.sql) ;;
  3.1.*) schema=(hive-schema-3.1.0.derby.sql) ;;
  *) usage ;;
esac
service+=${version:+-$version}
fetch_once pom.xml ${version:+earlier/pom.xml earlier/Serve.java}

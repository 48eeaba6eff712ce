#!/usr/bin/env bash
# Starts a real Hadoop, runs the ETL script as a YARN application and shows its output: yarn.sh <thalweg>
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
services=$here/../integration/services
cluster=$(mktemp -d "${TMPDIR:-/tmp}/thalweg-yarn-XXXXXX")
trap '"$services/hadoop/stop.sh" --remove "$cluster"' EXIT
trap 'exit 130' INT TERM HUP
data=hdfs:///user/alice/example

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }

# The binary uploads itself, and most of a development build is symbols.
thalweg=$cluster/thalweg
"$services/require.sh" strip
strip -o "$thalweg" "$1"
for script in sample_data.sql etl.sql; do
  sed "s|/tmp/thalweg-example|$data|" "$here/$script" >"$cluster/$script"
done

say "1. Hadoop: a NameNode, a ResourceManager, two DataNodes and two NodeManagers"
"$services/hadoop/start.sh" "$cluster" 2 yarn
. "$cluster/env"

say "2. Sample data in $data: examples/sample_data.sql"
"$thalweg" sql -f "$cluster/sample_data.sql"

say "3. The ETL script on YARN: thalweg run -t yarn-application etl.sql"
"$thalweg" run -t yarn-application -p 2 "$cluster/etl.sql"

say "What it wrote: hdfs dfs -ls -R $data/revenue"
"$services/hadoop/tool.sh" "$cluster" dfs -ls -R "$data/revenue"
say "To keep a cluster: integration/services/hadoop/start.sh /tmp/hadoop 2 yarn && . /tmp/hadoop/env"

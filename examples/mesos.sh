#!/usr/bin/env bash
# Starts the test master, and runs the ETL script as an application on it: mesos.sh <thalweg> <mesos-master>
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
cluster=$(mktemp -d "${TMPDIR:-/tmp}/thalweg-mesos-XXXXXX")
master=
trap '[ -z "$master" ] || { kill "$master"; wait "$master" || true; }; rm -rf "$cluster"' EXIT
trap 'exit 130' INT TERM HUP
data=$cluster/data

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }

# The agents download the binary, and most of a development build is symbols.
thalweg=$cluster/thalweg
"$here/../integration/services/require.sh" strip
strip -o "$thalweg" "$1"
for script in sample_data.sql etl.sql; do
  sed "s|/tmp/thalweg-example|$data|" "$here/$script" >"$cluster/$script"
done

say "1. The test master with three agents. It follows Mesos's protocol, but is not Mesos"
mkfifo "$cluster/ready"
"$2" --work-dir "$cluster/agents" >"$cluster/ready" &
master=$!
read -r ready <"$cluster/ready"
address=$(sed -E 's/.*"masters":\["([^"]+)".*/\1/' <<<"$ready")
echo "mesos.master: $address"

say "2. Sample data in $data: examples/sample_data.sql"
"$thalweg" sql -f "$cluster/sample_data.sql"

# The agents share this machine's disk. On a real cluster the data would be in HDFS.
say "3. The ETL script on Mesos: thalweg run -t mesos etl.sql"
HOME=$cluster "$thalweg" run -t mesos -p 2 -Dmesos.master="$address" -Dsecurity.paths.allow="$data" \
  "$cluster/etl.sql"

say "What it wrote: $data/revenue"
find "$data/revenue" -type f | sort | sed -n 1,20p
say "To keep a test master: $2 --work-dir /tmp/mesos"

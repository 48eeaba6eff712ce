#!/usr/bin/env bash
# Cuts a pod off from other pods, the API server, DNS and this machine: its packets vanish. The kubelet's probes
# still reach it, as they would on a node that has lost its network. The machine's own rules are not touched.
#
# usage: cut.sh [--heal] DATA_DIR POD_ADDRESS
set -euo pipefail
change=add
[ "${1:-}" != --heal ] || { change=delete; shift; }
[ $# = 2 ] || { sed -n '2,5s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
data=$(cd "$1" && pwd)
. "$here/settings.sh"
read_endpoints

# Each pod has a table. Adding it first makes both changes safe to repeat.
table="ip cut-$2"
{
  printf 'add table %s\ndelete table %s\n' "$table" "$table"
  [ $change = delete ] || cat <<RULES
table $table {
  chain between { type filter hook forward priority -10; ip saddr $2 drop; ip daddr $2 drop; }
  chain to_node { type filter hook input priority -10; ip saddr $2 th dport { 53, $api_port } drop; }
  chain from_node { type filter hook output priority -10; ip daddr $2 th sport { 53, $api_port } drop; }
}
RULES
} | inside nft --file -

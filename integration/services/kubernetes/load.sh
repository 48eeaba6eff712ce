#!/usr/bin/env bash
# Loads an image into the cluster's node, which has no registry.
#
# usage: load.sh DATA_DIR ARCHIVE       (`-` is standard input; deploy/kubernetes/image/build.sh makes one)
set -euo pipefail
[ $# = 2 ] || { sed -n '2,4s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
data=$(cd "$1" && pwd)
. "$here/settings.sh"
read_endpoints
[ "$2" = - ] || exec <"$2"
inside ctr --namespace k8s.io images import - >/dev/null

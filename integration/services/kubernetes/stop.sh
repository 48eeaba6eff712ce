#!/usr/bin/env bash
# Kills the cluster and its containers as a power cut would, or only the named parts, until start.sh runs again.
#
# usage: stop.sh [--remove] DATA_DIR [PART...]     (--remove also deletes the data and the shared folder)
# parts: apiserver controller-manager scheduler kubelet proxy coredns etcd containerd
set -euo pipefail
remove=no
[ "${1:-}" != --remove ] || { remove=yes; shift; }
[ $# -ge 1 ] || { sed -n '2,5s/^# \{0,1\}//p' "$0" >&2; exit 2; }
[ -d "$1" ] || exit 0
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
data=$(cd "$1" && pwd)
shift
. "$here/settings.sh"
[ ! -f "$data/endpoints" ] || read_endpoints

if [ $# -gt 0 ]; then
  for part in "$@"; do
    [ -f "$data/parts/$part.pid" ] || { echo "the cluster has no part \`$part\`" >&2; exit 2; }
    [ ! -e "$data/parts/$part.stopped" ] || continue
    touch "$data/parts/$part.stopped"
    inside bash -c 'while kill -9 "$1" 2>/dev/null; do sleep 0.05; done' _ "$(cat "$data/parts/$part.pid")"
  done
  exit
fi

# The lock keeps a new cluster from taking these addresses before their cgroups are gone.
[ -z "$net" ] || { exec 9>/run/thalweg-kubernetes.lock && flock 9; }
if alive; then
  ip link delete "tw-$net" 2>/dev/null || true
  kill -9 "$(cat "$data/pid")"
fi
# If the link exists now, it is another cluster's. A cgroup can be removed only when its processes are gone.
if [ -n "$net" ] && [ ! -e "/sys/class/net/tw-$net" ]; then
  deadline=$((SECONDS + 60))
  while alive || ! find /sys/fs/cgroup -depth -type d -path "*/thalweg-$net*" -delete 2>/dev/null; do
    [ $SECONDS -lt $deadline ] || { echo "containers in the cgroup \`thalweg-$net\` do not end" >&2; exit 1; }
    sleep 0.1
  done
fi
rm -f "$data/pid"
[ "$remove" = no ] || rm -rf "$data" ${shared:+"$shared"}

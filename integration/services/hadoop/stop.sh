#!/usr/bin/env bash
# Kills all daemons and containers, or the named daemons, with SIGKILL. Test data needs no clean shutdown.
#
# usage: stop.sh DATA_DIR [ROLE...]        (roles: namenode, datanode1, resourcemanager, kdc, ...)
#        stop.sh --remove DATA_DIR         also deletes the data directory
set -euo pipefail
remove=no
[ "${1:-}" != --remove ] || { remove=yes; shift; }
[ $# -ge 1 ] || { sed -n '2,5s/^# \{0,1\}//p' "$0" >&2; exit 2; }
[ -d "$1" ] || exit 0
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
data=$(cd "$1" && pwd)
shift
. "$here/settings.sh"

roles=("$@")
if [ ${#roles[@]} = 0 ]; then
  for file in "$pids"/*.pid; do
    [ ! -e "$file" ] || roles+=("$(basename "$file" .pid)")
  done
fi
for role in "${roles[@]}"; do
  if alive "$role"; then
    pid=$(cat "$pids/$role.pid")
    kill -9 "$pid"
    # Ports and locks are released only when the last thread has ended.
    while alive "$role" || [ "$(compgen -G "/proc/$pid/task/*" | wc -l)" -gt 1 ]; do sleep 0.05; done
  fi
  rm -f "$pids/$role.pid"
done

# Containers outlive their NodeManager. Their environment names its directory.
containers() { grep -lsF "LOCAL_DIRS=$data/nodemanager" /proc/[0-9]*/environ | cut -d/ -f3; }
if [ $# = 0 ] && has yarn; then
  while mapfile -t left < <(containers) && [ ${#left[@]} -gt 0 ]; do
    kill -9 "${left[@]}" 2>/dev/null || true
  done
fi
# NodeManagers make their caches read-only.
[ "$remove" = no ] || { chmod -R u+w "$data"; rm -rf "$data"; }

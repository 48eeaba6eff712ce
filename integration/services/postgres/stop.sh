#!/usr/bin/env bash
# Stops the server without a final checkpoint (SIGQUIT). Connections break; the next start replays the WAL.
#
# usage: stop.sh [--remove] DATA_DIR          (--remove also deletes the data directory)
set -euo pipefail
remove=no
[ "${1:-}" != --remove ] || { remove=yes; shift; }
[ $# = 1 ] || { sed -n '2,4s/^# \{0,1\}//p' "$0" >&2; exit 2; }
[ -d "$1" ] || exit 0
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
data=$(cd "$1" && pwd)
. "$here/settings.sh"
if alive; then
  pid=$(head -n 1 "$data/db/postmaster.pid")
  kill -QUIT "$pid"
  while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done
fi
[ "$remove" = no ] || rm -rf "$data"

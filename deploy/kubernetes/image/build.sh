#!/usr/bin/env bash
# Makes the image of a Linux binary without Docker or root. It has the same files and settings as the
# Dockerfile's, with this machine's C library.
#
# usage: build.sh THALWEG NAME:TAG ARCHIVE      (`-` is standard output)
set -euo pipefail
[ $# = 3 ] || { sed -n '2,5s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(dirname "$(readlink -f "$0")")
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

"$here/root.sh" "$1" "$root"
[ "$3" = - ] || exec >"$3"
"$here/archive.sh" "$root" "$2" \
  '{"User":"65532:65532","Env":["PATH=/usr/bin","HOME=/tmp"],"WorkingDir":"/tmp","Entrypoint":["/usr/bin/thalweg"]}'

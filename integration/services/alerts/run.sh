#!/usr/bin/env bash
# Runs webhook receivers and mail servers on free loopback ports until standard input closes.
# usage: run.sh DIR    (see receivers.py for what DIR must hold)
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}
tools=$cache/python-tools

# The same environment as that of `make python-tools`. The lock keeps parallel tests from installing it twice.
mkdir -p "$cache"
(
  flock 9
  "$tools/bin/python" -c 'import aiosmtpd, standardwebhooks' 2>/dev/null && exit
  "$here/../require.sh" python3
  test -x "$tools/bin/pip" || python3 -m venv "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check -r "$here/../../requirements.txt"
) 9>"$tools.lock" >&2 </dev/null

exec "$tools/bin/python" "$here/receivers.py" "$1"

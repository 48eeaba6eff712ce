#!/usr/bin/env bash
# Builds a wheel, installs it into a fresh environment as a user would, and runs the tests there.
#
# usage: run.sh PYTHON BINARY [PYTEST_ARGUMENT...]
set -euo pipefail
[ $# -ge 2 ] || { sed -n '2,4s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

wheel=$("$here/../wheel.sh" "$1" "$2" "$scratch" host)
python3 -m venv "$scratch/env"
"$scratch/env/bin/pip" install --quiet --disable-pip-version-check \
  --constraint "$here/requirements.txt" "${wheel}[pandas,polars]" pytest
cd "$scratch"
env -u THALWEG_BINARY -u PYTHONPATH PYTHONPYCACHEPREFIX="$scratch/pycache" \
  env/bin/pytest -p no:cacheprovider "$here" "${@:3}"

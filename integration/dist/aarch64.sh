#!/usr/bin/env bash
# Runs a binary for aarch64 in QEMU: the example ETL script, and TPC-H against DuckDB's answers.
# usage: aarch64.sh BINARY PYTHON    (PYTHON has the packages of the benchmarks)
set -euo pipefail
[ $# = 2 ] || { sed -n '2,3s/^# \{0,1\}//p' "$0" >&2; exit 2; }
repository=$(dirname "$(readlink -f "$0")")/../..
"$repository/integration/services/require.sh" qemu-aarch64
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

printf '#!/usr/bin/env bash\nexec qemu-aarch64 -L /usr/aarch64-linux-gnu %q "$@"\n' "$(readlink -f "$1")" >"$scratch/thalweg"
chmod +x "$scratch/thalweg"
"$repository/examples/run.sh" "$scratch/thalweg"
"$2" -B "$repository/integration/benchmarks/scripts/tpch.py" "$scratch/thalweg" --scale 0.01 --rounds 1 --memory-mb 0 >/dev/null
echo "The build for aarch64 runs the example, and gives the right answers to TPC-H."

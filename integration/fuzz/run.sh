#!/usr/bin/env bash
# Runs each fuzz target for the given time, one target per core. libFuzzer mutates the seed inputs
# (src/seeds), the regression inputs (corpus) and the inputs cached by earlier runs.
# usage: run.sh FOLDER_OF_BINARIES SECONDS [TARGET...]
set -euo pipefail
binaries=$(realpath "$1") targets=("${@:3}")
export binaries seconds=$2
cd "$(dirname "$0")"
export cache="${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}/fuzz"

run() {
  local target=$1 log="$cache/$1.log" found="$cache/found/$1"
  mkdir -p "$found" "$cache/failed"
  # Inputs are a few kilobytes, so needing seconds or a gigabyte is a bug. The timeout allows for a busy host.
  local options=(-timeout=20 -rss_limit_mb=1024 -max_total_time="$seconds" -print_final_stats=1)
  case $target in sql_*) options+=(-dict=sql.dict) ;; esac
  local inputs=("$found" "$cache/seeds/$target")
  [ ! -d "corpus/$target" ] || inputs+=("corpus/$target")
  if "$binaries/$target" "${options[@]}" -artifact_prefix="$cache/failed/$target-" "${inputs[@]}" >"$log" 2>&1; then
    echo "$target: $(sed -n 's/^stat::number_of_executed_units: *//p' "$log") inputs, $(grep -o 'cov: [0-9]*' "$log" | tail -n 1)"
  else
    tail -n 60 "$log"
    echo "$target failed. The input file is named above; \`$binaries/$target FILE\` reproduces it."
    echo "Commit that file with the fix, under a descriptive name, in integration/fuzz/corpus/$target/"
    return 1
  fi
}
export -f run

"$binaries/seeds" "$cache/seeds"
[ ${#targets[@]} -gt 0 ] || mapfile -t targets < <(ls "$cache/seeds")
printf '%s\n' "${targets[@]}" | xargs -P "$(nproc)" -I TARGET bash -euo pipefail -c 'run TARGET'

#!/usr/bin/env bash
# Tests that the table of suites is complete, and run.sh on a table of fake suites.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
export THALWEG_CACHE=$scratch/cache CARGO_TARGET_DIR=$scratch/target PROFILE_DIR=debug
unset ARGS THALWEG_{MANUAL_PAGES,SQL_FILES,SQL_DIR,HADOOP_VERSION}

fail() { echo "$*" >&2; exit 1; }

"$here/run.sh" --list >/dev/null || fail "the table names an input that does not exist"
diff <(sed -n 's/^mod \(.*\);/\1/p' "$here/../tests/services/main.rs" | sort) \
  <(sed -n 's/.* services [0-9][0-9]* \(.*\):: .*/\1/p' "$here/suites.sh" | sort) ||
  fail "the modules of tests/services (<) differ from those in the table (>)"
# A plain `cargo test` leaves out the test targets with `test = false`.
find "$here/../.." -name target -prune -o -name Cargo.toml -exec \
  sed -sn '/^\[\[test\]\]/,/^$/{s/^name = "\(.*\)"/\1/;T flag;h;:flag;/^test = false/{g;p}}' {} + |
  while read -r target; do
    grep -q -- "--test $target " "$here/commands.sh" || fail "no suite runs the test target \`$target\`"
  done

mkdir -p "$scratch/one/integration/make"
cd "$scratch/one"
cp "$here/run.sh" integration/make
cat >integration/make/commands.sh <<'END'
provide() { [[ $* != *missing* ]]; }
check() { [ "$(cat "$1")" != bad ]; true; }
slow() { [ ! -e hang ] || sleep 600; }
END
cat >integration/make/suites.sh <<'END'
table="
first  | services | 0 | check a | | a
second | services | 0 | check b | | b
long   | all      | 9 | slow    | | c
absent | -        | 0 | true    | missing |
"
END
touch a b c

# expect STATUS 'SUITE RESULT, ...' ARGUMENT...: compares the first word of each result, in order.
expect() {
  local status=0 output results
  output=$(integration/make/run.sh "${@:3}" 2>&1) || status=$?
  results=$(sed -nE 's/^([a-z]+) +[-0-9:]+  ([A-Za-z]+).*/\1 \2,/p' <<<"$output" | xargs)
  [ "$status ${results%,}" = "$1 $2" ] || fail "line ${BASH_LINENO[0]}: expected status $1 and \`$2\`, but got $status:"$'\n'"$output"
}

expect 2 '' unknown
expect 1 'absent FAILED' absent
ARGS=part expect 0 'first passed' first
expect 0 'first passed, second passed, long left' --changed 60 60
expect 0 'first unchanged, second unchanged, long left' --changed 60 60

# A failure in the middle of a command counts, is not recorded, and does not stop the other suites.
echo bad >a
expect 1 'first FAILED, second passed' services
expect 1 'second unchanged, long left, first FAILED' --changed 60 60

# A pass counts for every checkout.
echo good >a
expect 0 'first passed' first
cp -r . ../two
cd ../two
expect 0 'first unchanged, second unchanged, long left' --changed 60 60

# The suite that passed longest ago comes first.
echo new | tee a >b
touch -d yesterday "$THALWEG_CACHE/suites/second/passed"
expect 0 'long left, second passed, first passed' --changed 60 600

# After it was left out five times, a suite may use the longer time.
expect 0 'first unchanged, second unchanged, long passed' --changed 60 600

# A suite that reaches the deadline has neither passed nor failed.
echo new >c
touch hang
echo 0 >"$THALWEG_CACHE/suites/long/seconds"
expect 0 'first unchanged, second unchanged, long left' --changed 5 5
expect 0 'first unchanged, long left' --if-changed 3 first long
expect 0 'long left' --if-changed 0 long
rm hang
echo 0 >"$THALWEG_CACHE/suites/long/seconds"
expect 0 'first unchanged, second unchanged, long passed' --changed 60 60

echo "Suites are selected, recorded and stopped as the table says."

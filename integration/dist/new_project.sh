#!/usr/bin/env bash
# Does what a new user does: creates a project outside the checkout, builds it against the checkout's last commit
# by its git URL, and runs it. Then changes the program, and checks the time until its test has run again.
#
# usage: new_project.sh THALWEG
set -euo pipefail
checkout=$(git -C "$(dirname "$(readlink -f "$0")")" rev-parse --show-toplevel)
seconds_max=20

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
"$1" new clicks --git "file://$checkout" --rev "$(git -C "$checkout" rev-parse HEAD)"
cd clicks
# The dependencies from the registry stay built for the next run.
export CARGO_TARGET_DIR=${THALWEG_CACHE:-$scratch}/new-project
cargo test
cargo run -- run

echo '// A change.' >>src/main.rs
SECONDS=0
cargo test
echo "The program was compiled and tested again in $SECONDS s; the limit is $seconds_max s."
[ "$SECONDS" -le "$seconds_max" ]

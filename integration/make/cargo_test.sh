#!/usr/bin/env bash
# Tests cargo.sh with checkouts of a tiny crate that share a target folder.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
scratch=$(realpath "$(mktemp -d)")
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
export CARGO_TARGET_DIR=$scratch/target
unset THALWEG_MAKE_PID

# write CHECKOUT EXPRESSION: the program prints the expression.
write() { echo "fn main() { println!(\"{}\", $2); }" >"$1/src/main.rs"; }

clone() {
  mkdir -p "$1"/{src,integration/make}
  cp "$here/cargo.sh" "$1/integration/make"
  cp "$here/../../rust-toolchain.toml" "$1"
  printf '[package]\nname = "thalweg-probe"\nedition = "2024"\n[workspace]\n' >"$1/Cargo.toml"
  write "$@"
}

plain() { (cd "$1" && cargo run --offline --color never 2>"$scratch/log"); }
wrapped() { (cd "$1" && integration/make/cargo.sh run --offline --color never 2>"$scratch/log"); }

# expect CASE OUTPUT built|reused COMMAND...
expect() {
  local output build=reused
  output=$("${@:4}") || { cat log >&2; exit 1; }
  if grep -q Compiling log; then build=built; fi
  [ "$output $build" = "$2 $3" ] || { echo "$1: expected \`$2 $3\`, but got \`$output $build\`" >&2; exit 1; }
}

clone old 1
clone new 2
expect "plain Cargo builds the newer checkout" 2 built plain new
expect "plain Cargo runs that binary in the older checkout" 2 reused plain old

expect "the first run trusts no earlier build" 1 built wrapped old
expect "a second run" 1 reused wrapped old
expect "the newer checkout" 2 built wrapped new
expect "the older checkout" 1 built wrapped old
clone fresh 1
expect "a fresh clone" 1 reused wrapped fresh

write new 3
expect "plain Cargo in between" 3 built plain new
expect "after plain Cargo" 1 built wrapped fresh

mkdir fresh/target
touch fresh/src/main.rs
expect "a checkout with a target folder of its own keeps newer times" 1 built wrapped fresh

# The program's own run stands for an edit that is saved and undone while Cargo runs.
rewrite='{ let file = "src/main.rs"; std::fs::write(file, std::fs::read(file).unwrap()).unwrap(); 4 }'
write old "$rewrite"
write new "$rewrite"
expect "an edit during the build" 4 built wrapped old
expect "after an edit during the build" 4 built wrapped new

write old 'env!("CARGO_MANIFEST_DIR")'
write new 'env!("CARGO_MANIFEST_DIR")'
expect "a path in the binary" "$scratch/old" built wrapped old
expect "the same path again" "$scratch/old" reused wrapped old
expect "another checkout's path" "$scratch/new" built wrapped new

# Cargo records the absolute path of a file that lies outside of its package.
for checkout in first second; do
  clone $checkout 'include!("../../value")'
  mkdir $checkout/member
  mv $checkout/src $checkout/member
  sed '$d' $checkout/Cargo.toml >$checkout/member/Cargo.toml
  printf '[workspace]\nmembers = ["member"]\nresolver = "3"\n' >$checkout/Cargo.toml
  echo 7 >$checkout/value
done
expect "an included file" 7 built wrapped first
expect "the same included file in another checkout" 7 reused wrapped second
echo 8 >second/value
expect "an included file that differs" 8 built wrapped second

# `cat` stands for a make that has built the older checkout, and runs until its input is closed.
write old 5
write new 6
exec {make_input}> >(exec cat)
THALWEG_MAKE_PID=$! expect "under make" 5 built wrapped old
expect "the same checkout does not wait" 5 reused wrapped old
exec {waiting}< <(exec {make_input}>&-; cd new; integration/make/cargo.sh run --offline --quiet 2>&1)
read -r -u "$waiting" line
[[ $line == "waiting for $scratch/old,"* && $(target/debug/thalweg-probe) == 5 ]] ||
  { echo "another checkout did not wait for make: $line" >&2; exit 1; }
exec {make_input}>&-
[ "$(cat <&"$waiting")" = 6 ] || { echo "the checkout that waited did not run its own binary" >&2; exit 1; }

echo "Checkouts that share a target folder run their own code, and reuse each other's builds."

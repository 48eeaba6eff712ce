#!/usr/bin/env bash
# Runs the processor check of AVX2 builds on processors that QEMU emulates.
#
# usage: old_cpu.sh           links it to two small programs, because two builds of Thalweg take hours
#        old_cpu.sh BINARY    runs a query with a binary that holds both builds
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
if [ "$(uname -sm)" != "Linux x86_64" ]; then
  echo "Only builds for Linux on x86-64 check the processor."
  exit
fi
"$here/../services/require.sh" qemu-x86_64 zstd

# expect TEXT CPU COMMAND...
expect() {
  local output
  output=$(qemu-x86_64 -cpu "$2" "${@:3}" 2>&1 | grep -v "warning: TCG" || true)
  [[ $output == "$1"* ]] || { echo "On $2, expected \`$1\`, but got \`$output\`." >&2; exit 1; }
}

if [ $# = 1 ]; then
  for cpu in qemu64 Haswell; do expect $'n\n42' $cpu "$1" sql -o csv -e 'SELECT 6 * 7 AS n'; done
  echo "The binary runs on old and new processors."
  exit
fi

scratch=$(readlink -f "$(mktemp -d)")
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
cat >main.c <<'C'
#include <stdio.h>
#include <stdlib.h>
int main(int count, char **arguments) {
    const char *from = getenv("THALWEG_UNPACKED_FROM");
    printf("%s [%s] from %s.", BUILD, arguments[count - 1], from ? from : "its file");
}
C
build() { cc -std=c23 -O2 -Wall -Wextra -Werror main.c "$@"; }
checked() { build "$here/../../cli/cpu_check.c" -DBUILD='"new"' "$@" -l:libzstd.so.1; }
build -DBUILD='"old"' -o old
zstd --quiet old
head -c 200 old.zst >cut.zst
checked -DFALLBACK='"old.zst"' -o both -s
checked -DFALLBACK='"cut.zst"' -o damaged
checked -o alone

for program in both alone; do expect 'new [a b] from its file.' Haswell ./$program 'a b'; done
for cpu in qemu64 Nehalem IvyBridge Haswell,-bmi2 Haswell,-xsave; do
  expect "old [a b] from $scratch/both." "$cpu" ./both 'a b'
done
lacks='error: this processor lacks AVX2 (x86-64-v3), and'
expect "$lacks this binary was built for it" Nehalem ./alone
expect "$lacks the build for such processors cannot be unpacked: it is damaged" Nehalem ./damaged
echo "Each processor runs the best build that it can."

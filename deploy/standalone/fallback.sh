#!/usr/bin/env bash
# Builds the binary for all x86-64 processors and compresses it, to be held by the build for AVX2.
#
# usage: fallback.sh PROFILE BINARY ARCHIVE    (BINARY is where Cargo puts that profile's binary)
set -euo pipefail
[ $# = 3 ] || { sed -n '2,4s/^# \{0,1\}//p' "$0" >&2; exit 2; }
profile=$1 binary=$2 archive=$3

integration/services/require.sh strip zstd
RUSTFLAGS="${RUSTFLAGS:+$RUSTFLAGS }-C target-cpu=x86-64" \
  integration/make/cargo.sh build --workspace --locked --profile "$profile" --bin thalweg
# A new archive would have the other build linked again.
[ "$binary" -nt "$archive" ] || exit 0
trap 'rm -f "$archive".{stripped,part}' EXIT
strip -o "$archive.stripped" "$binary"
zstd --quiet -15 -T0 --stdout "$archive.stripped" >"$archive.part"
mv "$archive.part" "$archive"

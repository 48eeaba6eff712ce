#!/usr/bin/env bash
# Builds the binary of an earlier commit into the cache, unless it is there.
#
# usage: build_release.sh COMMIT
# prints: the binary's path
set -euo pipefail
binary=$THALWEG_CACHE/releases/$1/thalweg
if [ ! -x "$binary" ]; then
  sources=$(mktemp -d)
  trap 'rm -rf "$sources"' EXIT
  git -C "$(dirname "$0")/../.." archive "$1" | tar -x -C "$sources"
  # A target folder of its own, because the caller's make has reserved the shared one.
  env -u MAKEFLAGS -u THALWEG_MAKE_PID make -C "$sources" build PROFILE=dev FEATURES="cli kafka jdbc" \
    CARGO_TARGET_DIR="$sources/target" >&2
  install -D -s "$sources/target/debug/thalweg" "$binary"
fi
echo "$binary"

#!/usr/bin/env bash
# Checks a binary against the recorded interfaces and stored data of every release.
# usage: check.sh BINARY
set -euo pipefail
binary=$(realpath "$1")
cd "$(dirname "$0")/../.."

for surface in integration/released/*.surface.json; do
  python3 integration/released/surface.py check "$binary" "$surface"
done
for archive in integration/released/*.tar.xz; do
  python3 integration/released/keep.py check "$binary" "$archive"
done

#!/usr/bin/env bash
# Checks the systemd units: systemd has no complaint about them, and rates their exposure below 2 of 10.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

for unit in "$here"/../../deploy/standalone/systemd/*.service; do
  # The program must exist.
  sed 's|^ExecStart=/usr/bin/thalweg |ExecStart=/bin/true |' "$unit" >"$scratch/${unit##*/}"
done
for unit in "$scratch"/*.service; do
  # An unknown key is only a warning. Warnings about the host's own units do not count.
  complaints=$(systemd-analyze verify --man=no "$unit" 2>&1) || { echo "$complaints" >&2; exit 1; }
  if grep thalweg <<<"$complaints" >&2; then exit 1; fi
  systemd-analyze security --offline=true --threshold=20 "$unit" | tail -n 1
done

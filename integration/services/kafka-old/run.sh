#!/usr/bin/env bash
# Runs the broker in a temporary directory until standard input closes, then kills it and deletes the data.
#
# usage: run.sh VERSION
# prints: what start.sh prints, then `data=DIR`, then `ready`
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../jvm.sh"
run "$@"

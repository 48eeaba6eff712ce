#!/usr/bin/env bash
# A cluster on YARN under Flink's name: yarn-session.sh [options of `thalweg yarn-session`].
set -euo pipefail
. "$(dirname "$(readlink -f "$0")")/env.sh"
exec "$THALWEG" yarn-session "$@"

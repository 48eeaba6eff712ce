#!/usr/bin/env bash
# A cluster on Kubernetes under Flink's name: kubernetes-session.sh [options of `thalweg kubernetes start`].
set -euo pipefail
. "$(dirname "$(readlink -f "$0")")/env.sh"
exec "$THALWEG" kubernetes start "$@"

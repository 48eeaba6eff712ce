#!/usr/bin/env bash
# Activates one of two NameNodes or ResourceManagers. The other must be standby or stopped, because there is
# no fencing.
#
# usage: activate.sh DATA_DIR nn1|nn2|rm1|rm2
set -euo pipefail
case ${2:-} in
  nn[12]) tool=haadmin ;;
  rm[12]) tool=rmadmin ;;
  *) sed -n '2,5s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
exec "$(dirname "${BASH_SOURCE[0]}")/tool.sh" "$1" "$tool" -transitionToActive --forceactive "$2" >&2

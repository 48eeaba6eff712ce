# Shared by start.sh and stop.sh. Source it with the data directory in $data.
# shellcheck shell=bash disable=SC2154
alive() {
  local pid
  pid=$(head -n 1 "$data/db/postmaster.pid" 2>/dev/null) || return 1
  # The pid may have been reused. Our process has the data directory in its command line.
  [ -n "$pid" ] && tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline" | grep -qF -- "-D $data/db "
}

# PostgreSQL refuses to run as root, so root switches to the `postgres` user.
as_owner() {
  if [ "$(id -u)" = 0 ]; then
    setpriv --reuid=postgres --regid=postgres --clear-groups -- "$@"
  else
    "$@"
  fi
}

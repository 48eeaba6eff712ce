#!/usr/bin/env bash
# Starts a PostgreSQL server on a free loopback port, and waits until it accepts connections.
# Run it again to restart a stopped server with its original port and data.
#
# usage: start.sh DATA_DIR [KEY=VALUE...]     (more settings of the server, kept for restarts)
# writes: DATA_DIR/endpoints                  server=HOST:PORT, for scripts and tests
#
# The database is `shop`, and the superuser is `alice` with the password `alice-secret`.
# TLS is enabled, with the self-signed certificate DATA_DIR/server.pem.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,9s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "$1"
data=$(cd "$1" && pwd)
shift
. "$here/settings.sh"
ready_timeout_s=60

"$here/../require.sh" postgres openssl
# Debian installs servers in versioned directories outside PATH. Use the newest.
postgres=$(compgen -G '/usr/lib/postgresql/*/bin/postgres' | sort -V | tail -n 1) || postgres=$(command -v postgres)
bin=$(dirname "$(realpath "$postgres")")

free_port() { # below the ephemeral range, so that no outgoing connection takes it first
  local port
  while :; do
    port=$((20000 + RANDOM % 10000))
    (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || { echo "$port"; return; }
  done
}

if [ ! -f "$data/endpoints" ]; then
  port=$(free_port)
  chmod 755 "$data"
  mkdir -m 700 "$data/db"
  printf 'alice-secret\n' >"$data/password"
  # Bypass the system's OpenSSL configuration: it creates a CA certificate, which clients reject for a server.
  openssl req -x509 -config <(printf '[req]\ndistinguished_name = none\n[none]\n') -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
    -days 365 -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout "$data/server.key" -out "$data/server.pem" 2>/dev/null
  chmod 600 "$data/server.key"
  if [ "$(id -u)" = 0 ]; then chown postgres "$data/db" "$data/server.key"; fi
  (cd / && as_owner "$bin/initdb" -D "$data/db" -U alice --pwfile="$data/password" -A scram-sha-256 -E UTF8 --locale=C.UTF-8 -N) \
    >"$data/initdb.log" 2>&1 || { cat "$data/initdb.log" >&2; exit 1; }
  # Without fsync, data survives a server crash but not a machine crash, which is enough for tests.
  cat >>"$data/db/postgresql.conf" <<SETTINGS
listen_addresses = '127.0.0.1'
port = $port
unix_socket_directories = ''
ssl = on
ssl_cert_file = '$data/server.pem'
ssl_key_file = '$data/server.key'
shared_buffers = 32MB
max_connections = 60
fsync = off
SETTINGS
  for setting in "$@"; do
    echo "${setting%%=*} = '${setting#*=}'" >>"$data/db/postgresql.conf"
  done
  printf 'server=127.0.0.1:%s\n' "$port" >"$data/endpoints"
fi

server=$(sed -n 's/^server=//p' "$data/endpoints")
if ! alive; then
  rm -f "$data/db/postmaster.pid"
  # setsid lets the daemon outlive the terminal; stop.sh stops it.
  # The redirections keep it from holding this script's output open.
  (cd / && as_owner setsid nice -n 5 "$bin/postgres" -D "$data/db") >>"$data/postgres.log" 2>&1 </dev/null &
fi
deadline=$((SECONDS + ready_timeout_s))
until "$bin/pg_isready" -q -h "${server%:*}" -p "${server#*:}" -d postgres -U alice; do
  [ $SECONDS -lt $deadline ] || { echo "PostgreSQL is not ready after $ready_timeout_s s; its log:" >&2; tail -n 20 "$data/postgres.log" >&2; exit 1; }
  sleep 0.1
done
export PGPASSWORD=alice-secret
sql() { "$bin/psql" -qtA -h "${server%:*}" -p "${server#*:}" -U alice -d postgres -c "$1"; }
[ "$(sql "SELECT count(*) FROM pg_database WHERE datname = 'shop'")" = 1 ] || sql 'CREATE DATABASE shop' >/dev/null
cat "$data/endpoints"

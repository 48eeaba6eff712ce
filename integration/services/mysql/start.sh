#!/usr/bin/env bash
# Starts a MySQL or MariaDB server on a free loopback port, and waits until it accepts connections.
# Run it again, with DATA_DIR alone, to restart a stopped server with its original port and data.
#
# usage: start.sh DATA_DIR [mysql|mariadb] [KEY=VALUE...]   (more settings of the server, kept for restarts)
# writes: DATA_DIR/endpoints                                server=HOST:PORT, for scripts and tests
#
# The database is `shop`, and `alice` with the password `alice-secret` has all privileges.
# TLS is enabled. DATA_DIR/ca.pem has signed the server's certificate, for 127.0.0.1 alone, and
# DATA_DIR/client.pem, whose key is DATA_DIR/client.key.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,10s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "$1"
data=$(cd "$1" && pwd)
shift
. "$here/settings.sh"
ready_timeout_s=120

product=$(cat "$data/product" 2>/dev/null || echo mysql)
case ${1:-} in mysql | mariadb) product=$1; shift ;; esac
"$here/../require.sh" openssl

free_port() { # below the ephemeral range, so that no outgoing connection takes it first
  local port
  while :; do
    port=$((20000 + RANDOM % 10000))
    (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || { echo "$port"; return; }
  done
}

certificate() { # NAME OPTION...
  # Bypass the system's OpenSSL configuration: it creates a CA certificate, which clients reject for a server.
  openssl req -x509 -config <(printf '[req]\ndistinguished_name = none\n[none]\n') -newkey rsa:2048 -nodes \
    -days 365 -subj "/CN=$1" -keyout "$data/$1.key" -out "$data/$1.pem" "${@:2}" 2>/dev/null
}

configure() {
  local port
  port=$(free_port)
  # Commits are written and not synced: they survive a killed server, which is enough for tests.
  cat <<SETTINGS
[client]
protocol = tcp
host = 127.0.0.1
port = $port
user = alice
password = alice-secret
default-character-set = utf8mb4

[mysql]
database = shop

[mysqld]
user = $(id -un)
datadir = $data/db
tmpdir = $data
pid-file = $data/pid
socket = server.sock
bind-address = 127.0.0.1
port = $port
skip-name-resolve
ssl-ca = $data/ca.pem
ssl-cert = $data/server.pem
ssl-key = $data/server.key
server-id = 1
log-bin = binlog
sync-binlog = 0
innodb-flush-log-at-trx-commit = 2
innodb-buffer-pool-size = 64M
innodb-use-native-aio = OFF
performance-schema = OFF
SETTINGS
  if [ "$product" = mysql ]; then
    # As a managed service has it.
    printf '%s\n' 'mysqlx = OFF' 'innodb-redo-log-capacity = 32M' 'gtid-mode = ON' 'enforce-gtid-consistency = ON'
  else
    # As an old site has it: latin1 by default, and no strict mode.
    printf '%s\n' "basedir = $programs/usr" 'innodb-log-file-size = 32M' 'character-set-server = latin1' "sql-mode = ''"
  fi
  printf '%s\n' "$@"
  # The client needs this for a server without TLS.
  [ "$product" != mysql ] || printf '%s\n' '[client]' get-server-public-key
}

initialize() {
  if [ "$product" = mysql ]; then
    "$programs/bin/mysqld" --defaults-file="$data/my.cnf" --initialize-insecure
  else
    "$programs/usr/bin/mariadb-install-db" --defaults-file="$data/my.cnf" --basedir="$programs/usr" --skip-test-db
  fi
}

if [ ! -f "$data/endpoints" ]; then
  certificate ca -addext basicConstraints=critical,CA:TRUE
  certificate server -CA "$data/ca.pem" -CAkey "$data/ca.key" -addext subjectAltName=IP:127.0.0.1
  certificate client -CA "$data/ca.pem" -CAkey "$data/ca.key" -addext extendedKeyUsage=clientAuth
fi
find_programs "$product"
first_start=()
if [ ! -f "$data/endpoints" ]; then
  echo "$product" >"$data/product"
  (umask 077 && configure "$@" >"$data/my.cnf")
  rm -rf "$data/db"
  initialize >"$data/initialize.log" 2>&1 || { cat "$data/initialize.log" >&2; exit 1; }
  printf '%s\n' "CREATE USER alice IDENTIFIED BY 'alice-secret';" 'GRANT ALL ON *.* TO alice WITH GRANT OPTION;' \
    'CREATE DATABASE shop CHARACTER SET utf8mb4;' >"$data/first-start.sql"
  first_start=(--init-file="$data/first-start.sql")
  sed -n '0,/^port = /s/^port = /server=127.0.0.1:/p' "$data/my.cnf" >"$data/endpoints"
fi

if ! alive; then
  # MySQL takes a killed server that is still a zombie for the owner of this lock.
  rm -f "$data/db/server.sock.lock"
  # The zone is Berlin's, with daylight saving time, written so that it needs no zone files.
  # setsid lets the daemon outlive the terminal; stop.sh stops it.
  # The redirections keep it from holding this script's output open.
  TZ=CET-1CEST,M3.5.0,M10.5.0/3 setsid nice -n 5 "$programs/bin/mysqld" --defaults-file="$data/my.cnf" \
    "${first_start[@]}" >>"$data/server.log" 2>&1 </dev/null &
  started=$!
fi
deadline=$((SECONDS + ready_timeout_s))
until "$programs/bin/mysql" --defaults-file="$data/my.cnf" -e 'DO 1' 2>/dev/null; do
  if [ $SECONDS -ge $deadline ] || ! kill -0 "${started:-$$}" 2>/dev/null; then
    echo "$product has exited, or is not ready after $ready_timeout_s s; its log:" >&2
    tail -n 20 "$data/server.log" >&2
    exit 1
  fi
  sleep 0.2
done
cat "$data/endpoints"

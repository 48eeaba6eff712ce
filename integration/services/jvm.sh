# What the scripts of `hive`, `hive-metastore`, `iceberg-rest` and `spark` share. Each is one JVM.
# Source it with the service's folder in $here.
# shellcheck shell=bash disable=SC2034,SC2154
service=${here##*/}
ready_timeout_s=300
# These JVMs do little work, so the optimising compiler and the bytecode verifier would not pay off.
jvm=(-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -XX:+UnlockDiagnosticVMOptions
  -XX:-BytecodeVerificationRemote -Djava.net.preferIPv4Stack=true -Duser.timezone=UTC)
# Otherwise Java cannot name files with letters outside ASCII.
export LC_ALL=C.UTF-8

usage() { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0" >&2; exit 2; }

# --- fetch.sh

# fetch_once FILE...: calls `install_into FOLDER`, once per version of these files. Prints the folder.
fetch_once() {
  local cache=${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}/$service programs
  programs=$cache/$(cd "$here" && cat "$@" | sha256sum | cut -c1-12)
  mkdir -p "$cache"
  exec 9>"$cache/fetch.lock"
  flock 9
  # A Python environment cannot be renamed, so a marker says that the folder is complete.
  if [ ! -f "$programs/complete" ]; then
    echo "fetching $service into $programs" >&2
    rm -rf "$programs"
    mkdir "$programs"
    install_into "$programs" >&2
    touch "$programs/complete"
  fi
  echo "$programs"
}

# fetch_jars FOLDER [POM]: downloads the jars of pom.xml into FOLDER/lib. Maven leaves files next to pom.xml.
fetch_jars() (
  "$here/../require.sh" java mvn
  cp "$here/${2:-pom.xml}" "$1"
  cd "$1" &&
    MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" \
      mvn -q -B dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=lib
)

# --- start.sh

# Sets $data to the data directory, and makes a second start.sh wait for this one.
open_data() {
  mkdir -p "$1"
  data=$(cd "$1" && pwd)
  exec 9>"$data/start.lock"
  flock 9
}

# The pid may have been reused. Our process has the data directory in its command line.
alive() { [ -f "$data/pid" ] && grep -qsF -- "-Dthalweg.data=$data/" "/proc/$(<"$data/pid")/cmdline"; }

# Sets $port to that of the first start. It is below the ephemeral range, which outgoing connections use.
choose_port() {
  until [ -f "$data/port" ]; do
    port=$((20000 + RANDOM % 10000))
    grep -qs ":$(printf %04X "$port") " /proc/net/tcp /proc/net/tcp6 || echo "$port" >"$data/port"
  done
  port=$(<"$data/port")
}

listens() { grep -qs "0100007F:$(printf %04X "$port") 00000000:0000 0A" /proc/net/tcp; }

# Turns the lines "key value" on standard input into a configuration file.
site() {
  local key value
  echo '<configuration>'
  while read -r key value; do
    [[ -z $key || $key == \#* ]] || echo "  <property><name>$key</name><value>$value</value></property>"
  done
  echo '</configuration>'
}

# Prints the options of a JVM that `alive` recognises, and that keeps its temporary files in the data directory.
jvm_options() {
  mkdir -p "$data/tmp"
  printf '%s\n' "${jvm[@]}" "-Dthalweg.data=$data/" "-Djava.io.tmpdir=$data/tmp" "$@"
}

# launch IS_READY COMMAND...: starts the daemon, and waits until the function IS_READY succeeds.
launch() {
  local deadline=$((SECONDS + ready_timeout_s))
  # setsid lets the daemon outlive the terminal; stop.sh stops it.
  (cd "$data" && exec setsid "${@:2}") >>"$data/$service.log" 2>&1 </dev/null 9>&- &
  echo $! >"$data/pid"
  until "$1"; do
    # Not `alive`: a process that has only just forked lacks its command line.
    if [ ! -d "/proc/$!" ] || [ $SECONDS -ge $deadline ]; then
      echo "$service has not started; its log:" >&2
      tail -n 30 "$data/$service.log" >&2
      exit 1
    fi
    sleep 0.1
  done
}

# --- stop.sh and run.sh

stop() { # [--remove] DATA_DIR
  local remove=no pid
  [ "${1:-}" != --remove ] || { remove=yes; shift; }
  [ $# = 1 ] || usage
  [ -d "$1" ] || return 0
  data=$(cd "$1" && pwd)
  if alive; then
    pid=$(<"$data/pid")
    # The process group includes Spark's Python.
    kill -9 -- "-$pid"
    # Ports and locks are released only when the last thread has ended.
    while alive || [ "$(compgen -G "/proc/$pid/task/*" | wc -l)" -gt 1 ]; do sleep 0.05; done
  fi
  rm -f "$data/pid"
  [ "$remove" = no ] || rm -rf "$data"
}

run() { # the arguments of start.sh after its first
  data=$(mktemp -d "${TMPDIR:-/tmp}/thalweg-$service-XXXXXX")
  trap 'stop --remove "$data"' EXIT
  trap 'exit 130' INT TERM HUP
  "$here/start.sh" "$data" "$@" </dev/null
  echo "data=$data"
  echo ready
  # Block until standard input closes. Nothing is ever written to it.
  cat >/dev/null
}

# Functions with which a fixture supplies what its page assumes, and checks the outcome. Sourced by run.sh.
# Paths and hosts in their arguments are written as on the page.

# Generous, because the machine may be busy.
WAIT_SECONDS=240

# sql STATEMENTS: runs the fixture's own statements in the page's session.
sql() {
  local statements
  statements=$(localize "$1")
  new_output
  run_in_session "$statements"
}

# own COMMAND...: runs the fixture's own command, and makes its output the last output.
own() {
  new_output
  "$@" >"$output" 2>&1
}

# rows QUERY ROW...: the query returns these CSV lines, in any order.
rows() {
  local query
  query=$(localize "$1")
  shift
  diff -u <(printf '%s\n' "$@" | sort) <(thalweg sql -i "$session" -o csv -e "$query" | tail -n +2 | sort)
}

# table ROW...: the last output is a table with these rows, in any order. Their cells are joined with commas.
table() {
  diff -u <(printf '%s\n' "$@" | sort) \
    <(grep '^|' "$output" | tail -n +2 | sed -E 's/^\| *| *\|$//g; s/ *\| */,/g' | sort) || fail "the rows differ"
}

# prints PATTERN...: the last output matches each extended regular expression.
prints() {
  local pattern
  for pattern in "$@"; do grep -qE -- "$pattern" "$output" || fail "the output lacks \`$pattern\`"; done
}

# printed PATTERN: prints the first match in the last output.
printed() {
  prints "$1"
  grep -oE -- "$1" "$output" | sed -n 1p
}

# Prints the id of the job that the last command submitted.
job_id() {
  printed 'JobID [0-9a-f]{32}' | cut -d ' ' -f 2
}

# write FILE TEXT
write() {
  local text
  text=$(localize "$2")
  mkdir -p "$(dirname "$1")"
  printf '%s\n' "$text" >"$1"
}

# configure LINES: sets options in `config.yaml`. The text is used as it is.
configure() {
  local file=$THALWEG_CONF_DIR/config.yaml kept
  kept=$(awk -F: 'NR == FNR { set[$1]; next } !($1 in set)' - "$file" <<<"$1")
  printf '%s\n%s\n' "$kept" "$1" >"$file"
}

# eventually COMMAND...: repeats a command until it succeeds.
eventually() {
  local deadline=$((SECONDS + WAIT_SECONDS))
  until "$@" >"$MANUAL_SCRATCH/attempt" 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || fail "waited in vain for: $*"$'\n'"$(tail -n 20 "$MANUAL_SCRATCH/attempt")"
    sleep 0.1
  done
}

# says PATTERN COMMAND...: the command succeeds, and its output matches.
says() {
  local text status=0
  text=$("${@:2}" 2>&1) || status=$?
  echo "$text"
  [ "$status" = 0 ] && grep -qE -- "$1" <<<"$text"
}

# start_until PATTERN COMMAND_LINE: starts a command that does not end, and waits until its output matches.
# Leaves its process id in $started.
start_until() {
  new_output
  eval "exec env $2" >"$output" 2>&1 &
  started=$!
  server_logs+=("$output")
  eventually has_printed_or_ended "$1"
  prints "$1"
}

has_printed_or_ended() {
  grep -qE -- "$1" "$output" || ! kill -0 "$started"
}

# stop PID...: sends SIGTERM, and waits for the processes to end.
stop() {
  kill "$@"
  wait "$@" || true
}

# start_cluster [FLAG...]: starts a JobManager with a worker, where clients look for one by default.
start_cluster() {
  start_until ' ready' "thalweg jobmanager --workers 1 $*"
}

# submit ARGUMENT...: starts a job with `thalweg run -d`, and leaves its id in $JOB.
submit() {
  own thalweg run -d "$@"
  JOB=$(job_id)
}

# create_database NAME STATEMENTS: creates a database in PostgreSQL, and runs statements in it.
create_database() {
  local server=postgresql://alice:alice-secret@$MANUAL_POSTGRES
  psql "$server/shop" -c "CREATE DATABASE $1"
  psql "$server/$1" -c "$2"
}

# Starts a Hive metastore, which stands for `thrift://metastore:9083` and for `/etc/hive/conf`.
start_metastore() {
  local hadoop=
  # With a Hadoop, the warehouse is in HDFS, because jobs on YARN may not use local paths.
  [ ! -d "$ROOT/etc/hadoop/conf" ] || hadoop=$(realpath "$ROOT/etc/hadoop/conf/../..")
  start_catalog hive-metastore thrift://metastore:9083 ${hadoop:+"$hadoop"}
  mkdir -p "$ROOT/etc/hive"
  ln -s "$MANUAL_SCRATCH/hive-metastore/conf" "$ROOT/etc/hive/conf"
}

# start_catalog SERVICE URI [ARGUMENT...]: starts a catalog of integration/services, which stands for the URI.
start_catalog() {
  local uri
  uri=$(THALWEG_CACHE=$MANUAL_CACHE "$repository/integration/services/$1/start.sh" "$MANUAL_SCRATCH/$1" "${@:3}")
  substitutions+=("s#$2#$uri#g")
}

# Writes a script that copies 1, 2, 3, ... to a directory until it is stopped: write_stream FILE DIRECTORY
write_stream() {
  write "$1" "
    SET 'execution.runtime-mode' = 'STREAMING';
    CREATE TABLE ids (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '1000000');
    CREATE TABLE copies (id INT) WITH ('connector' = 'filesystem', 'path' = '$2', 'format' = 'csv',
      'sink.rolling-policy.rollover-interval' = '1 ms');
    INSERT INTO copies SELECT id FROM ids;"
}

# highest_copy DIRECTORY: prints the highest number that this script has committed.
highest_copy() {
  of_copies "$1" 'MAX(id)'
}

# has_copied_past DIRECTORY NUMBER: all numbers up to the next one are there, and none twice.
has_copied_past() {
  [ "$(of_copies "$1" "COUNT(*) - COUNT(DISTINCT id), COUNT(*) FILTER (WHERE id <= $2 + 1)")" = "0,$(($2 + 1))" ]
}

of_copies() {
  thalweg sql -o csv -e "$(localize "
    CREATE TABLE copies (id INT) WITH ('connector' = 'filesystem', 'path' = '$1', 'format' = 'csv');
    SELECT $2 FROM copies")" | sed 1d
}

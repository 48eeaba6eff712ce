#!/usr/bin/env bash
# Runs suites of the table in suites.sh, records which inputs they passed with, and prints their times.
# The Makefile calls it.
#
# usage: run.sh SUITE|TIER...               runs these; `all` is every tier
#        run.sh --changed SECONDS LONGEST   runs the suites that have not passed with the present inputs, as
#                                           far as they fit in SECONDS; one overdue suite may use LONGEST
#        run.sh --if-changed SECONDS SUITE...   runs those that have not passed with the present inputs, and
#                                           stops them after SECONDS
#        run.sh --provide SUITE|TIER...     only fetches what these need
#        run.sh --list                      prints the suites, and whether they have passed
#        run.sh --command 'NEED...' COMMAND...    runs one command of commands.sh
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../.."
. "$here/commands.sh"
. "$here/suites.sh"

# For each suite: `passed/HASH` for the inputs it passed with, its duration in `seconds`, and a line in
# `left-out` for each time that it did not fit since it last passed.
records=$THALWEG_CACHE/suites
# A suite that was left out this often is overdue. Otherwise a long one might never run.
overdue_after=5

names=()
declare -A tier minutes command needs inputs
while IFS='|' read -r -a row; do
  [ ${#row[@]} -gt 0 ] || continue
  name=${row[0]// /}
  names+=("$name")
  tier[$name]=${row[1]// /} minutes[$name]=${row[2]// /}
  read -r "command[$name]" <<<"${row[3]}"
  read -r "needs[$name]" <<<"${row[4]}"
  read -r "inputs[$name]" <<<"${row[5]:-}"
done <<<"$table"

# Sets `selected` to the suites that the arguments name.
select_suites() {
  local word name count
  selected=()
  for word in "$@"; do
    count=${#selected[@]}
    for name in "${names[@]}"; do
      if [[ $word == "$name" || $word == "${tier[$name]}" || ($word == all && ${tier[$name]} != -) ]]; then
        selected+=("$name")
      fi
    done
    [ ${#selected[@]} -gt "$count" ] || { echo "there is no suite \`$word\`; these exist: ${names[*]}" >&2; exit 2; }
  done
}

# --- Records

hash_inputs() {
  local paths
  read -ra paths <<<"${inputs[$1]}"
  {
    echo "${command[$1]}"
    find "${paths[@]}" integration/make/commands.sh \
      \( -name target -o -name __pycache__ -o -name '*.egg-info' \) -prune -o -type f -print0 |
      LC_ALL=C sort -z | xargs -0 md5sum
  } | md5sum | cut -d ' ' -f 1
}

has_passed() {
  local hash
  hash=$(hash_inputs "$1") || exit
  [ -e "$records/$1/passed/$hash" ]
}

last_passed() { stat -c %Y "$records/$1/passed" 2>/dev/null || echo 0; }
expected_seconds() { cat "$records/$1/seconds" 2>/dev/null || echo $((minutes[$1] * 60)); }
is_overdue() { [ -f "$records/$1/left-out" ] && [ "$(wc -l <"$records/$1/left-out")" -ge $overdue_after ]; }

# These variables select a part of a suite, or another version of its service.
is_whole_run() { [ -z "${ARGS:-}${THALWEG_MANUAL_PAGES:-}${THALWEG_SQL_FILES:-}${THALWEG_SQL_DIR:-}${THALWEG_HADOOP_VERSION:-}" ]; }

record_pass() { # suite, hash, seconds
  mkdir -p "$records/$1/passed"
  touch "$records/$1/passed/$2" "$records/$1/passed"
  echo "$3" >"$records/$1/seconds"
  rm -f "$records/$1/left-out"
}

# --- Running

results=()
failed=0
duration() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
report() { results+=("$(printf '%-17s %7s  %s' "$@")"); } # suite, time, result
lacks_root() { [[ " ${needs[$1]} " == *" root "* && $EUID != 0 ]]; }

leave_out() { # suite, time, reason
  local passed
  mkdir -p "$records/$1"
  echo >>"$records/$1/left-out"
  passed=$(date -r "$records/$1/passed" '+last passed on %F' 2>/dev/null) || passed='has never passed here'
  report "$1" "$2" "left out: $3; $passed"
}

# with_deadline SECONDS COMMAND...: stops the command and its children after that time. 0 is no limit.
with_deadline() {
  [ "$1" != 0 ] || { "${@:2}"; return; }
  # Without job control, a background command ignores SIGINT, which some tests send.
  set -m
  timeout --kill-after=30 "$@" </dev/null &
  set +m
  trap 'kill $! 2>/dev/null; exit 130' INT TERM
  wait $!
}

# run SUITE [SECONDS]
run() {
  local name=$1 started=$SECONDS status=0 hash='' elapsed
  printf '\n=== %s\n' "$name"
  if [ -n "${inputs[$name]}" ] && is_whole_run; then hash=$(hash_inputs "$name"); fi
  # A process of its own, because Bash ignores `set -e` in a function whose status is tested.
  with_deadline "${2:-0}" "$here/run.sh" --command "${needs[$name]}" "${command[$name]}" "${ARGS:-}" || status=$?
  elapsed=$((SECONDS - started))
  if [ $status = 0 ]; then
    report "$name" "$(duration $elapsed)" passed
    # After an edit during the run, it is unknown which version passed.
    if [ -n "$hash" ] && [ "$hash" = "$(hash_inputs "$name")" ]; then record_pass "$name" "$hash" $elapsed; fi
  elif [[ -n ${2:-} && $elapsed -ge $2 && ($status == 124 || $status == 137) ]]; then
    leave_out "$name" "$(duration $elapsed)" 'stopped at the deadline'
    echo $((elapsed * 5 / 4)) >"$records/$name/seconds"
  else
    report "$name" "$(duration $elapsed)" FAILED
    failed=1
  fi
}

run_selected() {
  local name
  for name in "${selected[@]}"; do
    if lacks_root "$name"; then echo "The suite \`$name\` needs root, so it will not run." >&2; fi
  done
  for name in "${selected[@]}"; do
    if lacks_root "$name"; then
      report "$name" - 'NOT RUN: needs root'
      failed=1
    else
      run "$name"
    fi
  done
}

run_changed() {
  local deadline=$1 longest=$2 name left expected changed=()
  for name in "${names[@]}"; do
    [ -n "${inputs[$name]}" ] || continue
    if has_passed "$name"; then
      report "$name" - 'unchanged since it passed'
    else
      changed+=("$(last_passed "$name") $name")
    fi
  done
  for name in $(printf '%s\n' "${changed[@]}" | sort --stable -n -k 1,1 | cut -d ' ' -f 2); do
    left=$((deadline - SECONDS)) expected=$(expected_seconds "$name")
    if lacks_root "$name"; then
      leave_out "$name" - 'needs root'
    elif is_overdue "$name" && [ "$expected" -lt $((longest - SECONDS)) ]; then
      run "$name" $((longest - SECONDS))
      longest=0
    elif [ "$expected" -lt $left ]; then
      run "$name" $left
    else
      leave_out "$name" - "takes about $(duration "$expected")"
    fi
  done
}

list() {
  local name state
  printf '%-17s %-9s %6s  %-8s %s\n' suite tier time sources needs
  for name in "${names[@]}"; do
    state=
    if [ -n "${inputs[$name]}" ]; then has_passed "$name" && state=passed || state=changed; fi
    printf '%-17s %-9s %6s  %-8s %s\n' \
      "$name" "${tier[$name]}" "$(duration "$(expected_seconds "$name")")" "$state" "${needs[$name]}"
  done
}

case ${1:?usage: run.sh SUITE...} in
  --command)
    read -ra wanted <<<"$2"
    provide "${wanted[@]}"
    shift 2
    eval "$*"
    exit
    ;;
  --provide)
    select_suites "${@:2}"
    read -ra wanted <<<"$(for name in "${selected[@]}"; do printf '%s ' "${needs[$name]//thalweg/}"; done)"
    mapfile -t wanted < <(printf '%s\n' "${wanted[@]}" | sort -u)
    provide "${wanted[@]}"
    exit
    ;;
  --if-changed)
    select_suites "${@:3}"
    for name in "${selected[@]}"; do
      if has_passed "$name"; then
        report "$name" - 'unchanged since it passed'
      elif [ "$2" -gt $SECONDS ]; then
        run "$name" $(($2 - SECONDS))
      else
        leave_out "$name" - 'no time was left'
      fi
    done
    ;;
  --list) list; exit ;;
  --changed) run_changed "$2" "$3" ;;
  *) select_suites "$@"; run_selected ;;
esac

report total "$(duration $SECONDS)" ''
printf '\n%-17s %7s  %s\n' Step Minutes Result
printf '%s\n' "${results[@]}"
exit $failed

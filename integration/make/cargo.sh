#!/usr/bin/env bash
# Runs Cargo safely in a target folder that several checkouts share.
#
# usage: cargo.sh ARGUMENT...
#
# Cargo rebuilds a crate if a source file is newer than the last build, whichever checkout that build came from.
# A fresh clone would rebuild everything, and an older checkout would run the newer one's binaries. So this
# script first sets each file's modification time to the time when its content last changed in any checkout.
set -euo pipefail
shopt -s nullglob
checkout=$(cd "$(dirname "$0")/../.." && pwd -P)
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}/target}
# The rest needs /proc and GNU's tools. On other systems, the Makefile gives each checkout its own target folder.
[ "$(uname)" = Linux ] || exec cargo "$@"

# Huge pages for rustc's allocator save about 5 % of a build.
export MALLOC_CONF=${MALLOC_CONF:-thp:always,metadata_thp:always}

mkdir -p "$CARGO_TARGET_DIR/checkouts/users"
CARGO_TARGET_DIR=$(cd "$CARGO_TARGET_DIR" && pwd)
state=$CARGO_TARGET_DIR/checkouts
# Lines of `TIME HASH PATH`.
sources=$state/sources
# Holds the path of the checkout that built last, and is touched when Cargo ends.
last_build=$state/last-build
# The folders of our crates' builds in all profiles and platforms, with the simulation and the fuzz targets.
list_own_builds() { own_builds=("$CARGO_TARGET_DIR"{,-sim,-fuzz}/{*,*/*}/build/thalweg*/*/); }

# Prints `PID-START_TIME`, which a later process with the same pid does not share.
process_id() {
  local stat
  stat=$(cat "/proc/$1/stat" 2>/dev/null) || return 0
  echo "$1-$(cut -d ' ' -f 20 <<<"${stat##*) }")"
}

own_id=$(process_id $$)
# Under make, the folder stays reserved until make ends, because later steps run the binaries.
make_id=$(process_id "${THALWEG_MAKE_PID:-$$}")
make_id=${make_id:-$own_id}

# Prints the checkout of each other process that has reserved the target folder.
other_users() {
  local link id
  for link in "$state"/users/*; do
    id=${link##*/}
    if [ "$(process_id "${id%-*}")" != "$id" ]; then
      rm -f "$link"
    elif [[ $id != "$own_id" && $id != "$make_id" ]]; then
      readlink "$link" || true
    fi
  done
}

# Processes of one checkout share the folder. Each registers before it looks for others, so of two checkouts
# that start at once, at least one sees the other and retries.
reserve() {
  local other announced=
  while :; do
    ln -sfn "$checkout" "$state/users/$own_id"
    other=$(other_users | grep -vxF "$checkout" | sed -n 1p) || break
    rm "$state/users/$own_id"
    [ -n "$announced" ] || echo "waiting for $other, which uses $CARGO_TARGET_DIR" >&2
    announced=yes
    sleep "0.$((RANDOM % 9 + 1))"
  done
  ln -sfn "$checkout" "$state/users/$make_id"
}

# A plain `cargo` may have built our crates from any sources.
discard_unknown_builds() {
  local filter=()
  [ ! -f "$last_build" ] || filter=(-newer "$last_build")
  [ ${#own_builds[@]} = 0 ] ||
    find "${own_builds[@]}" -maxdepth 2 -path '*/fingerprint/*' -type f "${filter[@]}" -delete
}

# Cargo does not notice that `env!("CARGO_MANIFEST_DIR")` names another checkout.
discard_builds_with_paths() {
  local build
  for build in "${own_builds[@]}"; do
    if grep -qs '^# env-dep:CARGO_MANIFEST_DIR=' /dev/null "$build"out/*.d; then rm -rf "$build"fingerprint; fi
  done
}

# Cargo watches a file outside of its package only in the checkout that built the crate.
discard_builds_with_older_includes() {
  local dependencies file record
  for dependencies in "${own_builds[@]}"; do printf '%s\0' "$dependencies"out/*.d /dev/null; done |
    { xargs -0 -r grep -sH '^[^ /][^ ]*/\.\./[^ ]*:$' || true; } |
    while IFS=: read -r dependencies file; do
      for record in "${dependencies%out/*}"fingerprint/dep-*; do
        if [ "$file" -nt "$record" ]; then rm -f "$record"; fi
      done
    done
}

# Large files are data that a user keeps in the checkout.
list_files() { find . \( -name .git -o -path ./target \) -prune -o -type f -size -8M "$@"; }

set_modification_times() {
  local now time hash path
  local -A recorded=() current=() files_by_time=()
  now=$(date +%s.%N)0
  [ ! -f "$sources" ] || while read -r time hash path; do recorded[$hash $path]=$time; done <"$sources"
  while read -r time path; do current[$path]=$time; done < <(list_files -printf '%T@ %p\n')
  while read -r hash path; do
    time=${recorded[$hash $path]:-$now}
    # Moving a time back would hide an edit from the builds in the checkout's own target folder.
    if [[ -d target && ${current[$path]:-} > $time ]]; then time=$now; fi
    [ "${current[$path]:-}" = "$time" ] || files_by_time[$time]+=$path$'\n'
    echo "$time $hash $path"
  done < <(list_files -exec md5sum {} +) >"$sources.$$"
  for time in "${!files_by_time[@]}"; do
    printf %s "${files_by_time[$time]}" | xargs -d '\n' touch -c -m -d "@$time"
  done
  mv "$sources.$$" "$sources"
}

# The compiler may have read either version of a file that was edited while Cargo ran.
forget_edited_files() {
  local time hash path
  local -A current=()
  while read -r time path; do current[$path]=$time; done < <(list_files -printf '%T@ %p\n')
  while read -r time hash path; do
    [ "${current[$path]:-}" != "$time" ] || echo "$time $hash $path"
  done <"$sources" >"$sources.$$"
  mv "$sources.$$" "$sources"
}

reserve
(
  cd "$checkout"
  list_own_builds
  # Another user of this checkout may be building right now.
  [ -n "$(other_users)" ] || discard_unknown_builds
  [ "$(cat "$last_build" 2>/dev/null)" = "$checkout" ] || discard_builds_with_paths
  set_modification_times
  discard_builds_with_older_includes
  echo "$checkout" >"$last_build"
)
trap 'cd "$checkout"; forget_edited_files; touch "$last_build"; rm -f "$state/users/$own_id"' EXIT
cargo "$@"

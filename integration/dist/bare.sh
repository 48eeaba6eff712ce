#!/usr/bin/env bash
# Tries a tarball and a Debian package on a minimal Debian, in containers without a network. It needs root.
# Each script in `inside/` gets a fresh copy of the system; those that need systemd get it as process 1.
#
# usage: bare.sh TARBALL PACKAGE [SCRIPT...]    (default: all)
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
repository=$(dirname "$(dirname "$here")")
tarball=${1:?usage: bare.sh TARBALL PACKAGE [SCRIPT...]}
package=${2:?usage: bare.sh TARBALL PACKAGE [SCRIPT...]}
shift 2
[ $# -gt 0 ] || set -- tarball package services aws gcp
[ "$(id -u)" = 0 ] || { echo "Containers need root. Run this with sudo" >&2; exit 1; }
PATH=$PATH:/usr/sbin
"$here/../services/require.sh" debootstrap systemd-nspawn

# The binary needs a glibc as new as the build host's, so this is the host's release.
suite=${THALWEG_DIST_SUITE:-$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)}
systems=${THALWEG_CACHE:-$HOME/.cache/thalweg}/systems/$suite
scratch=$(mktemp -d)
trap 'rm -rf --one-file-system "$scratch"' EXIT

# system NAME [FLAG...]: installs a system into the cache, once.
system() {
  [ ! -d "$systems/$1" ] || return 0
  rm -rf --one-file-system "$systems/$1.new"
  mkdir -p "$systems"
  echo "installing a minimal $suite into $systems/$1" >&2
  # In its own mount namespace, it leaves no mount behind if it fails.
  unshare --mount debootstrap --variant=minbase "${@:2}" "$suite" "$systems/$1.new" >/dev/null
  rm -f "$systems/$1.new"/var/cache/apt/archives/*.deb
  mv "$systems/$1.new" "$systems/$1"
}

# Prints the start script that Terraform gives an instance: start_script CLOUD EXPRESSION
start_script() {
  local variables
  variables=$(cat <<END
{"addresses": ["127.0.0.1"], "options": {"taskmanager.host": "127.0.0.1", "taskmanager.numberOfTaskSlots": "3"},
 "script": $(jq --raw-input --slurp . "$repository/deploy/clouds/$1/start.sh"),
 "variables": {"PACKAGE_URL": "bucket/it's a package", "SECRET": "the-secret", "METADATA_URL": "http://127.0.0.1:8099",
   "PACKAGE_SHA256": "$(sha256sum "$package" | cut -d ' ' -f 1)",
   "SPOT_NOTICE": "$(base64 -w 0 "$repository/deploy/clouds/aws/spot-notice.sh")"}}
END
  )
  cp -r "$repository/deploy/clouds" "$scratch"
  echo "$variables" >"$scratch/clouds/node/terraform.tfvars.json"
  "$here/terraform.sh" -chdir="$scratch/clouds/node" console <<<"base64encode($2)" | tr -d '"' | base64 --decode
}

# run SYSTEM SCRIPT [FLAG...]
run() {
  local root=$scratch/root
  cp -a "$systems/$1" "$root"
  mkdir "$root/check"
  cp "$here"/inside/* "$root/check"
  cp "$tarball" "$root/check/thalweg.tar.gz"
  cp "$package" "$root/check/thalweg.deb"
  if [ "$2" = aws ] || [ "$2" = gcp ]; then
    start_script "$2" 'local.scripts[0]' >"$root/check/start-jobmanager"
    start_script "$2" 'local.scripts[1]' >"$root/check/start-worker"
  fi
  timeout 900 systemd-nspawn --quiet --directory "$root" --private-network --register=no --keep-unit \
    --link-journal=no --console=pipe "${@:3}" </dev/null || true
  [ -e "$root/check/passed" ] || { cat "$root/check/log" >&2; echo "$2: failed" >&2; exit 1; }
  echo "$2: passed"
  rm -rf --one-file-system "$root"
}

for script in "$@"; do
  case $script in
    tarball | package)
      system bare
      run bare "$script" --as-pid2 /check/run.sh "$script"
      ;;
    *)
      "$here/../services/require.sh" jq
      system booted --include=systemd,systemd-sysv,dbus,curl
      run booted "$script" --boot -- --unit=kernel-command-line.target "systemd.run=\"/check/run.sh $script\"" \
        systemd.wants=multi-user.target systemd.run_success_action=poweroff systemd.run_failure_action=poweroff
      ;;
  esac
done

#!/usr/bin/env bash
# Checks that commands exist. As root, installs missing ones with apt-get; otherwise names their packages.
# usage: require.sh COMMAND...    (those that `package_of` lists)
set -euo pipefail
PATH=$PATH:/usr/sbin

# Hadoop 3.4 runs on Java 11 to 21. These tests use 17.
package_of() {
  case $1 in
    c++) echo g++ ;;
    java) echo openjdk-17-jre-headless ;;
    javac) echo openjdk-17-jdk-headless ;;
    mvn) echo maven ;;
    curl) echo curl ;;
    jq) echo jq ;;
    openssl) echo openssl ;;
    python3) echo python3-venv ;;
    ss | ip) echo iproute2 ;;
    pg_ctlcluster) echo postgresql ;;
    krb5kdc) echo krb5-kdc ;;
    kadmin.local) echo krb5-admin-server ;;
    kinit) echo krb5-user ;;
    faketime) echo faketime ;;
    strace) echo strace ;;
    protoc) echo protobuf-compiler ;;
    strip) echo binutils ;;
    sshd) echo openssh-server ;;
    shellcheck) echo shellcheck ;;
    systemd-analyze) echo systemd ;;
    systemd-nspawn) echo systemd-container ;;
    debootstrap) echo debootstrap ;;
    qemu-x86_64 | qemu-aarch64) echo qemu-user ;;
    aarch64-linux-gnu-gcc) echo crossbuild-essential-arm64 ;;
    zstd) echo zstd ;;
    *) echo "require.sh: unknown command \`$1\`" >&2; exit 2 ;;
  esac
}

is_installed() {
  case $1 in
    # Debian's python3 cannot create a virtual environment without python3-venv.
    python3) python3 -c 'import ensurepip' 2>/dev/null ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

packages=()
for command in "$@"; do
  is_installed "$command" || packages+=("$(package_of "$command")")
done
[ ${#packages[@]} -gt 0 ] || exit 0

if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  echo "installing ${packages[*]} with apt-get" >&2
  export DEBIAN_FRONTEND=noninteractive
  # The tests start an sshd of their own. Debian would also start one that the whole network can reach.
  if [[ " ${packages[*]} " == *" openssh-server "* ]]; then
    echo "the ssh service stays off until you remove /etc/ssh/sshd_not_to_be_run" >&2
    install -D -m 644 /dev/null /etc/ssh/sshd_not_to_be_run
  fi
  apt-get update -qq >&2
  apt-get install -y -qq --no-install-recommends "${packages[@]}" >&2
else
  echo "missing: $*; install the packages \`${packages[*]}\` (names as in Debian) and run this again" >&2
  exit 1
fi

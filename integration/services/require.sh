#!/usr/bin/env bash
# Checks that commands exist, and gets the missing ones:
# - As root with INSTALL_PACKAGES=yes or CI=true, it installs Debian's packages on the machine.
# - Otherwise it fetches what it can into $THALWEG_CACHE/programs, if that folder's `bin` is on the PATH, as it
#   is under make. It names the packages of the rest.
#
# usage: require.sh COMMAND...    (those in the table below)
set -euo pipefail
PATH=$PATH:/usr/sbin
programs=${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}/programs

# Commands, Debian's package, and conda-forge's packages. Hadoop 3.4 runs on Java 11 to 21, and
# versions before 3.2 on Java 8. Debian has neither that nor Python 3.14.
table='
aarch64-linux-gnu-gcc    | crossbuild-essential-arm64 |
c++                      | g++                        |
chromium                 | chromium                   |
curl                     | curl                       | curl
unzip                    | unzip                      | unzip
debootstrap              | debootstrap                |
faketime                 | faketime                   | libfaketime
ip ss                    | iproute2                   |
java keytool             | openjdk-17-jre-headless    | openjdk=17 maven
java8                    | openjdk-8-jre-headless     | openjdk=8
javac jar                | openjdk-17-jdk-headless    | openjdk=17 maven
jq                       | jq                         | jq
kadmin.local             | krb5-admin-server          | krb5
kinit                    | krb5-user                  | krb5
krb5kdc kdb5_util        | krb5-kdc                   | krb5
mvn                      | maven                      | openjdk=17 maven
npm node                 | npm                        | nodejs=26
openssl                  | openssl                    | openssl
pgbouncer                | pgbouncer                  |
postgres                 | postgresql                 | postgresql=15
protoc                   | protobuf-compiler          |
python3                  | python3-venv               | python=3.14
qemu-aarch64 qemu-x86_64 | qemu-user                  |
shellcheck               | shellcheck                 | shellcheck
sshd                     | openssh-server             |
strace                   | strace                     | strace
strip                    | binutils                   |
systemd-analyze          | systemd                    |
systemd-nspawn           | systemd-container          |
zstd                     | zstd                       | zstd
'

# Sets `commands`, `debian` and `conda` to the row of a command.
look_up() {
  local columns
  while IFS='|' read -ra columns; do
    [[ " ${columns[0]:-}" == *" $1 "* ]] || continue
    read -ra commands <<<"${columns[0]}"
    read -r debian <<<"${columns[1]}"
    read -ra conda <<<"${columns[2]:-}"
    return
  done <<<"$table"
  echo "require.sh: unknown command \`$1\`" >&2
  exit 2
}

# Reads the file `release` of the command's JDK, which is faster than starting a JVM. A version manager's
# wrapper has none, and is taken as it is.
is_java_for_hadoop() {
  local release
  release=$(dirname "$(readlink -f "$1")")/../release
  [ ! -f "$release" ] || grep -qE '^JAVA_VERSION="(17|21)[."]' "$release"
}

# The machine's default Java may be too new, with one that fits installed beside it.
link_installed_java() {
  local home command
  may_fetch || return 0
  for home in /usr/lib/jvm/*; do
    if [ ! -f "$home/release" ] || [ ! -x "$home/bin/$1" ] || ! is_java_for_hadoop "$home/bin/$1"; then continue; fi
    mkdir -p "$programs/bin"
    for command in java javac jar keytool; do
      [ ! -x "$home/bin/$command" ] || ln -sf "$home/bin/$command" "$programs/bin/$command"
    done
    hash -r
    return
  done
}

is_installed() {
  case $1 in
    # Debian's python3 cannot create a virtual environment without python3-venv.
    python3) python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 14))' 2>/dev/null ;;
    java | javac | jar | keytool) command -v "$1" >/dev/null && is_java_for_hadoop "$(command -v "$1")" ;;
    # Debian keeps the servers outside the PATH.
    postgres) compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || command -v postgres >/dev/null ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

install_packages() {
  echo "installing $* with apt-get"
  export DEBIAN_FRONTEND=noninteractive
  # The tests start an sshd of their own. Debian would also start one that the whole network can reach.
  if [[ " $* " == *" openssh-server "* ]]; then
    echo "the ssh service stays off until you remove /etc/ssh/sshd_not_to_be_run"
    install -D -m 644 /dev/null /etc/ssh/sshd_not_to_be_run
  fi
  apt-get update -qq
  apt-get install -y -qq --no-install-recommends "$@"
}

# A JDK has its own list of certificate authorities. Maven needs the machine's additions behind a company proxy.
trust_local_authorities() {
  local file
  for file in /usr/local/share/ca-certificates/*.crt /etc/pki/ca-trust/source/anchors/*; do
    [ ! -r "$file" ] || "$1" -importcert -cacerts -storepass changeit -noprompt -alias "$file" -file "$file"
  done
}

# Fetches the row that `look_up` has found. Only its commands are linked, so nothing else hides the machine's.
fetch() {
  local prefix command file
  if [ ${#conda[@]} -gt 0 ] && command -v micromamba >/dev/null; then
    prefix=$programs/${conda[0]/=/-}
    # An environment cannot be renamed, so a marker says that it is complete.
    if [ ! -f "$prefix/complete" ]; then
      echo "fetching ${conda[*]} from conda-forge into $prefix"
      rm -rf "$prefix"
      # Copies, because keytool would write through a hard link into micromamba's own cache.
      micromamba create -y -q --always-copy -p "$prefix" --override-channels -c conda-forge "${conda[@]}" || return
      [ "${commands[0]}" != java8 ] || ln -s java "$prefix/bin/java8"
      [ "${commands[0]}" = java8 ] || [ ! -x "$prefix/bin/keytool" ] || trust_local_authorities "$prefix/bin/keytool"
      touch "$prefix/complete"
    fi
  elif [ "$debian" = pgbouncer ] && command -v apt-get >/dev/null; then
    # conda-forge lacks it, so Debian's is unpacked with its libraries.
    prefix=$programs/$debian
    mkdir -p "$prefix/bin"
    (cd "$prefix" && apt-get -qq download pgbouncer libevent-2.1-7 libc-ares2) || return
    for file in "$prefix"/*.deb; do dpkg -x "$file" "$prefix"; done
    printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$prefix/usr/lib/$(uname -m)-linux-gnu" \
      "$prefix/usr/sbin/pgbouncer" >"$prefix/bin/pgbouncer"
    chmod +x "$prefix/bin/pgbouncer"
  elif [ "$debian" = shellcheck ] && command -v apt-get >/dev/null; then
    # One file that runs wherever it is unpacked, so `make lint` does without micromamba.
    prefix=$programs/$debian
    echo "unpacking Debian's $debian into $prefix"
    mkdir -p "$prefix"
    (cd "$prefix" && apt-get -qq download "$debian" && dpkg -x ./*.deb . && rm ./*.deb) || return
  fi
  [ -n "${prefix:-}" ] || return
  for command in "${commands[@]}"; do
    for file in "$prefix"/{bin,sbin,usr/bin}/"$command"; do
      [ ! -x "$file" ] || ln -sf "$file" "$programs/bin/$command"
    done
  done
}

may_install() { [[ $EUID == 0 && (${INSTALL_PACKAGES:-} == yes || ${CI:-} == true) ]] && command -v apt-get >/dev/null; }
may_fetch() { [[ :$PATH: == *":$programs/bin:"* ]]; }

missing=() packages=()
for command in "$@"; do
  look_up "$command"
  [[ $debian != openjdk-17-* ]] || is_installed "$command" || link_installed_java "$command"
  ! is_installed "$command" || continue
  if { ! may_install || [[ $command == java8 || $command == python3 ]]; } && may_fetch; then
    mkdir -p "$programs/bin"
    # Tests that run side by side ask for the same commands.
    { flock 9 && fetch; } 9>"$programs/lock" >&2 </dev/null || true
    hash -r
    ! is_installed "$command" || continue
  fi
  missing+=("$command") packages+=("$debian")
done
[ ${#missing[@]} -gt 0 ] || exit 0

if may_install; then
  install_packages "${packages[@]}" >&2
  [[ ${packages[*]} != *openjdk-17-* ]] || link_installed_java java
else
  echo "missing: ${missing[*]}. Install the packages \`${packages[*]}\` (names as in Debian), or run this as root" \
    "with INSTALL_PACKAGES=yes." >&2
  if ! may_fetch; then
    [[ ${packages[*]} != *openjdk-17-* ]] || echo "Java must be version 17 or 21." >&2
    echo "To use the programs that make finds or fetches: export PATH=$programs/bin:\$PATH" >&2
  fi
  may_fetch && command -v micromamba >/dev/null ||
    echo "With \`micromamba\` on the PATH, make fetches most programs into its cache, without root." >&2
  exit 1
fi

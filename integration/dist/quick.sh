#!/usr/bin/env bash
# Packs a binary, and runs a job from the unpacked tarball, with the package's configuration. It needs no root.
# usage: quick.sh BINARY
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

"$here/../../deploy/standalone/package.sh" "${1:?usage: quick.sh BINARY}" "$scratch" 1 >/dev/null
cd "$scratch"
tar -xzf thalweg-*.tar.gz --strip-components 1
dpkg-deb --raw-extract thalweg_*.deb root
cmp root/usr/bin/thalweg bin/thalweg
while read -r file; do [ -f "root$file" ]; done <root/DEBIAN/conffiles

port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
sed -E "s#(: |file://)/(etc|var)/#\1$scratch/root/\2/#; s/8081/$port/" root/etc/thalweg/config.yaml >conf/config.yaml
mkdir -p root/var/cache/thalweg
(umask 077 && echo 0123456789abcdef >root/etc/thalweg/secret)
thalweg() { env -i HOME="$scratch" bin/thalweg "$@"; }
trap 'thalweg stop-cluster >/dev/null; rm -rf "$scratch"' EXIT
thalweg start-cluster >/dev/null 2>warnings || { cat warnings >&2; exit 1; }
if grep . warnings >&2; then exit 1; fi
[ "$(thalweg sql -m "127.0.0.1:$port" -o csv -e 'SELECT 6 * 7 AS n')" = $'n\n42' ]
echo "The tarball and the package's configuration run a job."

#!/usr/bin/env bash
# Packs a built binary as a tarball and as a Debian package. The same inputs give the same bytes.
#
# usage: package.sh BINARY FOLDER [LEVEL]    (of gzip and xz, from 1, which is fastest, to 9; default 9)
# prints: the paths of the two files
set -euo pipefail
binary=${1:?usage: package.sh BINARY FOLDER [LEVEL]}
folder=${2:?usage: package.sh BINARY FOLDER [LEVEL]}
level=${3:-9}
here=$(dirname "$(readlink -f "$0")")
repository=$(dirname "$(dirname "$here")")

umask 022
mkdir -p "$folder"
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
version=$("$binary" --version | cut -d ' ' -f 2)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$repository" log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
strip -o "$stage/thalweg" "$binary"

# copy FOLDER PATH...: copies parts of the repository, readable by all whatever the checkout's umask was.
copy() {
  mkdir -p "$1"
  (cd "$repository" && cp -r "${@:2}" "$1")
  chmod -R u=rwX,go=rX "$1"
}

tarball() {
  local name=thalweg-$version
  copy "$stage/$name" bin conf docs examples deploy/standalone/systemd LICENSE README.md
  ln "$stage/thalweg" "$stage/$name/bin/thalweg"
  tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c "$name" |
    gzip -n "-$level" >"$1"
}

debian_package() {
  local root=$stage/debian glibc compressor=xz
  copy "$root/usr/share/doc/thalweg" docs examples README.md
  install -m 644 "$repository/LICENSE" "$root/usr/share/doc/thalweg/copyright"
  install -m 644 -D -t "$root/lib/systemd/system" "$here"/systemd/*.service
  install -m 644 -D -t "$root/etc/thalweg" "$here/debian/config.yaml"
  mkdir "$root/usr/bin"
  ln "$stage/thalweg" "$root/usr/bin/thalweg"
  install -m 755 -D -t "$root/DEBIAN" "$here"/debian/{postinst,prerm,postrm}
  install -m 644 -t "$root/DEBIAN" "$here/debian/conffiles"
  glibc=$(objdump -p "$stage/thalweg" | grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1)
  # To dpkg, a tilde marks a version before the release.
  sed -e "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$(dpkg --print-architecture)/; s/@GLIBC@/$glibc/" \
    -e "s/@KILOBYTES@/$(du -sk --apparent-size "$root" | cut -f 1)/" "$here/debian/control" >"$root/DEBIAN/control"
  # Even the fastest level of xz takes minutes for a development build.
  [ "$level" != 1 ] || compressor=gzip
  dpkg-deb --root-owner-group "-Z$compressor" "-z$level" --build "$root" "$1" >/dev/null
}

chmod 755 "$stage/thalweg"
tarball=$folder/thalweg-$version-linux-$(uname -m).tar.gz
tarball "$tarball"
echo "$tarball"
if command -v dpkg-deb >/dev/null; then
  package=$folder/thalweg_${version}_$(dpkg --print-architecture).deb
  debian_package "$package"
  echo "$package"
else
  echo "There is no Debian package, because dpkg-deb is missing. Build that on Debian or Ubuntu." >&2
fi

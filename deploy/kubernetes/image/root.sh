#!/usr/bin/env bash
# Fills a folder with the image's files: the binary, its libraries, trusted certificates and one user.
# There is no shell and no other program.
#
# usage: root.sh THALWEG FOLDER
set -euo pipefail
[ $# = 2 ] || { sed -n '2,5s/^# \{0,1\}//p' "$0" >&2; exit 2; }
binary=$1 root=$2
umask 022

mkdir -p "$root"/{etc,tmp,usr/bin}
chmod 755 "$root"
chmod 1777 "$root/tmp"
strip -o "$root/usr/bin/thalweg" "$binary"
chmod 755 "$root/usr/bin/thalweg"

copy() { [ ! -f "$1" ] || install -D -m "$([ -x "$1" ] && echo 755 || echo 644)" "$1" "$root$2"; }

needed=$(ldd "$binary")
loader=$(awk '$1 ~ /^\// { print $1 }' <<<"$needed")
libraries=$(awk '$1 !~ /^\// && $3 ~ /^\// { print $3 }' <<<"$needed")
libc=$(grep '/libc\.so' <<<"$libraries")
# Before version 2.34, the C library loads these to resolve names.
resolvers=("${libc%/*}"/lib{nss_files.so.2,nss_dns.so.2,resolv.so.2})
# The image has no ld.so.cache, so its loader would miss a library in another folder, such as a newer GCC's.
for file in $libraries "${resolvers[@]}"; do copy "$file" "${libc%/*}/${file##*/}"; done
for file in $loader /etc/ssl/certs/ca-certificates.crt; do copy "$file" "$file"; done

echo 'thalweg:x:65532:65532::/tmp:' >"$root/etc/passwd"
echo 'thalweg:x:65532:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"

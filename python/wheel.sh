#!/usr/bin/env bash
# Packs the Python package and a binary into a wheel, and prints the wheel's path.
#
# usage: wheel.sh PYTHON BINARY FOLDER GLIBC|host
#
# PYTHON needs the packages `flit_core` and `wheel`. GLIBC is the oldest version that the binary runs on.
set -euo pipefail
[ $# = 4 ] || { sed -n '2,6s/^# \{0,1\}//p' "$0" >&2; exit 2; }
python=$1 binary=$2 glibc=$4
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$3"
folder=$(cd "$3" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

version=$("$binary" --version | cut -d ' ' -f 2)
grep -qxF "version = \"$version\"" "$here/pyproject.toml" ||
  { echo "the binary has version $version: set that in python/pyproject.toml" >&2; exit 1; }
cp -R "$here/pyproject.toml" "$here/thalweg" "$scratch"
mkdir "$scratch/thalweg/bin"
strip -o "$scratch/thalweg/bin/thalweg" "$binary"

if [ "$glibc" = host ]; then
  platform=$("$python" -c 'import sysconfig; print(sysconfig.get_platform())' | tr .- __)
else
  platform=manylinux_${glibc/./_}_$(uname -m)
fi
cd "$scratch"
"$python" -m flit_core.wheel --outdir dist >/dev/null
name=$("$python" -m wheel tags --platform-tag "$platform" dist/*.whl)
mv "dist/$name" "$folder/"
echo "$folder/$name"

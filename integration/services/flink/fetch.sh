#!/usr/bin/env bash
# Downloads Flink's distribution from PyPI into the cache and compiles RunSql.java, once per version of the
# two. Prints the directory, which holds lib/ and run-sql.jar.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cache=${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}/flink
version=2.2.0
flink=$cache/$version-$(sha256sum <"$here/RunSql.java" | cut -c1-12)

if [ ! -d "$flink" ]; then
  "$here/../require.sh" javac python3
  mkdir -p "$cache"
  # Download to a staging directory and rename it, so that a partial download is never used.
  staging=$(mktemp -d "$cache/.fetch-XXXXXX")
  trap 'rm -rf "$staging"' EXIT
  echo "fetching Flink's jars with pip into $flink" >&2
  (
    cd "$staging"
    python3 -m venv venv
    venv/bin/pip install --quiet --disable-pip-version-check --no-deps --target package \
      "apache-flink-libraries==$version"
    mv package/pyflink/lib lib
    rm -r venv package
    javac -proc:none -cp 'lib/*' -d . "$here/RunSql.java"
    jar --create --file run-sql.jar --main-class RunSql RunSql.class
  ) >&2
  mv -T "$staging" "$flink" 2>/dev/null || [ -d "$flink" ]
fi
echo "$flink"

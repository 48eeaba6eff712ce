#!/usr/bin/env bash
# Runs Oracle.java until standard input closes, and prints its loopback port once it accepts sessions.
# The first run downloads Flink's jars from Maven Central into the cache.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cache=${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}/flink
jars=$cache/jars-$(sha256sum <"$here/pom.xml" | cut -c1-12)
"$here/../require.sh" javac mvn
mkdir -p "$cache"
scratch=$(mktemp -d "$cache/.oracle-XXXXXX")
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

if [ ! -d "$jars" ]; then
  echo "fetching Flink's jars with Maven into $jars" >&2
  cp "$here/pom.xml" .
  mvn -q -B dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=jars >&2
  # The rename makes sure that a partial download is never used.
  mv -T jars "$jars" 2>/dev/null || [ -d "$jars" ]
fi

# Each query generates classes that run once, so the optimising compiler would not pay off.
jvm=(-Xms1g -Xmx3g -Xss8m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=256m)
jvm+=(-Dfile.encoding=UTF-8 -Duser.timezone=UTC -Djava.io.tmpdir="$scratch")
for package in lang net nio time util util.concurrent; do
  jvm+=("--add-opens=java.base/java.$package=ALL-UNNAMED")
done
javac -proc:none -cp "$jars/*" -d classes "$here/Oracle.java"
java "${jvm[@]}" -cp "classes:$jars/*" Oracle

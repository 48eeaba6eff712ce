#!/usr/bin/env bash
# Runs Oracle.java until standard input closes, and prints its loopback port once it accepts sessions.
# The first run downloads Flink's jars from Maven Central into the cache. THALWEG_FLINK_JAR adds a jar.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
jars=$("$here/jars.sh")
"$here/../require.sh" javac
scratch=$(mktemp -d "$(dirname "$jars")/.oracle-XXXXXX")
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

# Each query generates classes that run once, so the optimising compiler would not pay off.
jvm=(-Xms1g -Xmx3g -Xss8m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=256m)
jvm+=(-Dfile.encoding=UTF-8 -Duser.timezone=UTC -Djava.io.tmpdir="$scratch")
for package in lang net nio time util util.concurrent; do
  jvm+=("--add-opens=java.base/java.$package=ALL-UNNAMED")
done
javac -proc:none -cp "$jars/*" -d classes "$here/Oracle.java"
java "${jvm[@]}" -cp "classes:$jars/*:${THALWEG_FLINK_JAR:-}" Oracle

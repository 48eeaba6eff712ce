#!/usr/bin/env bash
# Prints the class path that runs Programs.java: Flink, its RocksDB backend and the compiled class.
# The first run downloads and compiles them into the cache.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
rocksdb=(org.apache.flink:flink-statebackend-rocksdb:2.2.0 com.ververica:frocksdbjni:8.10.0-ververica-1.0)
jars=$("$here/jars.sh")
built=$(dirname "$jars")/programs-$(cat "$here"/{programs.sh,Programs.java,pom.xml} | sha256sum | cut -c1-12)

if [ ! -d "$built" ]; then
  "$here/../require.sh" javac mvn
  staging=$(mktemp -d "$(dirname "$jars")/.fetch-XXXXXX")
  trap 'rm -rf "$staging"' EXIT
  cd "$staging"
  for artifact in "${rocksdb[@]}"; do
    mvn -q -B dependency:copy -Dartifact="$artifact" -DoutputDirectory="$staging/built" >&2
  done
  javac -proc:none -cp "$jars/*" -d built "$here/Programs.java" >&2
  # The rename makes sure that a partial download is never used.
  mv -T built "$built" 2>/dev/null || [ -d "$built" ]
fi
echo "$built:$built/*:$jars/*"

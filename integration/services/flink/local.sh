#!/usr/bin/env bash
# Prints the class path that runs RunTimed.java: Flink, its Kafka connector and the compiled class.
# The first run downloads and compiles them into the cache.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
connector=org.apache.flink:flink-sql-connector-kafka:5.0.0-2.2
jars=$("$here/jars.sh")
built=$(dirname "$jars")/local-$(cat "$here"/{local.sh,RunTimed.java,pom.xml} | sha256sum | cut -c1-12)

if [ ! -d "$built" ]; then
  "$here/../require.sh" javac mvn
  staging=$(mktemp -d "$(dirname "$jars")/.fetch-XXXXXX")
  trap 'rm -rf "$staging"' EXIT
  cd "$staging"
  mvn -q -B dependency:copy -Dartifact="$connector" -DoutputDirectory="$staging/built" >&2
  javac -proc:none -cp "$jars/*" -d built "$here/RunTimed.java" >&2
  # The rename makes sure that a partial download is never used.
  mv -T built "$built" 2>/dev/null || [ -d "$built" ]
fi
echo "$built:$built/*:$jars/*"

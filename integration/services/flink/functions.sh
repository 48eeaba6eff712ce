#!/usr/bin/env bash
# Compiles the folder `functions` against Flink into a jar for Java 8, as a site would, and prints the jar's path.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
jars=$("$here/jars.sh")
built=$(dirname "$jars")/functions-$(cat "$here"/{functions.sh,functions/site/*.java,pom.xml} | sha256sum | cut -c1-12)

if [ ! -d "$built" ]; then
  "$here/../require.sh" javac jar
  staging=$(mktemp -d "$(dirname "$jars")/.fetch-XXXXXX")
  trap 'rm -rf "$staging"' EXIT
  cd "$staging"
  # Maven passes -g too. Flink reads the names of a POJO's constructor parameters from it.
  javac -g --release 8 -proc:none -cp "$jars/*" -d classes "$here"/functions/site/*.java >&2
  mkdir built
  jar --create --file built/site.jar -C classes .
  mv -T built "$built" 2>/dev/null || [ -d "$built" ]
fi
echo "$built/site.jar"

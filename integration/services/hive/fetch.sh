#!/usr/bin/env bash
# Downloads Hive's SQL engine with Maven into the cache, and compiles Serve.java. Prints the directory.
#
# usage: fetch.sh
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../jvm.sh"

install_into() {
  "$here/../require.sh" javac
  fetch_jars "$1"
  javac -proc:none -cp "$1/lib/*:$("$here/../hive-metastore/fetch.sh")/lib/*" -d "$1/classes" "$here/Serve.java"
}

fetch_once pom.xml Serve.java

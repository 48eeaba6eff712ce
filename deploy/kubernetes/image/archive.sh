#!/usr/bin/env bash
# Writes a folder to standard output as an OCI image archive of one layer. It needs neither Docker nor root,
# and the same files give the same image.
#
# usage: archive.sh FOLDER NAME:TAG CONFIG      (CONFIG is JSON: the `config` object of an OCI image)
set -euo pipefail
[ $# = 3 ] || { sed -n '2,5s/^# \{0,1\}//p' "$0" >&2; exit 2; }
folder=$1 name=$2 config=$3
[[ $name =~ ^[a-z0-9][a-z0-9._:/-]*:[A-Za-z0-9_][A-Za-z0-9._-]*$ ]] ||
  { echo "\`$name\` is no image name. Write NAME:TAG, such as \`thalweg:1\`." >&2; exit 2; }
case $(uname -m) in
  x86_64) architecture=amd64 ;;
  aarch64) architecture=arm64 ;;
  *) architecture=$(uname -m) ;;
esac

layout=$(mktemp -d)
trap 'rm -rf "$layout"' EXIT
mkdir -p "$layout/blobs/sha256"

pack() { tar --create --directory "$1" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner "${@:2}"; }

# Stores standard input under its digest, and prints that.
store() {
  local digest
  digest=$(tee "$layout/blob" | openssl dgst -sha256 -r | cut -d' ' -f1)
  mv "$layout/blob" "$layout/blobs/sha256/$digest"
  echo "$digest"
}

# describe TYPE DIGEST: prints the fields by which one part refers to another.
describe() {
  printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s' \
    "$1" "$2" "$(stat -c %s "$layout/blobs/sha256/$2")"
}

# The layer is not compressed. Tools compress it when they push it.
layer=$(pack "$folder" . | store)
settings=$(store <<JSON
{"architecture":"$architecture","os":"linux","config":$config,"rootfs":{"type":"layers","diff_ids":["sha256:$layer"]}}
JSON
)
manifest=$(store <<JSON
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json",
"config":{$(describe config.v1+json "$settings")},"layers":[{$(describe layer.v1.tar "$layer")}]}
JSON
)
echo '{"imageLayoutVersion":"1.0.0"}' >"$layout/oci-layout"
cat >"$layout/index.json" <<JSON
{"schemaVersion":2,"manifests":[{$(describe manifest.v1+json "$manifest"),
"annotations":{"io.containerd.image.name":"$name","org.opencontainers.image.ref.name":"${name##*:}"}}]}
JSON
# `docker load` reads this file instead.
cat >"$layout/manifest.json" <<JSON
[{"Config":"blobs/sha256/$settings","RepoTags":["$name"],"Layers":["blobs/sha256/$layer"]}]
JSON
pack "$layout" oci-layout index.json manifest.json blobs

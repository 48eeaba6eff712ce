#!/usr/bin/env bash
# Checks the Terraform modules in deploy/clouds against the real providers' schemas. It plans and creates nothing.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# `init` writes into the module.
cp -r "$here/../../deploy/clouds/." "$scratch"
cd "$scratch"
"$here/terraform.sh" fmt -check -recursive -diff
for cloud in aws gcp; do
  cd "$scratch/$cloud"
  "$here/terraform.sh" init >/dev/null
  "$here/terraform.sh" validate -no-color
done

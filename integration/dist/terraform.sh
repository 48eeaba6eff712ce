#!/usr/bin/env bash
# Runs Terraform with conda-forge's build of it and of the two providers, which it installs if they are missing.
# It runs without a network, so that no provider can look for credentials or for a metadata service.
#
# usage: terraform.sh ARGUMENT...
set -euo pipefail
prefix=${THALWEG_CACHE:-$HOME/.cache/thalweg}/terraform

if [ ! -x "$prefix/bin/terraform" ]; then
  command -v micromamba >/dev/null || { echo "micromamba is missing. Install it, and run this again" >&2; exit 1; }
  micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge \
    terraform=1.15 terraform-provider-aws=6 terraform-provider-google=7 >&2
fi
[ "$1" != init ] || set -- "$@" -backend=false -plugin-dir="$prefix/plugins"
exec env -i PATH="$PATH" HOME="$prefix" CHECKPOINT_DISABLE=1 \
  unshare --map-root-user --net "$prefix/bin/terraform" "$@"

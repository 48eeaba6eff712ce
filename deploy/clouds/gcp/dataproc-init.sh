#!/usr/bin/env bash
# A Dataproc initialization action that installs the `thalweg` command from the tarball of `make dist`.
# The cluster's metadata names it: thalweg-tarball=gs://BUCKET/TARBALL
set -euo pipefail
tarball=$(/usr/share/google/get_metadata_value attributes/thalweg-tarball)

mkdir -p /opt/thalweg
gsutil cat "$tarball" | tar -xz -C /opt/thalweg --strip-components 1
ln -sf /opt/thalweg/bin/thalweg /usr/bin/thalweg
# shellcheck disable=SC2016 # The login shell expands it.
echo 'export HADOOP_CONF_DIR=${HADOOP_CONF_DIR:-/etc/hadoop/conf}' >/etc/profile.d/thalweg.sh
# If this node's glibc is too old, the cluster fails here, and not at its first job.
thalweg --version

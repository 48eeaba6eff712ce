#!/usr/bin/env bash
# An EMR bootstrap action that installs the `thalweg` command from the tarball of `make dist`.
# usage: emr-bootstrap.sh s3://BUCKET/TARBALL
set -euo pipefail
tarball=${1:?usage: emr-bootstrap.sh s3://BUCKET/TARBALL}

sudo mkdir -p /opt/thalweg
aws s3 cp "$tarball" - | sudo tar -xz -C /opt/thalweg --strip-components 1
sudo ln -sf /opt/thalweg/bin/thalweg /usr/bin/thalweg
# shellcheck disable=SC2016 # The login shell expands it.
echo 'export HADOOP_CONF_DIR=${HADOOP_CONF_DIR:-/etc/hadoop/conf}' | sudo tee /etc/profile.d/thalweg.sh >/dev/null
# If this node's glibc is too old, the cluster fails here, and not at its first job.
thalweg --version

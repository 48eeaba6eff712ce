# shellcheck shell=bash
# An ordinary user unpacks the tarball, and runs a job on a cluster of each of the two ways to start one.
useradd --create-home alice
setpriv --reuid alice --regid alice --init-groups --reset-env bash -euxo pipefail -c "
  $(declare -f sums)
  cd && tar -xzf /check/thalweg.tar.gz && cd thalweg-* && PATH=\$PWD/bin:\$PATH
  thalweg start-cluster
  sums ~/first
  thalweg stop-cluster
  start-cluster.sh
  sums ~/second
  stop-cluster.sh"

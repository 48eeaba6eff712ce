#!/usr/bin/env bash
# Downloads Kubernetes, etcd, CoreDNS and Helm from conda-forge, and the container runtime from Debian, into the
# cache. Nothing is installed on the machine. Prints the directory; `kubectl` and `helm` are in its `bin`.
set -euo pipefail
from_conda=(kubernetes-{server,node,client}'=1.34.3' 'etcd=3.4.16' 'coredns=1.8.4' 'kubernetes-helm=4.2.0')
from_debian=(containerd runc containernetworking-plugins busybox-static
  nftables libnftables1 libnftnl11 libmnl0 libxtables12 libjansson4 libedit2)
cache=${THALWEG_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/thalweg}/kubernetes
programs=$cache/programs-$(echo "${from_conda[*]} ${from_debian[*]}" | sha256sum | cut -c1-12)

fetch() {
  command -v micromamba >/dev/null || {
    echo "the test cluster's programs come from conda-forge, and \`micromamba\` is missing." \
      "Unpack \`bin/micromamba\` from conda-forge's package \`micromamba\` into a folder on your PATH." >&2
    exit 1
  }
  command -v apt-get >/dev/null || {
    echo "the test cluster's container runtime comes from Debian, and \`apt-get\` is missing. Use Debian 12." >&2
    exit 1
  }
  echo "fetching Kubernetes into $programs"
  # An environment cannot be renamed, so a marker says that it is complete.
  rm -rf "$programs"
  micromamba create -y -q -p "$programs" --override-channels -c conda-forge "${from_conda[@]}"
  mkdir -p "$programs/debian/packages"
  cd "$programs/debian/packages"
  download() { apt-get -qq -o APT::Sandbox::User=root download "${from_debian[@]}"; }
  download || { apt-get update -qq && download; }
  for package in *.deb; do dpkg -x "$package" ..; done
  cd "$programs"
  rm -r debian/packages
  touch complete
}

if [ ! -f "$programs/complete" ]; then
  mkdir -p "$cache"
  exec 9>"$cache/fetch.lock"
  flock 9
  [ -f "$programs/complete" ] || fetch >&2
fi
echo "$programs"

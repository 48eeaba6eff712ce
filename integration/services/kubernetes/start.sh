#!/usr/bin/env bash
# Starts Kubernetes with one real node, and waits until it runs pods. Run it again to restart a stopped cluster
# or its stopped parts with their original addresses and data. Needs root.
#
# usage: start.sh DATA_DIR
# writes: DATA_DIR/kubeconfig     for the administrator
#         DATA_DIR/env            sets KUBECONFIG, and puts kubectl and helm on the PATH
#         DATA_DIR/endpoints      server=URL, net=10.N, shared=FOLDER and programs=FOLDER
#
# The cluster lives in namespaces of its own, which only this machine reaches: the node is 10.N.0.2, services
# are 10.N.64.0/20 and pods 10.N.128.0/20. To pods, this machine is 10.N.0.1 or `host.internal`.
set -euo pipefail
[ $# = 1 ] || { sed -n '2,11s/^# \{0,1\}//p' "$0" >&2; exit 2; }
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ready_timeout_s=400

fail() { echo "$*" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "the test cluster runs real containers, which needs root. Run this as root."

mkdir -p "$1"
data=$(cd "$1" && pwd)
. "$here/settings.sh"
"$here/../require.sh" curl jq openssl ip

is_free() { [ -z "$(ip route show table all root "$1.0.0/16")" ] && [ ! -e "/sys/class/net/tw-$1" ]; }

create_cluster() {
  local number
  for number in $(seq 213 254); do ! is_free "10.$number" || break; done
  net=10.$number
  server=https://$net.0.2:$api_port
  # Not in /tmp, where pods mount volumes that would hide it.
  shared=$(mktemp -d /var/tmp/thalweg-shared-XXXXXX)
  chmod 777 "$shared"
  . "$here/configure.sh"
  configure
  printf 'export KUBECONFIG=%q KUBECACHEDIR=%q PATH=%q:$PATH\n' "$data/kubeconfig" "$data/kubectl" "$data/bin" >"$data/env"
  mkdir -p "$data/bin"
  ln -sf "$programs"/bin/{kubectl,helm} "$data/bin"
  printf '%s\n' "server=$server" "net=$net" "shared=$shared" "programs=$programs" >"$data/endpoints"
}

# The kubelet expects its root cgroup to exist, with all controllers.
create_cgroup() {
  local root=/sys/fs/cgroup controller file
  if [ -f $root/cgroup.controllers ]; then
    for controller in cpu cpuset memory pids; do
      grep -qw $controller $root/cgroup.controllers || fail "the test cluster needs the cgroup controller \`$controller\`, which $root lacks."
    done
    # In a container, the root is an ordinary cgroup, which passes on no controllers while it holds processes.
    sed -E 's/[a-z_]+/+&/g' $root/cgroup.controllers >$root/cgroup.subtree_control ||
      fail "cannot enable the controllers of $root. In a container, first move its processes into a child cgroup."
    mkdir -p "$root/thalweg-$net"
  else
    for controller in "$root"/*/; do
      mkdir -p "$controller/thalweg-$net"
      for file in cpuset.cpus cpuset.mems; do
        [ ! -f "$controller/$file" ] || cat "$controller/$file" >"$controller/thalweg-$net/$file"
      done
    done
  fi
}

start_node() {
  is_free "$net" || fail "the addresses $net.0.0/16 are in use. Stop the other cluster, or start this one in a new folder."
  create_cgroup
  rm -f "$data/pid"
  # setsid lets the cluster outlive the terminal; stop.sh stops it.
  setsid unshare --mount --pid --net --fork --kill-child "$here/node.sh" "$data" >"$data/logs/node.log" 2>&1 </dev/null 9>&- &
  until [ -s "$data/pid" ]; do
    [ -d "/proc/$!" ] || fail "the node did not start: $(cat "$data/logs/node.log")"
    sleep 0.05
  done
  ip link add "tw-$net" type veth peer name uplink netns "$(cat "$data/pid")"
  ip address add "$net.0.1/30" dev "tw-$net"
  ip link set "tw-$net" up
  ip route add "$net.0.0/16" via "$net.0.2"
}

await() {
  local what=$1
  until "${@:2}" >/dev/null 2>&1; do
    alive && [ $SECONDS -lt $deadline ] ||
      fail "Kubernetes did not get as far as $what; its logs end with:"$'\n'"$(tail -n 5 "$data"/logs/*.log)"
    sleep 0.2
  done
}

node_takes_pods() {
  api /api/v1/nodes/node-1 |
    jq -e 'any(.status.conditions[]; .type == "Ready" and .status == "True") and
      all(.spec.taints[]?; .key != "node.kubernetes.io/not-ready")'
}

# Every pod needs the pause image. Busybox is for looking around.
load_base_images() {
  local root=$data/busybox archive=$here/../../../deploy/kubernetes/image/archive.sh
  mkdir -p "$root"/{bin,tmp}
  chmod 1777 "$root/tmp"
  cp "$(find "$programs/debian" -path '*/bin/busybox' -type f -print -quit)" "$root/bin"
  chroot "$root" /bin/busybox --install -s /bin
  "$archive" "$root" localhost/busybox:test '{"Env": ["PATH=/bin"]}' | "$here/load.sh" "$data" -
  "$archive" "$root" localhost/pause:test '{"Entrypoint": ["/bin/sleep", "inf"]}' | "$here/load.sh" "$data" -
  rm -r "$root"
}

programs=$("$here/fetch.sh")
# Two clusters that start at once must not choose the same addresses.
exec 9>/run/thalweg-kubernetes.lock
flock 9
[ -f "$data/endpoints" ] || create_cluster
read_endpoints
rm -f "$data"/parts/*.stopped
alive || start_node
exec 9>&-

deadline=$((SECONDS + ready_timeout_s))
await "a container runtime" inside ctr --connect-timeout 1s version
inside ctr --namespace k8s.io images list --quiet | grep -F localhost/pause:test >/dev/null || load_base_images
await "an API server" api /readyz
await "a node" node_takes_pods
await "service accounts" api /api/v1/namespaces/default/serviceaccounts/default
await "a storage class" api /apis/storage.k8s.io/v1/storageclasses/standard
await "services" inside nft list table ip kube-proxy
cat "$data/endpoints"

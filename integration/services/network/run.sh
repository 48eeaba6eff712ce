#!/usr/bin/env bash
# Creates a network namespace for each node, plus a router namespace that connects them, and removes them
# when standard input closes. If this script is killed, its next run removes the leftovers.
# Needs root and iproute2. Addresses come from 198.18.0.0/16, which RFC 2544 reserves for tests.
#
# usage: run.sh NODE...
# prints: `router NAMESPACE`, `client ADDRESS` (this host), `NODE NAMESPACE ADDRESS` per node, then `ready`
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,8s/^# \{0,1\}//p' "$0" >&2; exit 2; }
prefix=thalweg-$$
router=$prefix-router

namespaces() { ip netns list | cut -d' ' -f1; }
remove() { # prefix
  local namespace
  for namespace in $(namespaces | grep "^$1-" || true); do ip netns del "$namespace" 2>/dev/null || true; done
}
# Remove namespaces left by killed runs. Each name contains its creator's pid.
for pid in $(namespaces | sed -n 's/^thalweg-\([0-9]*\)-.*/\1/p' | sort -u); do
  tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline" | grep -q 'network/run\.sh' || remove "thalweg-$pid"
done
# Deleting a namespace also deletes its links.
trap 'remove "$prefix"' EXIT
trap 'exit 130' INT TERM HUP

ip netns add "$router"
ip netns exec "$router" bash -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'

# Creating the link `thalwegN` claims the subnet 198.18.N.0/24, so concurrent runs do not collide.
net=
for try in $(seq 256); do
  number=$((($$ + try) % 256))
  ! ip link add "thalweg$number" type veth peer name client netns "$router" 2>/dev/null || { net=198.18.$number; break; }
done
[ -n "$net" ] || { echo "cannot create a veth link (no kernel support, or all 256 subnets are in use)" >&2; exit 1; }
ip -batch - <<HOST
address add $net.254/32 dev thalweg$number
link set thalweg$number up
route add $net.1 dev thalweg$number
route add $net.0/24 via $net.1 dev thalweg$number
HOST
ip -n "$router" -batch - <<ROUTER
link set lo up
address add $net.1/32 dev lo
link set client up
route add $net.254 dev client
ROUTER
printf 'router %s\nclient %s\n' "$router" "$net.254"

host=1
for node in "$@"; do
  namespace=$prefix-$node
  host=$((host + 1))
  ip netns add "$namespace"
  ip -n "$router" -batch - <<ROUTER
link add node$host type veth peer name eth0 netns $namespace
link set node$host up
route add $net.$host dev node$host
ROUTER
  ip -n "$namespace" -batch - <<NODE
link set lo up
address add $net.$host/32 dev eth0
link set eth0 up
route add $net.1 dev eth0
route add default via $net.1 dev eth0
NODE
  echo "$node $namespace $net.$host"
done
echo ready
# Block until standard input closes. Nothing is ever written to it.
cat >/dev/null

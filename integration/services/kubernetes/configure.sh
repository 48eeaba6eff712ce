# Writes the keys and the configuration of a new cluster. Sourced by start.sh, after settings.sh.
# shellcheck shell=bash disable=SC2154

write_credentials() (
  umask 077
  cd "$data/certs" || exit
  new_key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
  openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
  openssl req -x509 "${new_key[@]}" -days 3650 -subj /CN=thalweg-test-ca -keyout ca.key -out ca.crt 2>/dev/null
  # The API server also shows this certificate to the kubelet.
  names="IP:$net.0.2,IP:$net.64.1$(printf ',DNS:kubernetes%s' '' .default{,.svc{,.cluster.local}})"
  openssl req "${new_key[@]}" -subj /CN=kube-apiserver -keyout api.key 2>/dev/null |
    openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -days 3650 -out api.crt \
      -extfile <(echo "subjectAltName=$names") 2>/dev/null
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  echo "Authorization: Bearer $token" >admin.header
  cat >"$data/kubeconfig" <<YAML
apiVersion: v1
kind: Config
clusters:
- name: test
  cluster: {server: "$server", certificate-authority-data: $(base64 -w0 ca.crt)}
users:
- name: admin
  user: {token: "$token"}
contexts:
- name: test
  context: {cluster: test, user: admin}
current-context: test
YAML
)

write_runtime() {
  # Every container mounts the shared folder, as if the cluster had a network file system.
  "$programs/debian/usr/bin/ctr" oci spec | jq --arg shared "$shared" '
    del(.process.rlimits) | .mounts |= map(select(.destination != "/run")) |
    .mounts += [{destination: $shared, source: $shared, type: "bind", options: ["rbind", "rw"]}]
  ' >"$data/conf/container.json"
  cat >"$data/conf/containerd.toml" <<TOML
version = 2
root = "$data/containerd"
state = "/run/containerd"
disabled_plugins = [$(printf '"io.containerd.snapshotter.v1.%s", ' btrfs zfs devmapper aufs)"io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$programs/debian/usr/lib/cni"
conf_dir = "$data/conf/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
base_runtime_spec = "$data/conf/container.json"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
BinaryName = "$programs/debian/usr/sbin/runc"
TOML
  cat >"$data/conf/cni/pods.conflist" <<JSON
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": {
  "type": "host-local", "dataDir": "/run/cni",
  "ranges": [[{"subnet": "$net.128.0/20"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
JSON
}

write_kubelet() {
  cat >"$data/conf/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
cgroupRoot: /thalweg-$net
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
makeIPTablesUtilChains: false
podLogsDir: $data/logs/pods
volumePluginDir: /run/volume-plugins
clusterDNS: ["$net.0.2"]
clusterDomain: cluster.local
resolvConf: $data/conf/resolv.conf
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: false}
  x509: {clientCAFile: $data/certs/ca.crt}
authorization: {mode: AlwaysAllow}
evictionHard: {memory.available: 100Mi, nodefs.available: 1%, nodefs.inodesFree: 1%, imagefs.available: 1%}
# An image that is collected cannot be pulled again.
imageGCHighThresholdPercent: 100
YAML
}

write_dns() {
  echo "nameserver $net.0.2" >"$data/conf/resolv.conf"
  cat >"$data/conf/Corefile" <<COREFILE
.:53 {
  bind $net.0.2
  errors
  hosts {
    $net.0.1 host.internal
    fallthrough
  }
  kubernetes cluster.local {
    kubeconfig $data/kubeconfig
    ttl 1
  }
}
COREFILE
}

configure() {
  mkdir -p "$data"/{certs,conf/cni,logs/pods,parts,volumes}
  write_credentials
  write_runtime
  write_kubelet
  write_dns
}

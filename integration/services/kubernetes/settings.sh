# Shared by the scripts here. Source it with the data directory in $data.
# shellcheck shell=bash disable=SC2034,SC2154
PATH=$PATH:/usr/sbin
api_port=6443
net='' shared=''

# `net` is the first half of the cluster's addresses, such as 10.213.
read_endpoints() {
  local key value
  while IFS='=' read -r key value; do
    case $key in net | shared | programs | server) printf -v "$key" %s "$value" ;; esac
  done <"$data/endpoints"
}

alive() {
  local pid
  pid=$(cat "$data/pid" 2>/dev/null) || return 1
  # The pid may have been reused. Our process has the data directory in its command line.
  tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline" | grep -qF -- "node.sh $data "
}

# Runs a command in the cluster's namespaces, with its programs.
inside() {
  alive || { echo "no Kubernetes runs in \`$data\`; start it with start.sh" >&2; return 1; }
  nsenter --target "$(cat "$data/pid")" --mount --pid --net \
    env PATH="$(node_path)" LD_LIBRARY_PATH="$(node_libraries)" "$@"
}

node_path() { echo "$programs/bin:$programs/debian/usr/bin:$programs/debian/usr/sbin:$PATH"; }
node_libraries() { echo "$programs/debian/usr/lib/$(uname -m)-linux-gnu"; }

# api PATH [CURL_ARGUMENT...]: calls the API server as the administrator. It is much cheaper than kubectl.
api() {
  curl --silent --fail --max-time 20 --noproxy '*' --cacert "$data/certs/ca.crt" --header "@$data/certs/admin.header" \
    "$server$1" "${@:2}"
}

# create PATH: creates the object on standard input, which is YAML. One that exists already is no error.
create() {
  local status
  status=$(api "$1" --no-fail --output /dev/null --write-out '%{http_code}' \
    --header 'Content-Type: application/yaml' --data-binary @-) || true
  [[ $status = 201 || $status = 409 ]]
}

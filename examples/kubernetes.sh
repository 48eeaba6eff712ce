#!/usr/bin/env bash
# Starts a real Kubernetes, runs the ETL script on it as an application, and then a stream as a ThalwegJob.
# With THALWEG_KUBERNETES set, it uses the cluster that `start.sh` has started there: kubernetes.sh <thalweg>
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
thalweg=$(readlink -f "$1")
service=$here/../integration/services/kubernetes
deploy=$here/../deploy/kubernetes
cluster=${THALWEG_KUBERNETES:-$(mktemp -d "${TMPDIR:-/tmp}/thalweg-kubernetes-XXXXXX")}
[ -n "${THALWEG_KUBERNETES:-}" ] || trap '"$service/stop.sh" --remove "$cluster"' EXIT
trap 'exit 130' INT TERM HUP
name=example-$RANDOM
image=localhost/thalweg:$name

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }

say "1. Kubernetes: an API server, controllers, a scheduler and one node"
[ -n "${THALWEG_KUBERNETES:-}" ] || "$service/start.sh" "$cluster"
. "$cluster/env"
# All pods of this cluster have that folder. In yours, this would be HDFS or a shared volume.
data=$(sed -n 's/^shared=//p' "$cluster/endpoints")/$name
mkdir -m 777 "$data"
export KUBECONFIG=$data/kubeconfig
install -m 600 "$cluster/kubeconfig" "$KUBECONFIG"
[ -z "${THALWEG_KUBERNETES:-}" ] || trap 'kubectl delete namespace "$name" --wait=false; rm -rf "$data"' EXIT
kubectl create namespace "$name"
kubectl config set-context --current --namespace="$name" >/dev/null

say "2. The image $image: deploy/kubernetes/image/build.sh"
"$service/../require.sh" strip
"$deploy/image/build.sh" "$thalweg" "$image" - | "$service/load.sh" "$cluster" -

say "3. Sample data in $data: examples/sample_data.sql"
for script in sample_data.sql etl.sql; do
  sed "s|/tmp/thalweg-example|$data|" "$here/$script" >"$data/$script"
done
"$thalweg" sql -f "$data/sample_data.sql"

say "4. The ETL script in a pod: thalweg run -t kubernetes-application etl.sql"
# The pods ask for little, so that they fit on a small machine.
"$thalweg" run -t kubernetes-application -Dkubernetes.container.image.ref="$image" -Dsecurity.paths.allow="$data" \
  -Dkubernetes.{jobmanager,taskmanager}.cpu.{amount=0.01,limit-factor=0} "$data/etl.sql"

say "5. A session cluster: helm install thalweg deploy/kubernetes/chart"
helm install thalweg "$deploy/chart" --values - >/dev/null <<YAML
image: $image
config:
  security.paths.allow: $data
  execution.checkpointing.savepoint-dir: $data/savepoints
  kubernetes.taskmanager.cpu.amount: 0.01
  kubernetes.taskmanager.cpu.limit-factor: 0
jobManager: {replicas: 1, resources: {requests: {cpu: 10m}}}
YAML

show() {
  kubectl wait --for=condition=Ready --timeout=5m thalwegjob/bids >/dev/null || { kubectl get thalwegjobs,pods; exit 1; }
  kubectl get thalwegjobs --output=wide
}

say "6. A stream as a resource: kubectl apply, kubectl get thalwegjobs"
kubectl apply --filename - <<YAML
apiVersion: thalweg.io/v1alpha1
kind: ThalwegJob
metadata: {name: bids}
spec:
  parallelism: 1
  script: |
    CREATE TABLE bid (auction BIGINT) WITH ('connector' = 'datagen', 'fields.auction.min' = '1', 'fields.auction.max' = '100');
    CREATE TABLE counts (auction BIGINT, bids BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO counts SELECT auction, COUNT(*) FROM bid GROUP BY auction;
YAML
show

say "7. It goes on from a savepoint with two subtasks: kubectl patch thalwegjob bids"
kubectl patch thalwegjob bids --type=merge --patch '{"spec": {"parallelism": 2}}'
show
kubectl get pods
say "To keep a cluster: integration/services/kubernetes/start.sh /tmp/kubernetes && . /tmp/kubernetes/env"

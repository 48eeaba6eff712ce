# needs: kubernetes

own make run-kubernetes
prints '2025-06' 'bids +Running .*/savepoints/savepoint-'

skip 'make image' 'It needs an optimised build. The tests load what its script makes.'
skip 'docker build' 'The tests have no Docker.'

# Saves the example with the folder that all pods share in place of HDFS.
save_for_pods() {
  take "$1"
  sed -E "s#hdfs://[^ ']*/thalweg\\b#$MANUAL_SHARED#; s#^image: .*#image: $MANUAL_IMAGE#" <<<"$example" >"$2"
}

kubectl create configmap hadoop
save_for_pods 'hadoopConfigMap' values.yaml
cat >>values.yaml <<YAML
  kubernetes.taskmanager.cpu.amount: 0.01
  kubernetes.taskmanager.cpu.limit-factor: 0
jobManager: {replicas: 1, resources: {requests: {cpu: 10m}}}
YAML
run 'thalweg sql'
table 1

save_for_pods 'kind: ThalwegJob' sales.yaml
run 'kubectl get thalwegjobs'
prints 'sales +Running +[0-9a-f]{32}'
run 'suspend'
eventually says 'sales +Suspended .*/savepoints/savepoint-' kubectl get tjob --output=wide
run 'kubectl delete'

helm uninstall thalweg
# The tests of the chart start this cluster, with another image.
take 'kubectl apply -f deploy'
eval "$example --dry-run=server"

# needs: kubernetes

IMAGE=$MANUAL_IMAGE

save 'SELECT word' first.sql
run 'thalweg run -t kubernetes-application'
table hello kubernetes

run 'thalweg kubernetes start'
run 'thalweg run -t kubernetes-session'
table hello kubernetes
run 'thalweg kubernetes status'
prints 'thalweg-3 +jobmanager' 'thalweg-worker-.* worker' FINISHED
run 'thalweg kubernetes stop'

take 'kind: Pod'
# The path is one in the pod.
printf '%s\n' "${example//$ROOT/}" >pod.yaml
run 'pod-template-file'
table hello kubernetes

#!/usr/bin/env bash
# Gives each claim of the default storage class a new folder in DATA_DIR/volumes. Only node.sh runs it.
# The volumes are `local` rather than `hostPath`, so a pod that is not root needs `fsGroup`, as with a real disk.
#
# usage: volumes.sh DATA_DIR
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
data=$1
. "$here/settings.sh"
read_endpoints

create /apis/storage.k8s.io/v1/storageclasses <<YAML
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
provisioner: thalweg.test/folders
YAML

provide() {
  local namespace=$1 name=$2 uid=$3 size=$4 mode=$5
  mkdir -p "$data/volumes/$uid"
  create /api/v1/persistentvolumes <<YAML
apiVersion: v1
kind: PersistentVolume
metadata: {name: pvc-$uid}
spec:
  storageClassName: standard
  capacity: {storage: "$size"}
  accessModes: [$mode]
  claimRef: {namespace: "$namespace", name: "$name", uid: "$uid"}
  local: {path: "$data/volumes/$uid"}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]
YAML
}

unbound='.object | select(.status.phase == "Pending" and .spec.storageClassName == "standard") |
  [.metadata | .namespace, .name, .uid] + [.spec | .resources.requests.storage, .accessModes[0]] | @tsv'
# After an error the script ends and node.sh runs it again. A new watch begins with all claims.
while read -r -a claim; do
  provide "${claim[@]}"
done < <(api '/api/v1/persistentvolumeclaims?watch=1' --no-buffer --max-time 0 | jq --unbuffered -r "$unbound")

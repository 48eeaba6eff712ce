apiVersion: v2
name: thalweg
description: A Thalweg session cluster, whose JobManagers start worker pods on demand and run ThalwegJob resources
type: application
version: 0.1.0
appVersion: 0.1.0
# The label with a pod's ordinal came with 1.28.
kubeVersion: ">=1.28.0-0"

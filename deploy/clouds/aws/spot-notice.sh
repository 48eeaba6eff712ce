#!/usr/bin/env bash
# Waits for EC2's notice that this spot instance will end, and then stops the worker, which drains.
# usage: spot-notice.sh METADATA_URL
set -euo pipefail
metadata=${1:?usage: spot-notice.sh METADATA_URL}

ask() {
  curl --silent --fail --noproxy '*' --max-time 2 "$@"
}

# The path does not exist until there is a notice.
until token=$(ask -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' "$metadata/latest/api/token") &&
  ask -H "X-aws-ec2-metadata-token: $token" "$metadata/latest/meta-data/spot/instance-action"; do
  sleep 2
done
systemctl stop thalweg-worker

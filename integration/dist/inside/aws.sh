# shellcheck shell=bash
# EC2's start scripts make a cluster, and a spot notice drains the worker. The AWS CLI and the metadata service
# are stand-ins.
install /dev/stdin /usr/local/bin/aws <<'END'
#!/bin/sh
case $* in
  "s3 cp --only-show-errors bucket/it's a package "*) cp /check/thalweg.deb "$5" ;;
  "secretsmanager get-secret-value --secret-id the-secret "*) echo 0123456789abcdef0123 ;;
  *) exit 1 ;;
esac
END
install /dev/stdin /usr/local/bin/metadata <<'END'
#!/bin/bash
request=$(sed '/^\r$/q')
case $request in
  'PUT /latest/api/token '*) reply='200 OK\r\n\r\nsession' ;;
  'GET /latest/meta-data/spot/instance-action '*'token: session'*)
    if [ -e /check/notice ]; then reply='200 OK\r\n\r\n{"action": "terminate"}'; else reply='404 None\r\n\r\n'; fi
    echo asked >>/check/polls
    ;;
  *) reply='401 No\r\n\r\n' ;;
esac
printf 'HTTP/1.0 %b' "$reply"
END
systemd-run systemd-socket-activate --listen 127.0.0.1:8099 --accept --inetd /usr/local/bin/metadata

start_instances
eventually says '^([2-9]|[0-9]{2,})$' grep -c asked polls
systemctl is-active thalweg-worker
touch notice
eventually says 'it was drained' journalctl --unit thalweg-worker
eventually says '^inactive' systemctl is-active thalweg-worker

# shellcheck shell=bash
# Compute Engine's start scripts make a cluster, refuse another package, and change nothing at the next boot.
# `gcloud` is a stand-in.
install /dev/stdin /usr/local/bin/gcloud <<'END'
#!/bin/sh
case $* in
  "storage cp bucket/it's a package "*) cp /check/served.deb "$4" ;;
  'secrets versions access the-secret/versions/latest') printf 0123456789abcdef0123 ;;
  *) exit 1 ;;
esac
END
echo other >served.deb
says 'does not have the checksum' bash start-worker
fails command -v thalweg

cp thalweg.deb served.deb
start_instances
echo other >served.deb
bash start-worker

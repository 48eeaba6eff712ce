# shellcheck shell=bash
# Under systemd, the hardened services run jobs, and a stream outlives their restart and a crash.
dpkg --install thalweg.deb
fails systemctl is-active thalweg-jobmanager
systemctl enable --now thalweg-jobmanager thalweg-worker
eventually says leads thalweg quorum status
sums /var/lib/thalweg/data/sums

worker=$(systemctl show --value --property MainPID thalweg-worker)
says '^NoNewPrivs:\s+1' cat "/proc/$worker/status"
says '^Seccomp:\s+2' cat "/proc/$worker/status"
says 'Read-only' nsenter --target "$worker" --mount touch /etc/thalweg/written

start_stream
systemctl stop thalweg-worker thalweg-jobmanager
eventually says 'it was drained' journalctl --unit thalweg-worker
systemctl start thalweg-jobmanager thalweg-worker
eventually says '\(RUNNING\)' thalweg list

systemctl kill --signal KILL thalweg-jobmanager
eventually says '^1$' systemctl show --value --property NRestarts thalweg-jobmanager
eventually says '\(RUNNING\)' thalweg list

dpkg --purge thalweg
fails systemctl is-active thalweg-jobmanager thalweg-worker
fails compgen -G '/etc/systemd/system/*/thalweg-*'

#!/usr/bin/env bash
# What the start script of an instance does in any cloud. Terraform puts this before the cloud's `start.sh`, and
# sets these variables before both:
#
#   ROLE              jobmanager or worker
#   PACKAGE_URL       the Debian package, in the cloud's object store
#   PACKAGE_SHA256    its checksum
#   SECRET            the name of the cluster secret in the cloud's secret store
#   OPTIONS           `config.yaml`, in base64
set -euo pipefail

# Installs and starts the service. It needs the functions `download URL FILE` and `print_secret NAME`.
install_thalweg() {
  # Some clouds run the script at every boot. A member must then keep its build and its options.
  if systemctl is-enabled --quiet "thalweg-$ROLE" 2>/dev/null; then return; fi
  install_package
  (umask 077 && retry write_secret)
  chown thalweg:thalweg /etc/thalweg/secret
  write_configuration
  systemctl enable --now "thalweg-$ROLE"
}

install_package() {
  local package=/var/tmp/thalweg.deb
  retry download "$PACKAGE_URL" "$package"
  if [ "$(sha256sum "$package" | cut -d ' ' -f 1)" != "$PACKAGE_SHA256" ]; then
    echo "$PACKAGE_URL does not have the checksum $PACKAGE_SHA256. Check \`package_sha256\`." >&2
    return 1
  fi
  # At the first boot, automatic upgrades may hold the lock.
  DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=600 install --yes "$package"
  rm "$package"
}

write_secret() {
  print_secret "$SECRET" >/etc/thalweg/secret
}

# The instance's size and address are defaults. Terraform's options override them.
write_configuration() {
  local lines default
  lines=$(base64 --decode <<<"$OPTIONS")
  for default in \
    "taskmanager.host: $(hostname -I | cut -d ' ' -f 1)" \
    "taskmanager.numberOfTaskSlots: $(nproc)" \
    "taskmanager.memory.process.size: $(awk '/^MemTotal/ { print int($2 * 0.8 / 1024) }' /proc/meminfo)m"; do
    grep -qF "\"${default%%:*}\":" <<<"$lines" || lines+=$'\n'$default
  done
  # Options may hold passwords.
  install -m 640 -g thalweg /dev/stdin /etc/thalweg/config.yaml <<<"$lines"
}

# A new instance's permissions take a while to apply.
retry() {
  for _ in $(seq 30); do
    if "$@"; then return; fi
    sleep 5
  done
  "$@"
}

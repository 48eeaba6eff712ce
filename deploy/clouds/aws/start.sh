#!/usr/bin/env bash
# The end of an EC2 instance's user data; see ../install.sh. It needs these variables too:
#
#   AWS_DEFAULT_REGION    where the secret is
#   METADATA_URL          the instance metadata service
#   SPOT_NOTICE           `spot-notice.sh`, in base64

download() {
  aws s3 cp --only-show-errors "$1" "$2"
}

print_secret() {
  aws secretsmanager get-secret-value --secret-id "$1" --query SecretString --output text
}

# EC2 shuts a spot instance down only when its two minutes of notice are over.
drain_on_notice() {
  base64 --decode <<<"$SPOT_NOTICE" | install -m 755 /dev/stdin /usr/local/sbin/thalweg-spot-notice
  cat >/etc/systemd/system/thalweg-spot-notice.service <<UNIT
[Unit]
Description=Drains the Thalweg worker when EC2 wants this instance back

[Service]
ExecStart=/usr/local/sbin/thalweg-spot-notice $METADATA_URL
Restart=on-failure

[Install]
WantedBy=multi-user.target
UNIT
  systemctl enable --now thalweg-spot-notice
}

install_thalweg
[ "$ROLE" != worker ] || drain_on_notice

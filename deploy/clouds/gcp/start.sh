#!/usr/bin/env bash
# The end of a Compute Engine instance's startup script; see ../install.sh.
#
# A preempted instance is shut down at the start of its notice, so systemd drains the worker without help.

download() {
  gcloud storage cp "$1" "$2"
}

# The secret's name is `projects/PROJECT/secrets/NAME`.
print_secret() {
  gcloud secrets versions access "$1/versions/latest"
}

install_thalweg

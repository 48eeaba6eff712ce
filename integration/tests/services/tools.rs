//! Tests that observe Thalweg through `curl`, `openssl` and `strace`.

mod mesos_ciphers;
mod power_cut;
mod key_stores;
mod tls;

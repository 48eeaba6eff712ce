//! Tests that observe Thalweg through `curl`, `openssl` and `strace`.

mod power_cut;
mod tls;

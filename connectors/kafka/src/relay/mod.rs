//! Connects to brokers in the ways that the client library lacks: with Kerberos, with the SASL requests of brokers
//! before 2.2, and with TLS that does not check the host name.
//!
//! The library can use a SOCKS5 proxy. So it connects to a relay in this process, which authenticates to the
//! broker and then passes bytes in both directions. See `docs/internals/decisions/0006-kafka-client.md`.

mod failure;
mod frame;
mod renewal;
mod broker;
mod login;
mod client_handshake;
mod listener;

pub use broker::probe;
pub use failure::{Failure, refusal};
pub use listener::Relay;

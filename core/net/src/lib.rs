//! What the clients of other systems share: key stores, TLS, HTTP clients with their proxies, and retries.

#![forbid(unsafe_code)]

pub mod error;
pub mod key_store;
pub mod tls;
#[cfg(feature = "http")]
pub mod http;
pub mod backoff;

pub use backoff::Backoff;
pub use error::Error;
pub use key_store::KeyStore;

//! Runs the test master of `integration/services/mesos`, and Thalweg's command line against it.
//!
//! Results are checked by what the master says, never through Thalweg's own Mesos client.

mod operator;
mod cluster;
mod shell;
mod session;
mod tls_proxy;
mod zookeeper;

pub use cluster::{MASTER_VARIABLE, Mesos, free_address};
pub use session::Session;
pub use shell::Outcome;
pub use tls_proxy::TlsProxy;
pub use zookeeper::ZooKeeper;

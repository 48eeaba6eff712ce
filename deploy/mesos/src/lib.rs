//! Runs Thalweg on Apache Mesos, through the v1 HTTP API.
//!
//! [`driver()`] makes a JobManager the scheduler of a framework whose tasks are its workers. [`cluster()`] also
//! runs the JobManagers as tasks, each in a *seat*: reserved resources and a persistent volume on one agent.

pub mod protocol;
pub mod client;
mod error;
mod constraints;
mod stock;
mod settings;
mod launcher;
mod seat;
mod charter;
mod roster;
mod session;
mod artifact;
#[cfg(test)]
mod testing;
mod driver;
mod hosted;

pub use driver::driver;
pub use error::Error;
pub use hosted::cluster;

//! Lets the JobManager start its own workers, in the containers of a system such as YARN or as processes.
//!
//! The leader's `scaler` turns the demand for slots into decisions. The replicated `fleet` records them and
//! gives orders to a driver, whose contract is in `system`. `local` is the driver for child processes. A
//! [`Deployment`] is the simpler alternative: it starts a fixed number of workers once.
//!
//! A system that can also run the JobManagers implements `hosted` for the command line.
//!
//! Workers that are started externally do not need this crate: they simply register with the JobManager.

pub mod application;
pub mod system;
pub mod launch;
pub mod hosted;
pub mod fleet;
#[cfg(test)]
mod testing;
pub mod scaler;
mod binary;
mod child;
pub mod deployment;
pub mod process;
pub mod local;

pub use binary::own_binary;
pub use child::Orphans;
pub use deployment::{Container, Deployment, Error};
pub use process::{Process, ProcessConfig};

//! Lets the JobManager start its own workers, through the [`Deployment`] trait.
//!
//! Workers that are started externally do not need this crate: they simply register with the JobManager.

pub mod system;
pub mod deployment;
pub mod process;

pub use deployment::{Container, Deployment, Error};
pub use process::{Process, ProcessConfig};

//! A Mesos master and its agents for tests, written from Mesos's sources and not from Thalweg's client.
//!
//! The program `mesos-master` serves the scheduler API and runs tasks as real processes. A test starts it
//! with [`TestMaster`], injects a [`Fault`] and reads the [`Report`].
//!
//! Modules are listed in dependency order. Each may use only those listed before it.

pub mod wire;
mod names;
mod reservation;
mod resources;
mod rules;
mod flags;
mod fault;
mod report;
mod executor;
mod cluster;
mod server;
mod test_master;

pub use fault::{Chunks, Fault};
pub use report::{AgentReport, AgentState, FrameworkReport, InverseOffers, Report, TaskReport, VolumeReport};
pub use server::main;
pub use test_master::TestMaster;

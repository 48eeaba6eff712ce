//! Registers a framework with Mesos and runs workers as its tasks.

pub mod protocol;
pub mod client;

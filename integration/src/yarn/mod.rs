//! Runs a real YARN cluster, and Thalweg's command line against it.
//!
//! Results are checked through Hadoop's web interfaces and `/proc`, never through Thalweg's own YARN client.

mod container;
mod cluster;
mod application;
mod gateway;

pub use application::Application;
pub use cluster::{REALM, Yarn, items};
pub use container::Container;
pub use gateway::{Gateway, Output, application_id, stripped};

//! Runs a real Kubernetes cluster, and Thalweg's command line against it.
//!
//! Results are checked with `kubectl`, never through Thalweg's own Kubernetes client.

mod cluster;
mod namespace;

pub use cluster::{BUSYBOX, Kubernetes};
pub use namespace::{Namespace, SMALL_PODS};

pub use crate::yarn::Output;

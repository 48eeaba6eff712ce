//! Starts YARN applications, connects to their clusters and ends them. Progress goes to stderr.

mod cluster;
mod lifecycle;

pub use cluster::Cluster;
#[doc(hidden)]
pub use lifecycle::create_for_batch;
pub use lifecycle::{create, find, start, stop};
pub use thalweg_deploy::application::{FinalStatus, Outcome, Script};
pub use thalweg_yarn::{application::Application, id::ApplicationId};

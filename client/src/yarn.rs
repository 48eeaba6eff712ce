//! The client's side of YARN: starts applications, connects to their clusters and ends them. Progress goes
//! to stderr. What runs inside an application is in `thalweg-server`.

mod cluster;
mod lifecycle;

pub use cluster::Cluster;
pub use lifecycle::{create, create_for_batch, find, start, stop};

//! The processes inside YARN containers.
//!
//! They are ordinary JobManagers and workers, configured by the application's manifest and the NodeManager's
//! environment. The *anchor* is the JobManager in the ApplicationMaster's container.

mod node;
mod membership;
mod tracking;
pub mod worker;
pub mod job_manager;

pub use node::Container;

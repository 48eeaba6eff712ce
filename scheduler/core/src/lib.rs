//! What all parts of the control plane share: time, callers and their rights, views of jobs, stored graphs and
//! history, and the traits through which the binary supplies planning and committing.

#![forbid(unsafe_code)]

pub mod testing;
pub mod graph_schemas;
pub mod clock;
pub mod blocking;
pub mod disk;
pub mod environment;
pub mod digest;
pub mod memory_budget;
pub mod shared_folder;
pub mod access;
pub mod audit;
pub mod log_warnings;
pub mod log_ring;
pub mod view;
pub mod catalogs;
pub mod planner;
pub mod committer;
pub mod checkpoint_storage;
pub mod token_issuer;
pub mod history;
pub mod graph_store;

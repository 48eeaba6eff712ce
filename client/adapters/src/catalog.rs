//! The stores of lasting catalogs: a folder in embedded mode, and the quorum for a script that a JobManager
//! runs. A remote shell's store is in `thalweg-client`.

mod admission;
mod folder;
mod quorum;
mod table_as;

pub use admission::{admit, refuse_options};
pub use folder::Folders;
pub use quorum::QuorumCatalogs;
pub use table_as::store_definition;

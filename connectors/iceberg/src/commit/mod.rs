//! The JobManager's half of a write: turns the files that writers have staged into one snapshot, exactly
//! once.

mod staging;
mod marker;
mod snapshot;
mod isolation;
mod change;
mod committer;

pub use self::{
    committer::commit,
    isolation::ReadRows,
    staging::{SinkCommittable, SinkId, StagedFiles, abort},
};

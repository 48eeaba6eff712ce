//! The error for a result partition that cannot be read. It makes the job master rerun the producer.

use serde::{Deserialize, Serialize};
use thalweg_graph::{Attempt, FailureKind, exchange::ResultPartitionId};

/// A failure to read a result partition. It passes through DataFusion's operators as an external error and is
/// recovered by downcasting when the task ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("cannot read what task `{}` wrote for edge {}: {why}", partition.producer, partition.edge)]
pub struct FetchFailed {
    pub partition: ResultPartitionId,
    pub why: String,
}

impl FetchFailed {
    /// Returns the attempt whose output is unavailable.
    pub fn producer(&self) -> Attempt {
        self.partition.producer
    }

    /// Returns the failure kind to report to the leader.
    pub fn kind(&self) -> FailureKind {
        FailureKind::FetchFailed { edge: self.partition.edge, producer: self.partition.producer }
    }
}

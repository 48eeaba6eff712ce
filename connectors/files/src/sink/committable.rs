//! The committable of the `filesystem` sink, which each writer sends to the JobManager as JSON.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thalweg_connector_core::{committable, error::Result, writer::CommitOutcome};
use thalweg_graph::table::Committable;

/// A finished file that is waiting to be committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagedFile {
    /// The file's path in the staging directory.
    pub staged: String,
    /// The partition directory relative to the table. Empty for an unpartitioned table.
    pub partition: String,
    pub rows: u64,
    pub bytes: u64,
}

/// A writer's partition commit progress, reported with each checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Progress {
    /// The partitions that this writer considers complete.
    pub announced: Vec<String>,
    /// The partitions for which this writer still holds rows as uncommitted parts.
    pub kept: BTreeSet<String>,
    /// The writer's watermark, or `None` if it has not received one.
    pub reached_ms: Option<i64>,
    /// Whether the writer's input is idle. The committer ignores an idle writer's watermark.
    pub idle: bool,
    /// The partitions of an idle writer that its own watermark has not passed. Another writer's may have.
    #[serde(default)]
    pub waiting: Vec<String>,
}

/// The files that one writer hands over for a commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagedFiles {
    /// The sink's staging directory. See `super::staging` for the layout.
    pub staging: String,
    pub files: Vec<StagedFile>,
    /// Set only in streaming jobs that write success files.
    #[serde(default)]
    pub progress: Option<Progress>,
}

impl StagedFiles {
    /// Serializes the committable for the job master.
    pub fn encode(&self) -> Result<Committable> {
        committable::encode(self)
    }

    /// Deserializes a committable that a writer sent.
    pub fn decode(committable: &Committable) -> Result<Self> {
        committable::decode(committable)
    }

    /// Counts what a commit of these committables adds to the table.
    pub fn outcome(staged: &[Self]) -> CommitOutcome {
        let mut outcome = CommitOutcome::default();
        for file in staged.iter().flat_map(|staged| &staged.files) {
            outcome.files += 1;
            outcome.rows += file.rows;
            outcome.bytes += file.bytes;
        }
        outcome
    }
}

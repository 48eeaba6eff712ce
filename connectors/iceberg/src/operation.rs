//! What a sink does to its table.

use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::SinkDescriptor;
use thalweg_plan::row_changes;

use crate::{
    compaction::Compaction,
    expiry::Expiry,
    pin::{HiddenOption, PinnedSnapshot},
};

/// The kinds of job that end with a commit.
#[derive(Debug, Clone, PartialEq)]
pub enum Operation {
    /// Appends or upserts.
    Insert,
    Overwrite,
    /// `DELETE`, `UPDATE` or `MERGE`, with the snapshot that it has read.
    RowChanges(PinnedSnapshot),
    Compaction(Compaction),
    Expiry(Expiry),
}

impl Operation {
    /// Reads the operation from the options that planning has set.
    pub fn of(sink: &SinkDescriptor) -> Result<Self> {
        if row_changes::is_marked(sink) {
            let unpinned =
                || Error::Internal(format!("the changes to `{}` have no snapshot", sink.table.path));
            return PinnedSnapshot::of(&sink.table)?.map(Self::RowChanges).ok_or_else(unpinned);
        }
        Ok(match (Compaction::of(&sink.table)?, Expiry::of(&sink.table)?) {
            (Some(compaction), _) => Self::Compaction(compaction),
            (_, Some(expiry)) => Self::Expiry(expiry),
            _ if sink.overwrite => Self::Overwrite,
            _ => Self::Insert,
        })
    }
}

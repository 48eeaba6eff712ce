//! The committable of a mutation's writer, which it sends to the JobManager as JSON.

use serde::{Deserialize, Serialize};
use thalweg_graph::JobId;

/// A staging table. Its column `c0` has the row ids, and `c1` and so on have the new values.
#[derive(Debug, Serialize, Deserialize)]
pub struct Staged {
    pub table: String,
    /// The names of the columns that the new values are for.
    pub assigned: Vec<String>,
    pub rows: u64,
}

impl Staged {
    /// Returns how the names of a job's staging tables begin.
    pub fn prefix(job: JobId) -> String {
        format!("thalweg_{job}_")
    }
}

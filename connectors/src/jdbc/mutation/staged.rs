//! The committable of a mutation's writer, which it sends to the JobManager as JSON.

use serde::{Deserialize, Serialize};
use thalweg_graph::{JobId, table::Committable};

use crate::error::{Error, Result};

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

    /// Serializes the committable for the job master.
    pub fn encode(&self) -> Result<Committable> {
        let bytes = serde_json::to_vec(self).map_err(|error| Error::Internal(error.to_string()))?;
        Ok(Committable(bytes.into()))
    }

    /// Deserializes a committable that a writer sent.
    pub fn decode(committable: &Committable) -> Result<Self> {
        serde_json::from_slice(&committable.0)
            .map_err(|error| Error::Internal(format!("a committable cannot be decoded: {error}")))
    }
}

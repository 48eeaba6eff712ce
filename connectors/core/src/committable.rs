//! The encoding of every connector's committables. It is JSON, and checkpoints store it.

use serde::{Serialize, de::DeserializeOwned};
use thalweg_graph::table::Committable;

use crate::error::{Error, Result};

/// Serializes what a writer hands over to the JobManager.
pub fn encode(prepared: &impl Serialize) -> Result<Committable> {
    let bytes = serde_json::to_vec(prepared).map_err(|error| Error::Internal(error.to_string()))?;
    Ok(Committable(bytes.into()))
}

/// Deserializes what a writer handed over.
pub fn decode<T: DeserializeOwned>(committable: &Committable) -> Result<T> {
    serde_json::from_slice(&committable.0)
        .map_err(|error| Error::Internal(format!("a committable cannot be decoded: {error}")))
}

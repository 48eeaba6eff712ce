//! Fetches ranges of an ORC file, and tells a failed read from a corrupt file.

use std::{ops::Range, sync::Arc};

use arrow::error::ArrowError;
use bytes::Bytes;
use object_store::{ObjectStore, ObjectStoreExt as _, path::Path};
use thalweg_connector_core::error::{Cause, Error};

use crate::{
    schema,
    text::{TextRange, vanished},
    version::FileChanged,
};

pub const TRUNCATED: &str = "it is shorter than its footer says";

/// An ORC file in an object store.
#[derive(Clone)]
pub struct OrcFile {
    pub store: Arc<dyn ObjectStore>,
    pub location: Path,
    /// The file's URL, for error messages.
    pub url: String,
    /// Where the file starts in the object, which may hold several.
    pub offset: u64,
    pub file_bytes: u64,
}

impl From<TextRange> for OrcFile {
    fn from(TextRange { store, location, url, file_bytes, .. }: TextRange) -> Self {
        Self { store, location, url, offset: 0, file_bytes }
    }
}

impl OrcFile {
    pub(super) async fn fetch(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, Cause> {
        // The store's refusal would pass for a failed read.
        if ranges.iter().any(|range| range.is_empty() || range.end > self.file_bytes) {
            return Err(TRUNCATED.into());
        }
        let ranges: Vec<_> =
            ranges.iter().map(|range| self.offset + range.start..self.offset + range.end).collect();
        let parts = match &ranges[..] {
            [] => Ok(Vec::new()),
            [only] => self.store.get_range(&self.location, only.clone()).await.map(|bytes| vec![bytes]),
            _ => self.store.get_ranges(&self.location, &ranges).await,
        };
        Ok(parts.map_err(|error| vanished(Error::from_store("read", &self.url, error)))?)
    }
}

/// Reports a failed read or a value that does not fit its column as such, and all else as a corrupt file.
pub fn explain(url: &str, source: Cause) -> Error {
    if let Some(error) = source.downcast_ref::<ArrowError>() {
        return schema::unfit(url, error);
    }
    let Some(own) = source.downcast_ref::<Error>() else { return Error::damaged(url, "ORC", source) };
    match (FileChanged::behind(own), own) {
        (Some(changed), _) => changed.into_error(),
        (None, Error::Vanished { path }) => Error::Vanished { path: path.clone() },
        (None, _) => Error::Io { action: "read", path: url.to_owned(), source: own.chain().into() },
    }
}

//! Reads a small local file whole.
//!
//! The object store opens the file and changes threads for every range and for every check of its version,
//! which costs more than to decode a small file.

use std::{fs::File, ops::Range, os::unix::fs::FileExt as _};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use object_store::{GetOptions, GetResult, GetResultPayload, ObjectMeta, local::LocalFileSystem, path::Path};

/// To copy this much takes about as long as one more request.
pub const BYTES_MAX: u64 = 128 << 10;

/// The content of a file.
#[derive(Debug)]
pub struct SmallFile {
    /// Taken after the read, so that it shows a write during the read.
    pub meta: ObjectMeta,
    content: Bytes,
}

impl SmallFile {
    /// Returns `None` if the file's size is not `size`, or on an error, which is left for the store to report.
    pub async fn read(location: Path, size: u64) -> Option<Self> {
        let path = LocalFileSystem::new().path_to_filesystem(&location).ok()?;
        let mut content = vec![0; size as usize];
        let read = move || {
            let file = File::open(path).ok()?;
            file.read_exact_at(&mut content, 0).ok()?;
            let status = file.metadata().ok().filter(|status| status.len() == size)?;
            let last_modified = status.modified().ok()?.into();
            let meta = ObjectMeta { location, last_modified, size, e_tag: None, version: None };
            Some(Self { meta, content: content.into() })
        };
        tokio::runtime::Handle::try_current().ok()?.spawn_blocking(read).await.ok()?
    }

    /// Answers a request, if it is valid.
    pub fn get(&self, options: &GetOptions) -> Option<GetResult> {
        options.check_preconditions(&self.meta).ok()?;
        let range = match &options.range {
            Some(range) => range.as_range(self.meta.size).ok()?,
            None => 0..self.meta.size,
        };
        let payload = GetResultPayload::Stream(stream::iter([Ok(self.slice(&range)?)]).boxed());
        Some(GetResult { payload, meta: self.meta.clone(), range, attributes: Default::default() })
    }

    /// Returns a range, if it is within the file.
    pub fn slice(&self, range: &Range<u64>) -> Option<Bytes> {
        self.content.get(range.start as usize..range.end as usize).map(|part| self.content.slice_ref(part))
    }
}

//! Reads and writes a table's files by their URLs. Each URL passes the allowlist of paths.

use std::{
    io::{Read, Write},
    sync::Arc,
};

use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use thalweg_connector_core::{
    Environment,
    error::{Cause, Error, Result},
    storage::{FileStatus, Location, concurrently, registry::FileSystems},
};

use crate::{options::TableName, spec::metadata::Metadata};

const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const METADATA_BYTES_MAX: u64 = 2 << 30;
/// The most files that an object store deletes with one request.
const DELETE_BATCH: usize = 1000;

/// The file systems of a process.
#[derive(Debug, Clone)]
pub struct Storage(Arc<FileSystems>);

impl Storage {
    /// Shares the file systems of `env`.
    pub fn of(env: &Environment) -> Self {
        Self(Arc::clone(&env.file_systems))
    }

    /// Resolves a URL, and checks it against the allowlist.
    pub fn locate(&self, url: &str) -> Result<Location> {
        self.0.locate(url)
    }

    /// Reads a whole file into memory.
    pub async fn read(&self, url: &str) -> Result<Bytes> {
        let Location { file_system, path } = self.locate(url)?;
        file_system.read(&path).await
    }

    /// Like [`read`](Self::read), but returns `None` if there is no such file.
    pub async fn read_if_present(&self, url: &str) -> Result<Option<Bytes>> {
        match self.read(url).await {
            Err(Error::NotFound { .. }) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Creates or replaces a file, durably.
    pub async fn write(&self, url: &str, content: Vec<u8>) -> Result<()> {
        let Location { file_system, path } = self.locate(url)?;
        file_system.write_all(vec![(path, vec![content.into()])]).await
    }

    /// Returns whether there is a file or a directory.
    pub async fn exists(&self, url: &str) -> Result<bool> {
        let Location { file_system, path } = self.locate(url)?;
        Ok(file_system.status(&path).await?.is_some())
    }

    /// Lists a directory. One that does not exist is empty.
    pub async fn list(&self, url: &str) -> Result<Vec<FileStatus>> {
        let Location { file_system, path } = self.locate(url)?;
        match file_system.list(&path).await {
            Err(Error::NotFound { .. }) => Ok(Vec::new()),
            listed => listed,
        }
    }

    /// Deletes files. Succeeds for those that do not exist.
    pub async fn delete(&self, urls: &[String]) -> Result<()> {
        let mut locations = urls.iter().map(|url| self.locate(url)).collect::<Result<Vec<_>>>()?;
        locations.sort_by(|left, right| left.file_system.root().cmp(right.file_system.root()));
        let mut batches = Vec::new();
        for same in locations.chunk_by(|left, right| left.file_system.root() == right.file_system.root()) {
            for batch in same.chunks(DELETE_BATCH) {
                let paths: Vec<_> = batch.iter().map(|location| location.path.clone()).collect();
                let file_system = Arc::clone(&batch[0].file_system);
                batches.push(async move { file_system.delete_files(&paths).await });
            }
        }
        concurrently(batches).await.map(drop)
    }

    /// Deletes files that nothing refers to, and only logs a failure.
    pub async fn discard(&self, urls: &[String]) {
        if let Err(error) = self.delete(urls).await {
            tracing::warn!(error = error.chain(), "unused files of an Iceberg table are left behind");
        }
    }

    /// Reads a metadata file, which may be compressed.
    pub async fn read_metadata(&self, name: &TableName, url: &str) -> Result<Metadata> {
        let content = self.read(url).await?;
        let parse = || -> Result<Metadata, Cause> {
            if !content.starts_with(GZIP_MAGIC) {
                return Ok(serde_json::from_slice(&content)?);
            }
            let mut plain = Vec::new();
            GzDecoder::new(&content[..]).take(METADATA_BYTES_MAX).read_to_end(&mut plain)?;
            Ok(serde_json::from_slice(&plain)?)
        };
        checked(name, url, parse().map_err(corrupt(url, "Iceberg metadata"))?)
    }
}

/// Makes metadata from `url` ready for use, or refuses it.
pub fn checked(name: &TableName, url: &str, metadata: Metadata) -> Result<Metadata> {
    metadata.check_readable(&name.to_string())?;
    metadata.normalized().map_err(corrupt(url, "Iceberg metadata"))
}

/// Returns the end of a metadata file's name, and its content.
pub fn encode_metadata(metadata: &Metadata) -> (&'static str, Vec<u8>) {
    let json = serde_json::to_vec(metadata).expect("all keys are strings");
    if metadata.property::<String>("write.metadata.compression-codec").as_deref() != Some("gzip") {
        return (".metadata.json", json);
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let compressed = encoder.write_all(&json).and_then(|()| encoder.finish());
    (".gz.metadata.json", compressed.expect("writing to memory cannot fail"))
}

/// Returns a function that makes the error for a file that cannot be decoded.
pub fn corrupt(url: &str, format: &'static str) -> impl FnOnce(Cause) -> Error {
    move |source| Error::Corrupt { path: url.to_owned(), format, source }
}

/// Returns the milliseconds since the Unix epoch.
pub fn now_ms() -> i64 {
    chrono::Utc::now().timestamp_millis()
}

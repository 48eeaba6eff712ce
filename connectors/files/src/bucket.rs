//! The checkpointed state of a watched directory: which files have been read.
//!
//! Each file is hashed by its path into one of a fixed number of buckets. Like key groups, buckets let the
//! state be restored at any parallelism. A bucket stores only the hashes of files that still exist, so the
//! size of the directory bounds the size of the state.

use std::{
    collections::{BTreeSet, HashSet},
    sync::OnceLock,
};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    source::{SplitPosition, Subtask},
};
use xxhash_rust::xxh3::xxh3_64;

use crate::digest::Digest;

/// The number of buckets, which is also the maximum number of subtasks that get files to read.
pub const BUCKETS: u8 = 128;
/// The format version of an encoded bucket.
const VERSION: u8 = 1;

/// The XXH3 hash of a file's path. Checkpoints store it, so the hash function must never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileId(u64);

impl FileId {
    /// Hashes a path, given without scheme and authority.
    pub fn of(path: &str) -> Self {
        Self(xxh3_64(path.as_bytes()))
    }

    /// Returns the index of the file's bucket.
    pub fn bucket(self) -> u8 {
        (self.0 % u64::from(BUCKETS)) as u8
    }
}

/// Returns whether a bucket is assigned to the subtask.
pub fn is_own(bucket: u8, subtask: Subtask) -> bool {
    u32::from(bucket) % subtask.parallelism.max(1) == subtask.index
}

/// A partly read file, and how many of its rows were emitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartlyReadFile {
    pub path: String,
    /// The file size. With `modified_ms`, it shows on restore whether the file has changed.
    pub bytes: u64,
    /// `None` in checkpoints of earlier releases, like `digest`.
    #[serde(default)]
    pub modified_ms: Option<i64>,
    /// The number of rows emitted so far.
    pub rows: u64,
    #[serde(default)]
    pub(super) digest: Option<Digest>,
    /// Whether a listing lacked the file. It is remembered, because it may come back corrected.
    #[serde(default)]
    pub was_removed: bool,
}

/// The read progress of the files in one bucket.
#[derive(Debug, Default)]
pub struct Bucket {
    done: BTreeSet<FileId>,
    /// Usually at most one file, unless some were removed.
    partly_read: Vec<PartlyReadFile>,
    /// Caches the encoding until the bucket changes, since it can be large and every checkpoint needs it.
    encoded: OnceLock<Bytes>,
}

impl Bucket {
    /// Returns whether all rows of the file were emitted.
    pub fn is_done(&self, file: FileId) -> bool {
        self.done.contains(&file)
    }

    /// Returns a partly read file that was not removed, if there is one.
    pub fn partly_read(&self) -> Option<&PartlyReadFile> {
        self.partly_read.iter().find(|file| !file.was_removed)
    }

    /// Returns how far a file was read, if it was begun and not finished.
    pub fn progress_of(&self, path: &str) -> Option<&PartlyReadFile> {
        self.partly_read.iter().find(|file| file.path == path)
    }

    /// Records how many rows of the current file have been emitted.
    pub fn given(&mut self, file: PartlyReadFile) {
        self.forget(FileId::of(&file.path));
        self.partly_read.push(file);
    }

    /// Forgets how far a partly read file was read.
    pub fn forget(&mut self, id: FileId) {
        self.encoded.take();
        self.partly_read.retain(|file| FileId::of(&file.path) != id);
    }

    /// Marks a file as completely read.
    pub fn finish(&mut self, file: FileId) {
        self.forget(file);
        self.done.insert(file);
    }

    /// Forgets the finished files that are missing from the latest listing.
    pub fn retain(&mut self, listed: &HashSet<FileId>) {
        let known = self.done.len();
        self.done.retain(|file| listed.contains(file));
        if self.done.len() < known {
            self.encoded.take();
        }
    }

    /// Returns the bucket's state for a checkpoint, or `None` if the bucket is empty.
    pub fn position(&self, table: &str, number: u8) -> Result<Option<SplitPosition>> {
        if self.done.is_empty() && self.partly_read.is_empty() {
            return Ok(None);
        }
        let position = match self.encoded.get() {
            Some(encoded) => encoded.clone(),
            None => {
                let encoded = self.encode(number)?;
                self.encoded.get_or_init(|| encoded).clone()
            }
        };
        Ok(Some(SplitPosition { split: format!("{table}-{number}"), position }))
    }

    /// Layout: version (`u8`), bucket index (`u8`), file count (`u32`), one `u64` per finished file, then each
    /// partly read file as JSON. Integers are little-endian.
    fn encode(&self, number: u8) -> Result<Bytes> {
        let mut bytes = BytesMut::with_capacity(6 + 8 * self.done.len());
        bytes.put_u8(VERSION);
        bytes.put_u8(number);
        bytes.put_u32_le(self.done.len() as u32);
        self.done.iter().for_each(|file| bytes.put_u64_le(file.0));
        for partly_read in &self.partly_read {
            let text = serde_json::to_vec(partly_read).map_err(|error| Error::Internal(error.to_string()))?;
            bytes.put_slice(&text);
        }
        Ok(bytes.freeze())
    }

    /// Restores a bucket from a checkpoint, and returns it with its index.
    pub fn decode(position: &SplitPosition) -> Result<(u8, Self)> {
        let unreadable = |reason: String| {
            Error::Internal(format!("the position of split `{}` cannot be read: {reason}", position.split))
        };
        let mut bytes = position.position.clone();
        if bytes.len() < 6 || bytes.get_u8() != VERSION {
            return Err(unreadable("its format version is unknown".to_owned()));
        }
        let number = bytes.get_u8();
        let count = bytes.get_u32_le() as usize;
        if number >= BUCKETS || bytes.len() / 8 < count {
            return Err(unreadable("it is truncated".to_owned()));
        }
        let done = (0..count).map(|_| FileId(bytes.get_u64_le())).collect();
        let partly_read = serde_json::Deserializer::from_slice(&bytes).into_iter().collect::<Result<_, _>>();
        let partly_read = partly_read.map_err(|error| unreadable(error.to_string()))?;
        Ok((number, Self { done, partly_read, encoded: OnceLock::new() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_restores_finished_and_partly_read_files() {
        let mut bucket = Bucket::default();
        assert_eq!(bucket.position("t", 7).unwrap(), None);
        let (a, b) = (FileId::of("/t/a"), FileId::of("/t/b"));
        bucket.finish(a);
        let partly_read = PartlyReadFile {
            path: "/t/b".to_owned(),
            bytes: 10,
            modified_ms: Some(5),
            rows: 3,
            digest: None,
            was_removed: false,
        };
        bucket.given(partly_read.clone());
        let position = bucket.position("t", 7).unwrap().unwrap();
        assert_eq!(position.split, "t-7");
        let (number, restored) = Bucket::decode(&position).unwrap();
        assert_eq!((number, restored.is_done(a), restored.is_done(b)), (7, true, false));
        assert_eq!(restored.partly_read(), Some(&partly_read));
        bucket.finish(b);
        bucket.retain(&HashSet::from([b]));
        let (_, restored) = Bucket::decode(&bucket.position("t", 7).unwrap().unwrap()).unwrap();
        assert_eq!((restored.is_done(a), restored.is_done(b), restored.partly_read()), (false, true, None));
    }

    #[test]
    fn a_partly_read_file_of_an_earlier_release_is_restored() {
        let position = Bytes::from_static(b"\x01\x07\0\0\0\0{\"path\":\"/t/b\",\"bytes\":10,\"rows\":3}");
        let (_, bucket) = Bucket::decode(&SplitPosition { split: "t-7".to_owned(), position }).unwrap();
        assert_eq!(bucket.partly_read().map(|file| (file.rows, file.digest)), Some((3, None)));
    }

    #[test]
    fn a_corrupt_position_is_an_error() {
        for bytes in
            [&b""[..], b"\x01\x07\x01\0\0\0", b"\x02\x07\0\0\0\0", b"\x01\xff\0\0\0\0", b"\x01\x07\0\0\0\0{"]
        {
            let position = SplitPosition { split: "t-7".to_owned(), position: Bytes::from_static(bytes) };
            assert!(Bucket::decode(&position).is_err(), "{bytes:?}");
        }
    }

    /// Checkpoints store these hashes. The expected value comes from the reference implementation of XXH3.
    #[test]
    fn files_keep_their_bucket() {
        assert_eq!(FileId::of(""), FileId(0x2d06_8005_38d3_94c2));
        assert_eq!(FileId::of("").bucket(), 0x42);
    }

    #[test]
    fn each_bucket_is_read_by_one_subtask() {
        for parallelism in [1, 2, 3, 7, 128] {
            for bucket in 0..BUCKETS {
                let owners = (0..parallelism)
                    .filter(|subtask| is_own(bucket, Subtask { index: *subtask, parallelism }));
                assert_eq!(owners.count(), 1);
            }
        }
    }
}

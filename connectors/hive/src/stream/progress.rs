//! What a stream has read of one partition. Checkpoints store it as JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thalweg_connector_core::error::{Error, Result};
use thalweg_files::file_list::DataFile;
use xxhash_rust::xxh3::xxh3_64;

use super::digest::RowDigest;

/// The hash of a [`FileVersion`]. The URL would not do, because an overwrite by Hive uses the same names again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct FileId(u64);

impl FileId {
    fn of(file: &FileVersion) -> Self {
        Self(xxh3_64(format!("{} {} {}", file.url, file.bytes, file.modified_ms).as_bytes()))
    }
}

/// A file's URL, with the size and the time that change when the file is replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileVersion {
    pub url: String,
    pub bytes: u64,
    pub modified_ms: i64,
}

impl FileVersion {
    pub fn of(file: &DataFile) -> Self {
        Self { url: file.url.clone(), bytes: file.bytes, modified_ms: file.modified_ms }
    }
}

/// The files of a partition that were read, or skipped.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PartitionProgress {
    done: BTreeSet<FileId>,
    /// The partly read file, and the position of its next row.
    current: Option<(FileVersion, u64)>,
    /// The rows that were read of each file. Earlier releases have not stored them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    digests: BTreeMap<FileId, RowDigest>,
    /// The hash of each file's first row, by which the file is recognised within another.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    first_rows: BTreeMap<FileId, u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    digest_version: Option<u64>,
}

impl PartitionProgress {
    /// Takes a listing of the partition. Returns the index and the next position of each unread file, starting with
    /// the partly read one.
    pub fn unread(&self, listed: &[FileVersion]) -> Result<Vec<(usize, u64)>> {
        let ids = Vec::from_iter(listed.iter().map(FileId::of));
        let mut unread = Vec::new();
        if let Some((current, position)) = &self.current {
            let index = listed.iter().position(|file| file == current).ok_or_else(|| {
                Error::Invalid(format!(
                    "`{}` was replaced or deleted while the stream was reading it; put the file back, or start the \
                     job without its state from a later `streaming-source.consume-start-offset`",
                    current.url
                ))
            })?;
            unread.push((index, *position));
        }
        let current = unread.first().map(|(index, _)| *index);
        let new = (0..ids.len()).filter(|index| !self.done.contains(&ids[*index]) && current != Some(*index));
        unread.extend(new.map(|index| (index, 0)));
        Ok(unread)
    }

    /// Records a batch of a file. A file whose earlier rows have no digest gets none.
    pub fn advance(&mut self, file: &FileVersion, next_position: u64, batch: RowDigest) {
        let id = FileId::of(file);
        let digest = self.digests.remove(&id).unwrap_or_default().plus(batch);
        self.digests.extend((digest.rows == next_position).then_some((id, digest)));
        self.current = Some((file.clone(), next_position));
    }

    pub fn note_first_row(&mut self, file: &FileVersion, hash: Option<u64>) {
        if let Some(hash) = hash {
            self.first_rows.entry(FileId::of(file)).or_insert(hash);
        }
    }

    /// Returns the hash of the first row and the digest of each file with rows that was read, except the `listed`.
    pub fn read_except(&self, listed: &[FileVersion]) -> Vec<(u64, RowDigest)> {
        let listed = BTreeSet::from_iter(listed.iter().map(FileId::of));
        let others = self.digests.iter().filter(|(id, _)| !listed.contains(*id));
        others.filter_map(|(id, digest)| Some((*self.first_rows.get(id)?, *digest))).collect()
    }

    /// Forgets the partly read file if it is gone.
    pub fn forget_current(&mut self, listed: &[FileVersion]) {
        self.current.take_if(|(file, _)| !listed.contains(file));
    }

    pub fn finish(&mut self, file: &FileVersion) {
        self.done.insert(FileId::of(file));
        if self.current.take().is_none() {
            self.digests.insert(FileId::of(file), RowDigest::default());
        }
    }

    /// Forgets the digests unless they are of this [version](super::digest::version).
    pub fn with_digest_version(mut self, version: u64) -> Self {
        if self.digest_version.replace(version) != Some(version) {
            self.digests.clear();
            self.first_rows.clear();
        }
        self
    }

    /// Returns whether any of the file was read.
    pub fn knows(&self, file: &FileVersion) -> bool {
        self.done.contains(&FileId::of(file))
            || self.current.as_ref().is_some_and(|(current, _)| current == file)
    }

    /// Returns whether a file that was read is gone. An empty partition does not count, because Hive deletes the
    /// old files before it moves the new ones in.
    pub fn is_rewritten(&self, listed: &[FileVersion]) -> bool {
        !listed.is_empty() && !self.replaced(listed).is_empty()
    }

    fn replaced(&self, listed: &[FileVersion]) -> Vec<FileId> {
        let existing = BTreeSet::from_iter(listed.iter().map(FileId::of));
        let current = self.current.as_ref().map(|(file, _)| FileId::of(file));
        self.done.iter().copied().chain(current).filter(|id| !existing.contains(id)).collect()
    }

    /// Forgets the files that are gone. Returns the digest of the rows that were read of them, if it is known.
    pub fn forget_replaced(&mut self, listed: &[FileVersion]) -> Option<RowDigest> {
        let mut all = Some(RowDigest::default());
        for id in self.replaced(listed) {
            self.done.remove(&id);
            all = all.zip(self.digests.remove(&id)).map(|(all, digest)| all.plus(digest));
        }
        self.first_rows.retain(|id, _| self.digests.contains_key(id));
        all
    }

    /// Counts a whole file as read.
    pub fn skip(&mut self, file: &FileVersion, digest: RowDigest) {
        self.done.insert(FileId::of(file));
        self.digests.insert(FileId::of(file), digest);
    }

    /// Counts the rows of the replaced files as read in the files that now have them. Returns `false` if two files
    /// would then be partly read.
    pub fn skip_moved(&mut self, listed: &[FileVersion], moved: &[(FileVersion, RowDigest, bool)]) -> bool {
        self.forget_current(listed);
        for (file, digest, is_whole) in moved {
            match is_whole {
                true => self.skip(file, *digest),
                false if self.current.is_some() => return false,
                false => self.advance(file, digest.rows, *digest),
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(names: &[&str]) -> Vec<FileVersion> {
        names.iter().map(|name| FileVersion { url: (*name).to_owned(), bytes: 1, modified_ms: 0 }).collect()
    }

    #[test]
    fn a_stored_progress_resumes_within_its_file() {
        let stored = format!(
            r#"{{"done":[{}],"current":[{{"url":"c","bytes":1,"modified_ms":0}},7]}}"#,
            xxh3_64(b"a 1 0")
        );
        let progress: PartitionProgress = serde_json::from_str(&stored).unwrap();
        assert_eq!(progress.unread(&files(&["a", "b", "c"])).unwrap(), [(2, 7), (1, 0)]);
        let error = progress.unread(&files(&["a", "b"])).unwrap_err().to_string();
        assert!(error.contains("`c` was replaced or deleted"), "{error}");
    }

    #[test]
    fn a_replaced_file_is_noticed_once_the_partition_has_files() {
        let mut progress = PartitionProgress::default();
        progress.finish(&files(&["a"])[0]);
        assert!(!progress.is_rewritten(&files(&["a", "b"])));
        assert!(!progress.is_rewritten(&[]));
        assert!(progress.is_rewritten(&[FileVersion { modified_ms: 1, ..files(&["a"]).remove(0) }]));
    }

    #[test]
    fn digests_are_restored_only_for_the_same_columns() {
        let mut progress = PartitionProgress::default().with_digest_version(1);
        progress.finish(&files(&["a"])[0]);
        let stored = serde_json::to_string(&progress).unwrap();
        for (version, expected) in [(1, Some(RowDigest::default())), (2, None)] {
            let restored: PartitionProgress = serde_json::from_str(&stored).unwrap();
            assert_eq!(restored.with_digest_version(version).forget_replaced(&files(&["b"])), expected);
        }
    }
}

//! What a stream has read of one partition. Checkpoints store it as JSON.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thalweg_connector_core::error::{Error, Result};
use xxhash_rust::xxh3::xxh3_64;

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

/// The files of a partition that were read, or skipped.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PartitionProgress {
    done: BTreeSet<FileId>,
    /// The partly read file, and the position of its next row.
    current: Option<(FileVersion, u64)>,
}

impl PartitionProgress {
    /// Takes a listing of the partition. Returns the index and the next position of each unread file, starting with
    /// the partly read one.
    pub fn unread(&mut self, partition: &str, listed: &[FileVersion]) -> Result<Vec<(usize, u64)>> {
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
        let existing = BTreeSet::from_iter(ids.iter().copied());
        // After an overwrite or a compaction, new files have rows that were read. Hive deletes the old files first.
        if !self.done.is_subset(&existing) && !existing.is_empty() {
            if !existing.is_subset(&self.done) {
                tracing::warn!(
                    partition,
                    "a partition was rewritten after it was read; its new files are skipped"
                );
            }
            self.done = existing;
        }
        let new = (0..ids.len()).filter(|index| !self.done.contains(&ids[*index]) && current != Some(*index));
        unread.extend(new.map(|index| (index, 0)));
        Ok(unread)
    }

    pub fn advance(&mut self, file: &FileVersion, next_position: u64) {
        self.current = Some((file.clone(), next_position));
    }

    pub fn finish(&mut self, file: &FileVersion) {
        self.done.insert(FileId::of(file));
        self.current = None;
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
        let mut progress: PartitionProgress = serde_json::from_str(&stored).unwrap();
        assert_eq!(progress.unread("p", &files(&["a", "b", "c"])).unwrap(), [(2, 7), (1, 0)]);
        let error = progress.unread("p", &files(&["a", "b"])).unwrap_err().to_string();
        assert!(error.contains("`c` was replaced or deleted"), "{error}");
    }

    #[test]
    fn added_files_are_read_but_an_overwrite_is_not() {
        let mut progress = PartitionProgress::default();
        progress.finish(&files(&["a"])[0]);
        assert_eq!(progress.unread("p", &files(&["a", "b"])).unwrap(), [(1, 0)]);
        // Hive deletes the old files before it moves the new ones in.
        assert_eq!(progress.unread("p", &[]).unwrap(), []);
        assert_eq!(progress.unread("p", &files(&["c"])).unwrap(), []);
        assert_eq!(progress.unread("p", &files(&["c", "d"])).unwrap(), [(1, 0)]);
    }

    #[test]
    fn a_rewrite_that_keeps_some_names_is_not_read() {
        let replaced = FileVersion { modified_ms: 1, ..files(&["b"]).remove(0) };
        for listed in [files(&["a", "merged"]), [files(&["a", "c"]), vec![replaced]].concat()] {
            let mut progress = PartitionProgress::default();
            files(&["a", "b"]).iter().for_each(|file| progress.finish(file));
            assert_eq!(progress.unread("p", &listed).unwrap(), []);
        }
    }
}

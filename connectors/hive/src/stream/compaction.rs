//! Finds out which rows are new after files that a stream has read were replaced.
//!
//! A compaction moves rows into new files, and others may be added before the next poll. The new files are read
//! once to find the rows with the digest of the replaced files. If there are none, rows have been changed.

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
};

use futures::TryStreamExt as _;
use thalweg_connector_core::{error::Result, guarantees::LossPolicy};
use thalweg_files::file_list::{DataFile, FileReader};

use super::{
    digest::{RowDigest, row_hashes},
    progress::{FileVersion, PartitionProgress},
};
use crate::{listing::sort_by_age, padding::PaddedColumns};

/// Compares new files with replaced ones, by the columns that the stream reads.
pub struct CompactionCheck {
    pub files: FileReader,
    pub padded: PaddedColumns,
    pub policy: LossPolicy,
}

/// The files of a partition that the stream has not begun, oldest first.
#[derive(Default)]
struct AddedFiles {
    files: Vec<DataFile>,
    digests: Vec<RowDigest>,
    first_rows: Vec<Option<u64>>,
    /// The digests of the earlier files whose first rows are in these.
    contained: Vec<RowDigest>,
}

impl CompactionCheck {
    /// Returns whether new files repeat several files that were read, as before a compaction deletes those.
    pub async fn is_under_way(&self, listed: &[DataFile], progress: &PartitionProgress) -> Result<bool> {
        let read = progress.read_except(&[]);
        if read.len() < 2 {
            return Ok(false);
        }
        let added = self.added_files(listed, progress, &read).await?;
        let repeated = added.contained.iter().copied().fold(RowDigest::default(), RowDigest::plus);
        Ok(added.contained.len() > 1
            && self.moved_rows(&added.files, &added.digests, repeated).await?.is_some())
    }

    /// Marks the rows in a partition's new files as read if they come from its replaced files.
    pub async fn apply(
        &self,
        partition: &str,
        listed: &[DataFile],
        progress: &mut PartitionProgress,
    ) -> Result<()> {
        let versions = Vec::from_iter(listed.iter().map(FileVersion::of));
        if !progress.is_rewritten(&versions) {
            return Ok(());
        }
        let gone = progress.read_except(&versions);
        let added = self.added_files(listed, progress, &gone).await?;
        let replaced = progress.forget_replaced(&versions);
        for (file, hash) in added.files.iter().zip(&added.first_rows) {
            progress.note_first_row(&FileVersion::of(file), *hash);
        }
        if let Some(replaced) = replaced
            && let Some(moved) = self.moved_rows(&added.files, &added.digests, replaced).await?
            && progress.skip_moved(&versions, &moved)
        {
            return Ok(());
        }
        let place = if partition.is_empty() {
            "its directory".to_owned()
        } else {
            format!("partition `{partition}`")
        };
        if gone.len() > 1 && progress.read_except(&[]).iter().any(|(_, kept)| Some(*kept) == replaced) {
            return self.policy.found(format!(
                "a compaction of {place} has deleted its inputs after its output was read, so their rows were read \
                 twice; start the job without its state"
            ));
        }
        // Old files often leave an unpartitioned table while new ones arrive.
        let rows: u64 = added.digests.iter().map(|digest| digest.rows).sum();
        let is_mixed = added.contained.len() == gone.len() && replaced.is_some_and(|old| old.rows < rows);
        if added.files.is_empty() || (partition.is_empty() && !is_mixed) {
            self.policy.possible(format!(
                "files of {place} were deleted; rows that were not read yet are lost, and rows that were moved to \
                 other files are read twice"
            ));
            if partition.is_empty() {
                progress.forget_current(&versions);
            }
            return Ok(());
        }
        if replaced.is_none() {
            self.policy.possible(format!(
                "{place} was rewritten, and the restored state cannot tell whether it has gained rows; its new \
                 files are skipped"
            ));
        } else {
            self.policy.found(format!(
                "{place} was rewritten with other rows than the stream has read, so its new files can only be \
                 skipped; to read them, start the job without its state"
            ))?;
            progress.forget_current(&versions);
        }
        for (file, digest) in added.files.iter().zip(added.digests) {
            progress.skip(&FileVersion::of(file), digest);
        }
        Ok(())
    }

    /// Reads the new files, and looks for the first rows of the `earlier` ones.
    async fn added_files(
        &self,
        listed: &[DataFile],
        progress: &PartitionProgress,
        earlier: &[(u64, RowDigest)],
    ) -> Result<AddedFiles> {
        let mut added = AddedFiles::default();
        added.files.extend(listed.iter().filter(|file| !progress.knows(&FileVersion::of(file))).cloned());
        sort_by_age(&mut added.files);
        let mut sought: HashSet<u64> = earlier.iter().map(|(hash, _)| *hash).collect();
        for file in &added.files {
            let (digest, first_row) = self.digest(file, u64::MAX, &mut sought).await?;
            added.digests.push(digest);
            added.first_rows.push(first_row);
        }
        added
            .contained
            .extend(earlier.iter().filter(|(hash, _)| !sought.contains(hash)).map(|(_, digest)| *digest));
        Ok(added)
    }

    /// Finds the `replaced` rows in consecutive files, or else at the start of all, where a concatenation with
    /// unread files leaves them. Returns each file with its share of them, and whether that is the whole file.
    async fn moved_rows(
        &self,
        added: &[DataFile],
        digests: &[RowDigest],
        replaced: RowDigest,
    ) -> Result<Option<Vec<(FileVersion, RowDigest, bool)>>> {
        let whole = |index: usize| (FileVersion::of(&added[index]), digests[index], true);
        if let Some(files) = consecutive(digests, replaced) {
            return Ok(Some(files.map(whole).collect()));
        }
        let mut before = RowDigest::default();
        for (index, digest) in digests.iter().enumerate() {
            let missing = replaced.rows - before.rows;
            if missing < digest.rows {
                let (start, _) = self.digest(&added[index], missing, &mut HashSet::new()).await?;
                let moved = (0..index).map(whole).chain([(FileVersion::of(&added[index]), start, false)]);
                return Ok((before.plus(start) == replaced).then(|| moved.collect()));
            }
            before = before.plus(*digest);
        }
        Ok(None)
    }

    /// Returns the digest of a file's first rows and the hash of the very first. Removes the rows from `sought`.
    async fn digest(
        &self,
        file: &DataFile,
        rows_max: u64,
        sought: &mut HashSet<u64>,
    ) -> Result<(RowDigest, Option<u64>)> {
        let mut first_row = None;
        let mut batches = self.files.read(file.clone(), 0);
        let mut digest = RowDigest::default();
        while digest.rows < rows_max
            && let Some(read) = batches.try_next().await?
        {
            let rows = (rows_max - digest.rows).min(read.batch.num_rows() as u64);
            let hashes = row_hashes(&self.padded.trim_batch(read.batch.slice(0, rows as usize))?)?;
            digest = digest.plus(RowDigest::of(&hashes));
            first_row = first_row.or(hashes.first().copied());
            for hash in &hashes {
                sought.remove(hash);
            }
        }
        Ok((digest, first_row))
    }
}

/// Returns the consecutive digests that add up to `wanted`.
fn consecutive(digests: &[RowDigest], wanted: RowDigest) -> Option<Range<usize>> {
    // Each start, by the running total at which its range would end.
    let mut starts = HashMap::new();
    let mut total = RowDigest::default();
    (0..=digests.len()).find_map(|end| {
        starts.insert(total.plus(wanted), end);
        let found = starts.get(&total).map(|start| *start..end);
        total = total.plus(digests.get(end).copied().unwrap_or_default());
        found
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int32Array, RecordBatch};

    use super::*;

    fn digest(ids: &[i32]) -> RowDigest {
        let ids: ArrayRef = Arc::new(Int32Array::from(ids.to_vec()));
        RowDigest::of(&row_hashes(&RecordBatch::try_from_iter([("id", ids)]).unwrap()).unwrap())
    }

    #[test]
    fn compacted_rows_are_found_in_any_order_between_new_files() {
        let files = [digest(&[7, 8, 9]), digest(&[3, 1]), digest(&[2]), digest(&[4])];
        assert_eq!(consecutive(&files, digest(&[1, 2, 3])), Some(1..3));
        assert_eq!(consecutive(&files, digest(&[1, 2, 5])), None);
        assert_eq!(consecutive(&files, digest(&[])), Some(0..0));
    }
}

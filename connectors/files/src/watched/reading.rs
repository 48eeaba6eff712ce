//! The progress within one file of a watched directory, and how a restored reader finds its place again.
//!
//! The reader skips as many rows as it had emitted. That is right also for a file that was corrected
//! meanwhile, as long as those rows are the same, which their digest shows.

use arrow::array::RecordBatch;
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
    storage::FileStatus,
};

use crate::{
    bucket::{Bucket, FileId, FinishedFile, PartlyReadFile, version_of},
    digest::{Digest, Digester},
};

/// Follows the batches of a file from its start.
pub struct Reading {
    status: FileStatus,
    rows: u64,
    digest: Digest,
    /// The restored progress, until as many rows have been read again.
    earlier: Option<PartlyReadFile>,
    policy: LossPolicy,
}

/// What the reader does after a batch, or at the end of the file.
pub enum NextStep {
    /// These rows were not emitted before.
    Emit(RecordBatch),
    /// The batch has no such rows.
    Skip,
    Finish,
    /// Another file has taken the name of one that was read, and must be read from its start.
    StartOver,
}

impl Reading {
    /// Prepares to skip the rows that `bucket` records for a file of this path.
    pub fn new(status: FileStatus, bucket: &Bucket, digester: &Digester, policy: LossPolicy) -> Self {
        let finished = bucket.finished(FileId::of(&status.path)).filter(|read| read.rows > 0);
        // A finished file is read again only if it has changed, which the size of 0 says.
        let finished = finished.map(|FinishedFile { rows, digest, .. }| PartlyReadFile {
            path: status.path.clone(),
            bytes: 0,
            modified_ms: None,
            rows,
            digest,
            was_removed: false,
        });
        let earlier = bucket.progress_of(&status.path).cloned().or(finished);
        Self { status, rows: 0, digest: digester.empty, earlier, policy }
    }

    /// Records that the whole file was read.
    pub fn finish(&self, bucket: &mut Bucket) {
        let path = &self.status.path;
        let read =
            FinishedFile { version: version_of(&self.status), rows: self.rows, digest: Some(self.digest) };
        let removed = bucket.removed(FileId::of(path));
        if self.rows > 0 && removed.is_some_and(|old| old.rows == read.rows && old.digest == read.digest) {
            self.policy.possible(format!(
                "`{path}` was removed and written again with the same rows, which were read twice; deliver each \
                 file once"
            ));
        }
        bucket.finish(FileId::of(path), read);
    }

    /// Returns the number of rows read so far.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the modification time of the version that is being read.
    pub fn modified_ms(&self) -> i64 {
        self.status.modified_ms
    }

    /// Returns the progress for a checkpoint.
    pub fn progress(&self) -> PartlyReadFile {
        PartlyReadFile {
            path: self.status.path.clone(),
            bytes: self.status.bytes,
            modified_ms: Some(self.status.modified_ms),
            rows: self.rows,
            digest: Some(self.digest),
            was_removed: false,
        }
    }

    /// Returns how many of the next rows were emitted before.
    pub fn rows_to_skip(&self) -> u64 {
        self.earlier.as_ref().map_or(0, |earlier| earlier.rows - self.rows)
    }

    /// Takes the file's next batch.
    pub fn unread(&mut self, batch: &RecordBatch, digester: &Digester) -> Result<NextStep> {
        let left = self.rows_to_skip();
        let skipped = left.min(batch.num_rows() as u64) as usize;
        self.count(&batch.slice(0, skipped), digester)?;
        if let Some(earlier) = self.earlier.take_if(|earlier| earlier.rows == self.rows) {
            let is_same = earlier.digest.and_then(|digest| digest.matches(self.digest));
            if !self.resumes(&earlier, is_same)? {
                return Ok(NextStep::StartOver);
            }
        }
        let unread = batch.slice(skipped, batch.num_rows() - skipped);
        self.count(&unread, digester)?;
        Ok(if unread.num_rows() == 0 { NextStep::Skip } else { NextStep::Emit(unread) })
    }

    /// Checks, at the end of the file, that it had the rows that were emitted before.
    pub fn end(&self) -> Result<NextStep> {
        match &self.earlier {
            Some(earlier) if !self.resumes(earlier, Some(false))? => Ok(NextStep::StartOver),
            _ => Ok(NextStep::Finish),
        }
    }

    fn count(&mut self, batch: &RecordBatch, digester: &Digester) -> Result<()> {
        if batch.num_rows() > 0 {
            self.digest = digester.extend(self.digest, batch)?;
            self.rows += batch.num_rows() as u64;
        }
        Ok(())
    }

    /// Returns whether this is the file that was partly read. `is_same` says whether it begins with the rows
    /// that were emitted, if that is known.
    fn resumes(&self, earlier: &PartlyReadFile, is_same: Option<bool>) -> Result<bool> {
        let PartlyReadFile { path, rows, was_removed, .. } = earlier;
        let has_changed = earlier.bytes != self.status.bytes
            || earlier.modified_ms.is_some_and(|ms| ms != self.status.modified_ms);
        match (has_changed, is_same) {
            (false, Some(true) | None) => {}
            (true, Some(true)) => {
                tracing::info!("`{path}` has changed; going on after its first {rows} rows")
            }
            // An earlier release may have emitted wrong rows of a corrupt file, which are now left out.
            (false, Some(false)) if earlier.digest.is_none() => {}
            (false, Some(false)) => {
                return Err(Error::Invalid(format!(
                    "`{path}` no longer gives the {rows} rows that the job has already read, because it is now \
                     read with other options; restore with the earlier ones, or remove the file \
                     (`scan.malformed-records` = `skip` keeps the rows that `fail` gave)"
                )));
            }
            (true, None) => self.policy.possible(format!(
                "`{path}` has changed; going on after its first {rows} rows, which cannot be compared with \
                 those that were read"
            )),
            (true, Some(false)) if *was_removed => {
                tracing::warn!(
                    "`{path}` no longer begins with the {rows} rows that were read; it counts as a new file"
                );
                return Ok(false);
            }
            (true, Some(false)) => {
                self.policy.found(format!(
                    "`{path}` has changed within its first {rows} rows, which the job has already read; put \
                     those rows back, or give the file another name, and all its rows will be read"
                ))?;
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns whether a listed file may have rows that were not emitted. If not, records it as finished.
pub fn is_unread(file: &FileStatus, bucket: &mut Bucket, policy: &LossPolicy) -> bool {
    let id = FileId::of(&file.path);
    let version = version_of(file);
    let returned = bucket.removed(id).filter(|read| read.version == version);
    let Some(read) = bucket.finished(id).or(returned) else { return true };
    if read.version != version && read.digest.is_some() {
        return true;
    }
    if read.version != version && read != FinishedFile::default() {
        policy.possible(format!(
            "`{}` has changed since an earlier release read it, and is not read again; give it another name \
             to read all its rows",
            file.path
        ));
    }
    bucket.finish(id, FinishedFile { version, ..read });
    false
}

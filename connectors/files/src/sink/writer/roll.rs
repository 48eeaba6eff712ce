//! Ends a writer's files, at a barrier or at the end of the input, and stages them or keeps them as parts.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use thalweg_connector_core::{error::Result, storage::Location};

use super::{BUFFER_BYTES_MAX, FilesystemWriter};
use crate::sink::{
    backlog::SortedRows,
    committable::StagedFile,
    merge::{Piece, merge},
    part::{Part, PartFile, Slice},
    rolling::{ClosedFile, PendingParts, now_ms},
    staging,
};

/// Selects the partitions whose rows a barrier turns into staged files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Due {
    /// For a savepoint after which the job keeps running.
    Nothing,
    /// For a checkpoint: partitions that reached the target size or the rollover interval, or are complete.
    LargeOrOld,
    /// For a stop, a drain or the end of the input.
    All,
}

impl FilesystemWriter {
    /// Writes the backlog, closes all files, stages the partitions that are due and keeps the others as
    /// parts. Returns the partitions to announce as complete.
    pub(super) async fn roll(&mut self, due: Due) -> Result<Vec<String>> {
        let complete = self.complete_partitions(due).await?;
        let due_of = |folder: &String| if complete.contains(folder) { Due::All } else { due };
        let mut file = self.rolling.as_mut().map(PendingParts::next_file).transpose()?;
        let mut quiet: BTreeSet<String> =
            self.rolling.iter().flat_map(PendingParts::partitions).cloned().collect();
        let mut backlog = self.take_backlog().await?;
        for (number, partition) in (0..).zip(self.partitioner.take()) {
            while let Some(rows) = backlog.next_of(number).await? {
                self.append(&partition.folder, partition.since_ms, &rows, BUFFER_BYTES_MAX).await?;
                self.reserve_memory(backlog.held_bytes).await?;
            }
            quiet.remove(&partition.folder);
            self.roll_partition(&partition.folder, due_of(&partition.folder), &mut file).await?;
        }
        for folder in quiet {
            self.roll_partition(&folder, due_of(&folder), &mut file).await?;
        }
        if let Some(file) = file {
            file.close().await?;
        }
        self.unwritten.flush().await?;
        self.defers_all = false;
        self.memory.free();
        Ok(complete)
    }

    async fn complete_partitions(&mut self, due: Due) -> Result<Vec<String>> {
        let Some(commits) = self.commits.as_mut().filter(|_| due != Due::Nothing) else {
            return Ok(Vec::new());
        };
        let Location { file_system, path } = &self.target.location;
        let staging = staging::of_sink(path, self.attempt);
        commits.complete(due == Due::All && !self.stopped, file_system.as_ref(), path, &staging).await
    }

    /// Spills the backlog first if it would leave too little memory to encode it.
    async fn take_backlog(&mut self) -> Result<SortedRows> {
        let room = self.backlog.held_bytes() / 4;
        if room > 0 && self.memory.try_resize(self.held_bytes() + room).is_err() {
            self.backlog.spill().await?;
        }
        Ok(self.backlog.take().await?)
    }

    /// `file` receives the new parts. It is `None` if the job takes no checkpoints.
    async fn roll_partition(&mut self, folder: &str, due: Due, file: &mut Option<PartFile>) -> Result<()> {
        let just_closed = self.close_file(folder).await?;
        let is_due = self.is_due(folder, just_closed.as_ref(), due);
        let parts = match &mut self.rolling {
            Some(rolling) if is_due => rolling.take(folder),
            Some(rolling) => rolling.take_surplus(folder),
            None => Vec::new(),
        };
        let Some(merged) = self.merge_parts(folder, parts, just_closed, is_due).await? else { return Ok(()) };
        match (&mut self.rolling, file) {
            (Some(rolling), Some(file)) if !is_due => rolling.keep(merged, file, &self.target.location).await,
            _ => self.stage(merged).await,
        }
    }

    /// Applies the rolling policy: returns whether the partition's uncommitted rows should become a file.
    fn is_due(&self, partition: &str, just_closed: Option<&ClosedFile>, due: Due) -> bool {
        if due != Due::LargeOrOld {
            return due == Due::All;
        }
        if just_closed.is_none()
            && let Some(interval) = self.target.options.inactivity_interval
            && let Some(start_ms) =
                self.rolling.as_ref().and_then(|rolling| rolling.newest_start_ms(partition))
            && now_ms().saturating_sub(start_ms) >= interval.as_millis() as i64
        {
            return true;
        }
        let kept = self.rolling.as_ref().and_then(|rolling| rolling.size_and_start(partition));
        let just_closed = just_closed.map(|just_closed| (just_closed.written.bytes, just_closed.since_ms));
        let extents = kept.into_iter().chain(just_closed);
        let Some((bytes, since_ms)) = extents.reduce(|one, other| (one.0 + other.0, one.1.min(other.1)))
        else {
            return false;
        };
        bytes >= self.full_bytes()
            || now_ms().saturating_sub(since_ms) >= self.target.options.rollover_interval.as_millis() as i64
    }

    /// Queues a closed output for the next commit. A small one may stay in memory until the end of the next
    /// roll.
    pub(super) async fn stage(&mut self, closed: ClosedFile) -> Result<()> {
        let ClosedFile { partition, written, rows, .. } = closed;
        let bytes = written.bytes;
        self.finished.push(StagedFile { staged: written.path.clone(), partition, rows, bytes });
        self.unwritten.push(written).await
    }

    /// Merges pieces into a new output. A single piece is copied without re-encoding.
    pub(super) async fn merged(
        &mut self,
        partition: String,
        pieces: Vec<Piece>,
        rows: u64,
        since_ms: i64,
        is_final: bool,
    ) -> Result<ClosedFile> {
        let mut output = self.next_output(&partition, is_final, BUFFER_BYTES_MAX);
        match <[Piece; 1]>::try_from(pieces) {
            Ok([only]) => {
                let mut pieces = only.pieces();
                while let Some(piece) = pieces.try_next().await? {
                    output.write(piece).await?;
                }
            }
            Err(pieces) => merge(&self.layout(), pieces, &mut output).await?,
        }
        Ok(ClosedFile { partition, written: output.close().await?, rows, since_ms })
    }

    /// Merges a partition's parts and `last`, the output written after them.
    async fn merge_parts(
        &mut self,
        partition: &str,
        parts: Vec<Part>,
        last: Option<ClosedFile>,
        is_final: bool,
    ) -> Result<Option<ClosedFile>> {
        if parts.is_empty() {
            return Ok(last);
        }
        let Some(rolling) = &self.rolling else { return Ok(last) };
        let mut rows = parts.iter().map(|part| part.rows).sum();
        let mut since_ms = parts.iter().map(|part| part.since_ms).min().unwrap_or_else(now_ms);
        let slices = parts.iter().map(|part| rolling.slice(part).map(Piece::InFile));
        let mut pieces = slices.collect::<Result<Vec<_>>>()?;
        let mut temporary_file = None;
        if let Some(ClosedFile { written, rows: last_rows, since_ms: last_since_ms, .. }) = last {
            rows += last_rows;
            since_ms = since_ms.min(last_since_ms);
            pieces.push(match written.buffered {
                Some(buffered) => Piece::InMemory(buffered.concat().into()),
                None => {
                    temporary_file = Some(written.path.clone());
                    let location = Location { path: written.path, ..self.target.location.clone() };
                    Piece::InFile(Slice { location, offset: 0, bytes: written.bytes })
                }
            });
        }
        let merged = self.merged(partition.to_owned(), pieces, rows, since_ms, is_final).await?;
        if let Some(path) = temporary_file {
            self.file_system().delete_files(&[path]).await?;
        }
        Ok(Some(merged))
    }
}

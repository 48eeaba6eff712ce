//! Holds a streaming writer's uncommitted rows as parts, across checkpoints, until the rolling policy turns
//! them into a file.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use futures::{StreamExt as _, stream};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{Location, registry::FileSystems},
};
use thalweg_graph::{Attempt, checkpoint::SinkState};

use super::{
    committable::StagedFile,
    output::ClosedOutput,
    part::{Part, PartFile, Slice, WriterState},
};

/// If a partition has this many parts, the newer half is merged into one, because every checkpoint lists
/// all parts.
const PARTS_MAX: usize = 64;

/// A closed output of one partition, about to be staged or kept as a part.
pub struct ClosedFile {
    /// The partition directory relative to the table.
    pub partition: String,
    pub written: ClosedOutput,
    pub rows: u64,
    /// When the first row arrived, in epoch milliseconds.
    pub since_ms: i64,
}

/// A writer's uncommitted parts, by partition.
pub struct PendingParts {
    file_systems: Arc<FileSystems>,
    uid: String,
    folder: String,
    attempt: Attempt,
    layout: String,
    parts: BTreeMap<String, Vec<Part>>,
    next_file: u64,
}

impl PendingParts {
    /// Opens the writer's parts in the job's checkpoint directory, starting with the restored ones.
    pub async fn open(
        file_systems: &Arc<FileSystems>,
        uid: String,
        folder: &str,
        attempt: Attempt,
        restored: WriterState,
    ) -> Result<Self> {
        let mut rolling = Self {
            file_systems: Arc::clone(file_systems),
            uid,
            folder: folder.trim_end_matches('/').to_owned(),
            attempt,
            layout: restored.layout,
            parts: BTreeMap::new(),
            next_file: 0,
        };
        rolling.adopt(restored.parts).await?;
        Ok(rolling)
    }

    /// Adds restored parts. Parts of a savepoint or of another job are copied, because they may be deleted.
    async fn adopt(&mut self, parts: Vec<Part>) -> Result<()> {
        let mut file = self.next_file()?;
        let own = format!("{}/", self.folder);
        for mut part in parts {
            if !part.file.starts_with(&own) {
                let slice = Slice::of(&self.file_systems, &part)?;
                part = file.append(part, slice.pieces()).await?;
            }
            self.parts.entry(part.partition.clone()).or_default().push(part);
        }
        file.close().await
    }

    /// Returns a new part file, which is created on the first append.
    pub fn next_file(&mut self) -> Result<PartFile> {
        self.next_file += 1;
        PartFile::new(&self.file_systems, &self.folder, self.attempt, self.next_file)
    }

    /// Iterates over the partitions that have parts.
    pub fn partitions(&self) -> impl Iterator<Item = &String> {
        self.parts.keys()
    }

    /// Returns the total size of a partition's parts and the arrival time of their oldest row.
    pub fn size_and_start(&self, partition: &str) -> Option<(u64, i64)> {
        let parts = self.parts.get(partition)?;
        let since_ms = parts.iter().map(|part| part.since_ms).min()?;
        Some((parts.iter().map(|part| part.bytes).sum(), since_ms))
    }

    /// Returns when the first row of a partition's newest part arrived.
    pub fn newest_start_ms(&self, partition: &str) -> Option<i64> {
        self.parts.get(partition)?.iter().map(|part| part.since_ms).max()
    }

    /// Removes and returns all parts of a partition.
    pub fn take(&mut self, partition: &str) -> Vec<Part> {
        self.parts.remove(partition).unwrap_or_default()
    }

    /// Removes and returns the newer half of a partition's parts if it has too many. The caller merges them.
    pub fn take_surplus(&mut self, partition: &str) -> Vec<Part> {
        match self.parts.get_mut(partition) {
            Some(parts) if parts.len() >= PARTS_MAX => parts.split_off(PARTS_MAX / 2),
            _ => Vec::new(),
        }
    }

    /// Resolves a part to its byte range.
    pub fn slice(&self, part: &Part) -> Result<Slice> {
        Slice::of(&self.file_systems, part)
    }

    /// Stores a closed output as a part. `staging` provides the table's file system.
    ///
    /// An output that is already a file on the checkpoint file system is moved. Any other is appended to
    /// `file`.
    pub async fn keep(&mut self, closed: ClosedFile, file: &mut PartFile, staging: &Location) -> Result<()> {
        let ClosedFile { partition, written, rows, since_ms } = closed;
        let ClosedOutput { path, buffered, bytes } = written;
        let part = Part { file: String::new(), offset: 0, bytes, rows, partition, since_ms };
        let part = match buffered {
            Some(buffered) => file.append(part, stream::iter(buffered.into_iter().map(Ok)).boxed()).await?,
            None => {
                let own = self.next_file()?;
                match own.location().file_system.root() == staging.file_system.root() {
                    true => own.move_from(part, path).await?,
                    false => {
                        let location = Location { path, ..staging.clone() };
                        let source = Slice { location: location.clone(), offset: 0, bytes };
                        let part = file.append(part, source.pieces()).await?;
                        location.file_system.delete(&location.path).await?;
                        part
                    }
                }
            }
        };
        self.parts.entry(part.partition.clone()).or_default().push(part);
        Ok(())
    }

    /// Returns the state for a checkpoint. `open` holds the partitions that are waiting for a success file.
    pub fn state(&self, open: BTreeMap<String, i64>) -> Result<Option<SinkState>> {
        self.encoded(self.parts.values().flatten().cloned().collect(), open)
    }

    /// Returns the state for a savepoint after which the job keeps running. Copies all parts and all
    /// uncommitted staged files into the savepoint's directory.
    pub async fn savepoint_state(
        &mut self,
        folder: &str,
        finished: &[StagedFile],
        staging: &Location,
        open: BTreeMap<String, i64>,
    ) -> Result<Option<SinkState>> {
        self.next_file += 1;
        let mut file = PartFile::new(&self.file_systems, folder, self.attempt, self.next_file)?;
        let mut copies = Vec::new();
        for part in self.parts.values().flatten() {
            let slice = Slice::of(&self.file_systems, part)?;
            copies.push(file.append(part.clone(), slice.pieces()).await?);
        }
        for StagedFile { staged, partition, rows, bytes } in finished {
            let location = Location { path: staged.clone(), ..staging.clone() };
            let slice = Slice { location, offset: 0, bytes: *bytes };
            let part = Part {
                file: String::new(),
                offset: 0,
                bytes: *bytes,
                rows: *rows,
                partition: partition.clone(),
                since_ms: now_ms(),
            };
            copies.push(file.append(part, slice.pieces()).await?);
        }
        file.close().await?;
        self.encoded(copies, open)
    }

    fn encoded(&self, parts: Vec<Part>, open: BTreeMap<String, i64>) -> Result<Option<SinkState>> {
        WriterState { layout: self.layout.clone(), parts, open }.encode(&self.uid)
    }
}

/// Combines the checkpointed states of several writers. Fails if they hold parts whose format or columns
/// differ from `layout`.
pub fn restored(states: &[SinkState], layout: String) -> Result<WriterState> {
    let mut all = WriterState { layout, ..WriterState::default() };
    for state in states {
        let restored = WriterState::decode(state)?;
        let layout = &all.layout;
        if restored.layout != *layout && !restored.parts.is_empty() {
            return Err(Error::Invalid(format!(
                "the checkpoint holds uncommitted rows of `{}` written as `{}`, but the table's layout is \
                 `{layout}`; stop the job with a savepoint before changing the table, which commits all \
                 rows",
                state.uid, restored.layout
            )));
        }
        all.parts.extend(restored.parts);
        all.open.extend(restored.open);
    }
    Ok(all)
}

/// Returns the wall-clock time in epoch milliseconds.
pub fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

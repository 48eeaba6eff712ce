//! Writes an attempt's snapshots to checkpoint storage and restores them.
//!
//! Checkpoints are incremental. Each writes at most one file per attempt, with the chunks that are new, and
//! refers to earlier files for the rest.
//!
//! A chunk is an immutable batch of state rows. The manifest is a checkpoint's metadata, which lists the
//! chunks of every subtask.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

use arrow::ipc::CompressionType;
use bytes::Bytes;
use datafusion::error::DataFusionError;
use futures::{StreamExt as _, stream};
use object_store::{ObjectStoreExt as _, path::Path};
use thalweg_connector_core::storage::{FileWriter, registry::FileSystems};
use thalweg_graph::{
    Attempt, CheckpointId, SubtaskId,
    checkpoint::{Manifest, OperatorState, StoredChunk},
};

use super::{
    chunk::{ChunkId, StateChunk},
    file,
    key_group::{self, KeyGroup},
    snapshot::{Restored, Snapshot, StoredRows},
};

/// How many chunks a restore reads ahead. Wide rows make large chunks, of which it reads fewer.
const READ_AHEAD_CHUNKS: u64 = 3;
const READ_AHEAD_BYTES: u64 = 32 << 20;

/// A failure to store or restore state.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    FileSystem(#[from] thalweg_connector_core::Error),
    #[error("cannot read the state in `{file}`")]
    Read { file: String, source: object_store::Error },
    #[error(transparent)]
    Block(#[from] file::Error),
    /// An operator's snapshot refers to a chunk id that the store does not know.
    #[error("a part of the state of `{uid}` is missing from both checkpoint storage and the snapshot")]
    Lost { uid: String },
    #[error("cannot encode the state")]
    Encode(#[from] arrow::error::ArrowError),
    /// Reading spilled rows or filtering rows by key group failed.
    #[error(transparent)]
    Rows(#[from] DataFusionError),
    /// An operator rejected its restored state.
    #[error(transparent)]
    Refused(DataFusionError),
}

/// Stores one attempt's snapshots and tracks which chunks are already in storage.
pub struct SnapshotStore {
    file_systems: Arc<FileSystems>,
    /// The URL of the job's checkpoint directory.
    folder: String,
    attempt: Attempt,
    /// The location of every part that is already stored. A part read from disk may span several chunks.
    stored: HashMap<ChunkId, Vec<StoredChunk>>,
    /// Parts that no successful checkpoint has covered yet.
    unstored: HashMap<ChunkId, Part>,
}

/// A piece of an operator's state, in memory or spilled.
enum Part {
    Chunk(Arc<StateChunk>),
    Rows(Arc<dyn StoredRows>),
}

/// The parts that make up one operator's state, in restore order.
struct OperatorParts {
    uid: String,
    value: Bytes,
    parts: Vec<ChunkId>,
}

impl SnapshotStore {
    /// Creates a store that writes under the job's checkpoint directory.
    pub fn new(file_systems: Arc<FileSystems>, folder: String, attempt: Attempt) -> Self {
        Self { file_systems, folder, attempt, stored: HashMap::new(), unstored: HashMap::new() }
    }

    /// Stores the new parts of the operators' snapshots.
    ///
    /// If `savepoint` names a directory, all state is written there instead, because a savepoint must outlive
    /// the job's checkpoints.
    pub async fn store(
        &mut self,
        checkpoint: CheckpointId,
        savepoint: Option<&str>,
        states: Vec<(String, Snapshot)>,
    ) -> Result<(Vec<OperatorState>, StoredBytes), Error> {
        let states = self.register_parts(states);
        let mut bytes = StoredBytes::default();
        let url = state_file(savepoint.unwrap_or(&self.folder), checkpoint, self.attempt);
        let mut file = StateFile { file_systems: &self.file_systems, url, writer: None, bytes: 0 };
        let mut kept = HashMap::new();
        let mut operators = Vec::with_capacity(states.len());
        for OperatorParts { uid, value, parts } in states {
            let mut chunks = Vec::new();
            for id in parts {
                let known = self.stored.get(&id);
                let stored = match (known, self.unstored.get(&id)) {
                    (Some(stored), _) if savepoint.is_none() => stored.clone(),
                    (_, Some(part)) => file.append_part(part).await?,
                    (Some(stored), None) => file.copy(stored).await?,
                    (None, None) => return Err(Error::Lost { uid }),
                };
                let stored_bytes: u64 = stored.iter().map(|chunk| chunk.bytes).sum();
                bytes.all += stored_bytes;
                chunks.extend(stored.iter().cloned());
                kept.insert(id, stored);
            }
            if !chunks.is_empty() || !value.is_empty() {
                operators.push(OperatorState { uid, value, chunks });
            }
        }
        bytes.stored = file.bytes;
        file.close().await?;
        if savepoint.is_none() {
            self.stored = kept;
            self.unstored.clear();
        } else {
            let stored = &self.stored;
            self.unstored.retain(|id, _| !stored.contains_key(id));
        }
        Ok((operators, bytes))
    }

    /// Registers the parts of the snapshots. Each part is held until a checkpoint has stored it, because the
    /// operator may drop its own copy even if this checkpoint fails.
    fn register_parts(&mut self, states: Vec<(String, Snapshot)>) -> Vec<OperatorParts> {
        let mut new_parts = HashMap::new();
        let mut operators = Vec::with_capacity(states.len());
        for (uid, Snapshot { kept, on_disk, chunks, value }) in states {
            let mut parts = kept;
            for rows in on_disk {
                parts.push(rows.id());
                new_parts.insert(rows.id(), Part::Rows(rows));
            }
            for chunk in chunks {
                parts.push(chunk.id());
                new_parts.insert(chunk.id(), Part::Chunk(chunk));
            }
            operators.push(OperatorParts { uid, value: value.unwrap_or_default(), parts });
        }
        let wanted: HashSet<ChunkId> =
            operators.iter().flat_map(|operator| operator.parts.iter().copied()).collect();
        self.unstored.retain(|id, _| wanted.contains(id));
        self.unstored.extend(new_parts);
        operators
    }

    /// Reads the state of the `wanted` operators for the key groups `groups`, from all subtasks in the
    /// manifest.
    ///
    /// The chunks of operators listed in `in_parts` are passed to the callback one at a time instead of being
    /// returned, so their state need not fit in memory.
    pub async fn restore(
        &mut self,
        manifest: &Manifest,
        groups: &Range<KeyGroup>,
        wanted: &BTreeSet<String>,
        in_parts: &BTreeSet<String>,
        mut restore_part: impl FnMut(&str, Restored) -> Result<(), DataFusionError>,
    ) -> Result<BTreeMap<String, Restored>, Error> {
        let mut restored = BTreeMap::<String, Restored>::new();
        let mut wanted_chunks = Vec::new();
        let operators: Vec<(SubtaskId, &OperatorState)> = manifest
            .subtasks
            .iter()
            .flat_map(|(id, subtask)| subtask.operators.iter().map(|operator| (*id, operator)))
            .collect();
        for (id, operator) in operators {
            if !wanted.contains(&operator.uid) {
                continue;
            }
            let state = restored.entry(operator.uid.clone()).or_default();
            if !operator.value.is_empty() && overlaps_key_groups(manifest, id, groups) {
                state.values.push(operator.value.clone());
            }
            let chunks = operator.chunks.iter().filter(|stored| {
                let (first, last) = stored.key_groups;
                last >= groups.start && first < groups.end
            });
            wanted_chunks.extend(chunks.map(|stored| (operator.uid.clone(), stored.clone())));
        }
        // Read and decode the next chunks while the operator restores the current one.
        let (file_systems, groups) = (Arc::clone(&self.file_systems), groups.clone());
        let largest = wanted_chunks.iter().map(|(_, stored)| stored.bytes).fold(1, u64::max);
        let reading = stream::iter(wanted_chunks)
            .map(|(uid, stored)| read_chunk(Arc::clone(&file_systems), uid, stored, groups.clone()));
        let mut reading = reading.buffered((READ_AHEAD_BYTES / largest).clamp(1, READ_AHEAD_CHUNKS) as usize);
        while let Some(read) = reading.next().await {
            let ReadChunk { uid, stored, chunk, is_whole } = read?;
            // Later checkpoints can reuse a stored chunk if it was not filtered and its file belongs to this
            // job.
            let unstored = !is_whole || !is_in_directory(&self.folder, &stored.file);
            if !unstored {
                self.stored.insert(chunk.id(), vec![stored]);
            }
            if in_parts.contains(&uid) {
                let part = Restored { chunks: vec![chunk], unstored, values: Vec::new() };
                restore_part(&uid, part).map_err(Error::Refused)?;
            } else if let Some(state) = restored.get_mut(&uid) {
                state.chunks.push(chunk);
                state.unstored |= unstored;
            }
        }
        Ok(restored)
    }
}

fn is_in_directory(folder: &str, file: &str) -> bool {
    file.strip_prefix(folder.trim_end_matches('/')).is_some_and(|rest| rest.starts_with('/'))
}

/// A restored chunk, filtered to the subtask's key groups.
struct ReadChunk {
    uid: String,
    stored: StoredChunk,
    chunk: Arc<StateChunk>,
    /// Whether the filter kept every row.
    is_whole: bool,
}

async fn read_chunk(
    file_systems: Arc<FileSystems>,
    uid: String,
    stored: StoredChunk,
    groups: Range<KeyGroup>,
) -> Result<ReadChunk, Error> {
    let block = read(&file_systems, &stored).await?;
    let decoding = tokio::task::spawn_blocking(move || {
        let whole = file::decode(&stored, block)?;
        let chunk = whole.restricted(&groups)?;
        Ok(ReadChunk { uid, stored, is_whole: chunk.id() == whole.id(), chunk })
    });
    // The blocking task is never aborted, so an error is a panic. Propagate it.
    decoding.await.unwrap_or_else(|stopped| std::panic::resume_unwind(stopped.into_panic()))
}

/// Returns whether a subtask in the manifest owned any of `groups`.
fn overlaps_key_groups(manifest: &Manifest, id: SubtaskId, groups: &Range<KeyGroup>) -> bool {
    let parallelism = manifest.subtasks.iter().filter(|(other, _)| other.vertex == id.vertex).count() as u32;
    let old_groups = key_group::of_subtask(id.index, manifest.key_groups, parallelism);
    old_groups.start < groups.end && groups.start < old_groups.end
}

async fn read(file_systems: &FileSystems, stored: &StoredChunk) -> Result<Bytes, Error> {
    let location = file_systems.locate_state(&stored.file)?;
    let failed = |source| Error::Read { file: stored.file.clone(), source };
    let path = Path::parse(location.path.trim_start_matches('/')).map_err(|error| failed(error.into()))?;
    let range = stored.offset..stored.offset + stored.bytes;
    location.file_system.object_store().get_range(&path, range).await.map_err(failed)
}

/// The size of a snapshot in storage.
#[derive(Debug, Clone, Copy, Default)]
pub struct StoredBytes {
    /// The full size, including chunks reused from earlier checkpoints.
    pub all: u64,
    /// The bytes newly written for this snapshot.
    pub stored: u64,
}

fn state_file(folder: &str, checkpoint: CheckpointId, attempt: Attempt) -> String {
    let folder = folder.trim_end_matches('/');
    let (vertex, index, number) = (attempt.subtask.vertex.0, attempt.subtask.index, attempt.number);
    format!("{folder}/state/{checkpoint}-{vertex}-{index}-{number}.state")
}

/// A state file being written. It is created with the first block, so an unchanged state writes no file.
struct StateFile<'a> {
    file_systems: &'a FileSystems,
    url: String,
    writer: Option<Box<dyn FileWriter>>,
    bytes: u64,
}

/// Chooses LZ4 for remote file systems and no compression for local files.
fn compression(url: &str) -> Option<CompressionType> {
    (!url.starts_with("file:")).then_some(CompressionType::LZ4_FRAME)
}

impl StateFile<'_> {
    async fn append_part(&mut self, part: &Part) -> Result<Vec<StoredChunk>, Error> {
        match part {
            Part::Chunk(chunk) => Ok(vec![self.append(chunk).await?]),
            Part::Rows(rows) => {
                let mut stored = Vec::new();
                for chunk in rows.chunks() {
                    stored.push(self.append(&*chunk?).await?);
                }
                Ok(stored)
            }
        }
    }

    async fn append(&mut self, chunk: &StateChunk) -> Result<StoredChunk, Error> {
        let block = file::encode(chunk, compression(&self.url))?;
        let groups = &chunk.key_groups;
        let stored = StoredChunk {
            table: chunk.table,
            file: self.url.clone(),
            offset: self.bytes,
            bytes: block.len() as u64,
            rows: groups.len() as u64,
            key_groups: (
                groups.iter().min().copied().unwrap_or(0),
                groups.iter().max().copied().unwrap_or(0),
            ),
        };
        self.write(block).await?;
        Ok(stored)
    }

    /// Copies stored blocks from other files into this one.
    async fn copy(&mut self, chunks: &[StoredChunk]) -> Result<Vec<StoredChunk>, Error> {
        let mut stored = Vec::with_capacity(chunks.len());
        for chunk in chunks {
            let block = read(self.file_systems, chunk).await?;
            stored.push(StoredChunk { file: self.url.clone(), offset: self.bytes, ..chunk.clone() });
            self.write(block).await?;
        }
        Ok(stored)
    }

    async fn write(&mut self, block: Bytes) -> Result<(), Error> {
        let writer = match &mut self.writer {
            Some(writer) => writer,
            none => {
                let location = self.file_systems.locate_state(&self.url)?;
                none.insert(location.file_system.create(&location.path).await?)
            }
        };
        self.bytes += block.len() as u64;
        Ok(writer.write(block).await?)
    }

    async fn close(self) -> Result<(), Error> {
        match self.writer {
            Some(mut writer) => Ok(writer.close().await?),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;

//! The sink writer of `filesystem` tables, which encodes rows into staged files.
//!
//! It writes one file per table partition, up to the target size. A few large partitions are encoded as their
//! rows arrive. The rows of all others wait in a backlog, and are written one partition after another.
//!
//! In a streaming job with checkpoints, each barrier closes all open files. Those that are too small and too
//! recent to commit are kept as parts (see `rolling`) and merged at a later barrier.

mod append;
mod roll;

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, RecordBatch},
    compute::{CastOptions, cast_with_options},
    datatypes::SchemaRef,
};
use async_trait::async_trait;
use datafusion::execution::{
    memory_pool::{MemoryConsumer, MemoryReservation},
    runtime_env::RuntimeEnv,
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
    storage::{FileSystem, objects::COPY_BYTES_MAX, registry::FileSystems},
    writer::{Prepared, SinkOutcome, SinkWriter, StreamSink},
};
use thalweg_formats::{FileFormat, compression::Compression};
use thalweg_graph::{
    Attempt, CheckpointId,
    checkpoint::{AfterBarrier, Barrier},
    table::Committable,
};

use self::{append::OpenFile, roll::Due};
use super::{
    backlog::Backlog,
    committable::{StagedFile, StagedFiles},
    merge::{Layout, Piece},
    output::Output,
    part::Slice,
    partition_commits::PartitionCommits,
    partitioner::Partitioner,
    rolling::{self, PendingParts},
    staging,
    target::Target,
    write_behind::WriteBehind,
};
use crate::{job_folders::inside, partition};

/// A file whose rows are still arriving is created at this size, unless the job takes checkpoints.
const SMALL_FILE_BYTES: u64 = 256 << 10;
/// Other files stay in memory up to this size. The next barrier may turn them into a part, or they are about
/// to end, and can then be written while the next ones are encoded.
const BUFFER_BYTES_MAX: u64 = 8 << 20;

/// Writes one plan partition of one attempt into staged files.
pub struct FilesystemWriter {
    target: Target,
    attempt: Attempt,
    partition: u32,
    folder: String,
    partitioner: Partitioner,
    file_positions: Vec<usize>,
    file_schema: SchemaRef,
    /// The open files, keyed by partition directory.
    open: HashMap<String, OpenFile>,
    backlog: Backlog,
    /// Whether all rows go to the backlog, because memory is too short for several open files.
    defers_all: bool,
    finished: Vec<StagedFile>,
    /// The outputs of `finished` that may still be in memory.
    unwritten: WriteBehind,
    /// The uncommitted parts. Set only in streaming jobs with checkpoints.
    rolling: Option<PendingParts>,
    /// Set only in streaming jobs that write success files into partitions.
    commits: Option<PartitionCommits>,
    /// Whether a committable was handed out. If so, `abort` must not delete the whole staging directory.
    handed_out: bool,
    /// Whether the job is stopping without draining. Its input continues, so open partitions are not
    /// complete.
    stopped: bool,
    memory: MemoryReservation,
    next_file: u32,
    bytes_written: u64,
}

impl FilesystemWriter {
    /// Opens the writer. It creates the staging directory at once, so that missing permissions fail early.
    pub async fn open(
        target: Target,
        attempt: Attempt,
        partition: u32,
        runtime: Arc<RuntimeEnv>,
    ) -> Result<Self> {
        let row_schema = Arc::clone(&target.row_schema);
        let keys: Vec<String> = target
            .sink
            .table
            .partition_keys
            .iter()
            .filter(|key| row_schema.index_of(key).is_ok())
            .cloned()
            .collect();
        let (partition_positions, file_positions) = partition::positions(&row_schema, &keys)?;
        let file_schema = row_schema.project(&file_positions).map_err(|error| Error::Rows(error.into()))?;
        let folder = staging::of_writer(&target.location.path, attempt, partition);
        target.location.file_system.create_dirs(&folder).await?;
        if partition == 0 && target.location.file_system.is_object_store() {
            // A policy may allow adding objects but not deleting them, which the commit needs.
            target.location.file_system.delete_files(&[format!("{folder}/.probe")]).await?;
        }
        Ok(Self {
            partitioner: Partitioner::new(&target, partition_positions)?,
            backlog: Backlog::new(Arc::clone(&runtime), &file_schema),
            unwritten: WriteBehind::new(Arc::clone(&target.location.file_system)),
            defers_all: false,
            file_schema: Arc::new(file_schema),
            file_positions,
            folder,
            target,
            attempt,
            partition,
            open: HashMap::new(),
            finished: Vec::new(),
            rolling: None,
            commits: None,
            handed_out: false,
            stopped: false,
            memory: MemoryConsumer::new("filesystem sink")
                .with_can_spill(true)
                .register(&runtime.memory_pool),
            next_file: 0,
            bytes_written: 0,
        })
    }

    /// Sets the writer up for a streaming job and restores its checkpointed state.
    ///
    /// If the job takes no checkpoints, the restored parts are staged as files immediately.
    pub async fn resume(&mut self, file_systems: &Arc<FileSystems>, stream: StreamSink) -> Result<()> {
        let fields = self.file_schema.fields().iter();
        let columns: Vec<String> =
            fields.map(|field| format!("{} {}", field.name(), field.data_type())).collect();
        let layout = format!("{} ({})", self.extension(), columns.join(", "));
        let restored = rolling::restored(&stream.restored, layout)?;
        if let Some(folder) = stream.checkpoints {
            let options = &self.target.options;
            if let Some(success_file) = options.success_file.clone().filter(|_| self.partitioner.is_dynamic())
            {
                let mut commits = PartitionCommits::new(options.partition_commit.clone(), success_file);
                commits.open.clone_from(&restored.open);
                self.commits = Some(commits);
            }
            let rolling = PendingParts::open(file_systems, stream.uid, &folder, self.attempt, restored);
            self.rolling = Some(rolling.await?);
            return Ok(());
        }
        for part in restored.parts {
            let piece = Piece::InFile(Slice::of(file_systems, &part)?);
            let merged = self.merged(part.partition, vec![piece], part.rows, part.since_ms, true).await?;
            self.stage(merged).await?;
        }
        Ok(())
    }

    fn file_system(&self) -> &Arc<dyn FileSystem> {
        &self.target.location.file_system
    }

    /// Casts the columns to the table's types.
    fn cast(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let strict = CastOptions { safe: false, ..Default::default() };
        let columns = batch.columns().iter().zip(self.target.row_schema.fields());
        let columns = columns.map(|(column, field)| cast_with_options(column, field.data_type(), &strict));
        let columns = columns.collect::<std::result::Result<Vec<ArrayRef>, _>>();
        let cast =
            columns.and_then(|columns| RecordBatch::try_new(Arc::clone(&self.target.row_schema), columns));
        cast.map_err(|error| Error::Rows(error.into()))
    }

    fn options(&self) -> TableOptions<'_> {
        TableOptions(&self.target.sink.table.options)
    }

    fn layout(&self) -> Layout<'_> {
        let (format, options) = (self.target.options.format, self.options());
        Layout {
            format,
            compression: output_compression(format, options),
            options,
            schema: &self.file_schema,
        }
    }

    /// Returns the file extension, such as `csv.gz`.
    fn extension(&self) -> String {
        let Layout { format, compression, .. } = self.layout();
        format!("{}{}", format.extension(), compression.suffix())
    }

    /// `is_final` says that the output is staged as it is. Any other may be read again, to be merged or
    /// saved.
    fn next_output(&mut self, partition: &str, is_final: bool, buffer_bytes_max: u64) -> Output {
        let name = staging::file_name(self.attempt, self.partition, self.next_file, &self.extension());
        self.next_file += 1;
        let target = is_final.then(|| inside(&inside(&self.target.location.path, partition), &name));
        Output::new(
            Arc::clone(self.file_system()),
            format!("{}/{name}", self.folder),
            target,
            buffer_bytes_max,
        )
    }

    /// Returns the size at which a file is full. An object store copies the outputs that are not final.
    fn full_bytes(&self) -> u64 {
        let is_copied = self.rolling.is_some() && self.file_system().is_object_store();
        self.target.options.target_file_bytes.min(if is_copied { COPY_BYTES_MAX } else { u64::MAX })
    }

    /// Takes the files staged since the last call, and adds the partition commit progress.
    fn staged(&mut self, complete: Vec<String>) -> StagedFiles {
        self.handed_out = true;
        let staging = staging::of_sink(&self.target.location.path, self.attempt);
        let kept = self.rolling.iter().flat_map(PendingParts::partitions).cloned().collect();
        let progress = self.commits.as_mut().map(|commits| commits.progress(complete, kept));
        StagedFiles { staging, files: std::mem::take(&mut self.finished), progress }
    }

    fn committable(&mut self, complete: Vec<String>) -> Result<Option<Committable>> {
        match self.finished.is_empty() && self.commits.is_none() {
            true => Ok(None),
            false => self.staged(complete).encode().map(Some),
        }
    }

    /// Returns the partitions that are waiting for a success file, for the checkpoint.
    fn open_partitions(&self) -> BTreeMap<String, i64> {
        self.commits.as_ref().map(|commits| commits.open.clone()).unwrap_or_default()
    }
}

/// Returns the whole-file compression. The binary formats compress internally instead.
fn output_compression(format: FileFormat, options: TableOptions<'_>) -> Compression {
    let option = match format {
        FileFormat::Csv => "csv.compression",
        FileFormat::Json => "json.compression",
        FileFormat::HiveText => "hive-text.compression",
        _ => return Compression::None,
    };
    options.text(option).map_or(Compression::None, Compression::named)
}

#[async_trait]
impl SinkWriter for FilesystemWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let mut batch = self.cast(&batch)?;
        if let Some(conventions) = &self.target.conventions {
            batch = conventions.stored_rows(batch)?;
        }
        self.route(&batch).await?;
        if self.backlog.is_full() {
            self.roll(Due::Nothing).await?;
        }
        Ok(())
    }

    fn event_time(&mut self, reached_ms: Option<i64>) {
        if let Some(commits) = &mut self.commits {
            commits.event_time(reached_ms);
        }
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        let complete = self.roll(Due::All).await?;
        self.committable(complete)
    }

    /// A savepoint commits nothing if the job keeps running, because the job may later be restored from an
    /// earlier checkpoint and write the same rows again.
    async fn barrier(&mut self, barrier: &Barrier) -> Result<Prepared> {
        let due = match (barrier.then, &barrier.savepoint) {
            (AfterBarrier::GoOn, None) => Due::LargeOrOld,
            (AfterBarrier::GoOn, Some(_)) => Due::Nothing,
            (AfterBarrier::Stop | AfterBarrier::Drain, _) => Due::All,
        };
        self.stopped = barrier.then == AfterBarrier::Stop;
        let complete = self.roll(due).await?;
        let open = self.open_partitions();
        let Some(rolling) = &mut self.rolling else {
            return Ok(Prepared { committable: self.committable(complete)?, state: None });
        };
        let location = &self.target.location;
        if let (Due::Nothing, Some(folder)) = (due, &barrier.savepoint) {
            let state = rolling.savepoint_state(folder, &self.finished, location, open).await?;
            return Ok(Prepared { committable: None, state });
        }
        let state = rolling.state(open)?;
        Ok(Prepared { committable: self.committable(complete)?, state })
    }

    async fn finish(mut self: Box<Self>) -> Result<SinkOutcome> {
        let complete = self.roll(Due::All).await?;
        let committable = self.staged(complete).encode()?;
        Ok(SinkOutcome { committable: Some(committable), bytes_written: self.bytes_written })
    }

    /// Keeps the files that were handed out in a committable, because their checkpoint may have completed.
    async fn abort(mut self: Box<Self>) {
        self.unwritten.abort().await;
        let mut paths: Vec<String> =
            std::mem::take(&mut self.open).into_values().map(|file| file.output.path().to_owned()).collect();
        paths.extend(self.finished.iter().map(|file| file.staged.clone()));
        if !self.handed_out {
            paths = vec![self.folder.clone()];
        }
        for path in paths {
            if let Err(error) = self.file_system().delete(&path).await {
                tracing::warn!(path, error = %error.chain(), "cannot remove a file of a failed attempt");
            }
        }
    }
}

//! Logs the before images of one subtask's keys, and repairs the keys that a lost attempt has written.
//!
//! The repair waits for the replay. Deleting a key that the replay writes again would lose the row's
//! undeclared columns, and the rows that refer to it.

use std::{collections::HashSet, mem, sync::Arc, time::Duration};

use arrow::{
    array::RecordBatch,
    compute::concat_batches,
    datatypes::{DataType, SchemaRef},
};
use datafusion::execution::TaskContext;
use thalweg_connector_core::{
    ConnectorRegistry,
    error::{Error, Result},
    guarantees::{Fencing, LossPolicy},
    sink::SinkWriter,
    source::Subtask,
};
use thalweg_graph::{CheckpointId, TaskDescriptor, VertexOutput, checkpoint::Manifest, options};
use thalweg_plan::{
    changelog_mode::ChangelogMode,
    connect::Connectors as _,
    stream::{StreamFragment, changelog::is_updating},
};
use tokio::time::{Instant, sleep};

use super::{
    images::{Images, Side},
    stable_keys::stable_columns,
    undo_log::{LogFile, UndoLog},
};
use crate::wall_clock::now_ms;

/// Beyond this many keys between two barriers, keys are logged again instead of remembered.
const LOGGED_KEYS_MAX: usize = 1 << 20;
const REPAIR_DELAY_MIN: Duration = Duration::from_secs(10);
const REPAIR_BATCH_ROWS: usize = 8 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub struct Recovery {
    images: Images,
    log: UndoLog,
    /// The log of the job whose retained checkpoint this job has restored.
    pub(super) inherited: Option<UndoLog>,
    subtask: Subtask,
    writer_name: String,
    policy: LossPolicy,
    may_delete: bool,
    /// The keys that have been logged since the last barrier.
    logged: HashSet<u64>,
    /// The keys that lost attempts have written.
    dirty: HashSet<u64>,
    /// The images of `dirty`, oldest first.
    dirty_images: Vec<RecordBatch>,
    /// The dirty keys that the replay has changed.
    replayed: HashSet<u64>,
    /// When `replayed` last grew. After `repair_delay`, the replay counts as complete.
    last_progress: Instant,
    pub(super) repair_delay: Duration,
}

impl Recovery {
    /// Returns `None` unless the task writes the changelog `schema` straight into a table with a key.
    pub fn of_task(
        task: &TaskDescriptor,
        fragment: &StreamFragment,
        schema: &SchemaRef,
        restored: Option<&Manifest>,
        connectors: &ConnectorRegistry,
        context: &TaskContext,
    ) -> Result<Option<Box<Self>>> {
        let (VertexOutput::Sink(sink), Some(uid)) = (task.output.as_ref(), &fragment.sink) else {
            return Ok(None);
        };
        let is_leased = connectors.sink_guarantees(sink).is_some_and(|sink| sink.fencing == Fencing::Lease);
        let upserts = matches!(connectors.sink_changes(sink), Ok(ChangelogMode::Upsert));
        if !(is_leased && upserts && is_updating(schema)) {
            return Ok(None);
        }
        let table = &sink.table;
        let columns = 0..schema.fields().len() - 1;
        // HBase needs no declared key: all columns but the row key are of type ROW.
        let is_key = |at: &usize| match table.primary_key.is_empty() {
            true => !matches!(schema.field(*at).data_type(), DataType::Struct(_)),
            false => table.primary_key.contains(schema.field(*at).name()),
        };
        let key: Vec<_> = columns.clone().filter(is_key).collect();
        if key.len() != table.primary_key.len().max(1) {
            return Ok(None);
        }
        let may_delete =
            stable_columns(fragment, context).is_none_or(|stable| key.iter().any(|at| !stable.contains(at)));
        let policy = LossPolicy::of(table);
        let subtask = Subtask { index: task.attempt.subtask.index, parallelism: task.parallelism };
        let interval: Duration = task.options.get(&options::CHECKPOINT_INTERVAL).unwrap_or_default();
        let checkpoints = task.checkpoints.as_ref().filter(|it| !it.folder.is_empty() && !interval.is_zero());
        let Some(checkpoints) = checkpoints else {
            if may_delete && task.attempt.number > 0 && subtask.index == 0 {
                policy.possible(
                    "the job has restarted without checkpoints, so the table may keep rows that the query \
                     retracts; set `execution.checkpointing.interval`",
                );
            }
            return Ok(None);
        };
        let open =
            |folder: &str, checkpoint: u64| UndoLog::new(connectors.file_systems(), folder, uid, checkpoint);
        let own = restored.filter(|manifest| manifest.job == task.attempt.job);
        let log = open(&checkpoints.folder, own.map_or(0, |manifest| manifest.checkpoint.0))?;
        let not_null = columns.filter(|at| table.is_not_null(schema.field(*at).name())).collect();
        let images = Images { schema: Arc::clone(schema), key, not_null };
        let mut recovery = Self::new(images, log, subtask, task.attempt.number, policy);
        recovery.may_delete = may_delete;
        recovery.repair_delay = REPAIR_DELAY_MIN.max(interval.saturating_mul(2));
        if let Some(manifest) = restored.filter(|manifest| own.is_none() && !manifest.savepoint)
            && let Some((folder, _)) =
                checkpoints.restored.as_deref().and_then(|url| url.rsplit_once("/chk-"))
        {
            recovery.inherited = Some(open(folder, manifest.checkpoint.0)?);
        }
        Ok(Some(Box::new(recovery)))
    }

    pub(super) fn new(
        images: Images,
        log: UndoLog,
        subtask: Subtask,
        attempt: u32,
        policy: LossPolicy,
    ) -> Self {
        Self {
            images,
            log,
            inherited: None,
            subtask,
            // A job that is submitted again with a fixed id numbers its attempts from the start.
            writer_name: format!("{attempt}.{}", now_ms()),
            policy,
            may_delete: true,
            logged: HashSet::new(),
            dirty: HashSet::new(),
            dirty_images: Vec::new(),
            replayed: HashSet::new(),
            last_progress: Instant::now(),
            repair_delay: REPAIR_DELAY_MIN,
        }
    }

    /// Loads what lost attempts have logged since the restored checkpoint.
    pub(super) async fn restore(&mut self, writer: &mut dyn SinkWriter) -> Result<()> {
        let Subtask { index, parallelism } = self.subtask;
        loop {
            let mut inherited = self.inherited_files().await?;
            let mut lost = self.log.list().await?;
            self.log.files = lost.extract_if(.., |file| file.checkpoint < self.log.checkpoint).collect();
            self.log.files.retain(|file| file.subtask.index % parallelism.max(1) == index);
            let is_rescaled =
                inherited.iter().chain(&lost).any(|file| file.subtask.parallelism != parallelism);
            if !is_rescaled {
                inherited.retain(|file| file.subtask.index == index);
                lost.retain(|file| file.subtask.index == index);
            } else if index > 0 {
                // Nothing tells which subtask has a key now, so the first repairs all before any other writes.
                sleep(POLL_INTERVAL).await;
                continue;
            }
            self.load(&inherited).await?;
            self.load(&lost).await?;
            self.dirty_images.reverse();
            if is_rescaled {
                self.repair(writer).await?;
                self.log.mark_applied().await?;
            }
            self.log_dirty().await?;
            // Newest first, so that a crash leaves the first image of each key that is left.
            while let Some(file) = lost.pop() {
                file.delete().await?;
            }
            self.last_progress = Instant::now();
            return Ok(());
        }
    }

    /// Must be called before `batches` are written.
    pub(super) async fn log(&mut self, batches: &[RecordBatch]) -> Result<()> {
        if self.logged.len() > LOGGED_KEYS_MAX {
            self.logged.clear();
        }
        let mut images = Vec::new();
        for batch in batches {
            let mut is_new = |key: u64, exists: bool| self.logged.insert(key) && (exists || self.may_delete);
            images.push(self.images.of(batch, Side::Before, &mut is_new).map_err(Error::Rows)?);
            self.update_dirty(batch)?;
        }
        let images =
            concat_batches(&self.images.schema, &images).map_err(|error| Error::Rows(error.into()))?;
        self.log.append(images, self.subtask, &self.writer_name).await
    }

    /// Repairs the dirty keys if the replay is complete, or else logs them for `checkpoint` too.
    pub(super) async fn barrier(
        &mut self,
        checkpoint: u64,
        completed: u64,
        writer: &mut dyn SinkWriter,
    ) -> Result<()> {
        if self.last_progress.elapsed() >= self.repair_delay || self.replayed.len() == self.dirty.len() {
            self.repair(writer).await?;
        }
        self.logged.clear();
        self.log.checkpoint = checkpoint;
        self.log.truncate(completed).await;
        self.log_dirty().await
    }

    /// Writes the current images of the dirty keys.
    pub(super) async fn repair(&mut self, writer: &mut dyn SinkWriter) -> Result<()> {
        if mem::take(&mut self.dirty).is_empty() {
            return Ok(());
        }
        let images = self.compact_dirty()?;
        self.dirty_images.clear();
        self.replayed = HashSet::new();
        // Without the flushes, an image could cancel a change in the writer's buffer.
        let checkpoint = CheckpointId(self.log.checkpoint);
        writer.prepare(checkpoint).await?;
        for start in (0..images.num_rows()).step_by(REPAIR_BATCH_ROWS) {
            writer.write(images.slice(start, REPAIR_BATCH_ROWS.min(images.num_rows() - start))).await?;
        }
        writer.prepare(checkpoint).await.map(drop)
    }

    async fn inherited_files(&self) -> Result<Vec<LogFile>> {
        let Some(log) = &self.inherited else { return Ok(Vec::new()) };
        if self.log.is_marked_applied().await? {
            return Ok(Vec::new());
        }
        let mut files = log.list().await?;
        files.retain(|file| file.checkpoint >= log.checkpoint);
        Ok(files)
    }

    async fn load(&mut self, files: &[LogFile]) -> Result<()> {
        let mut is_complete = true;
        for file in files {
            let Some(images) = file.read(&self.images.schema).await? else {
                is_complete = false;
                continue;
            };
            self.dirty.extend(self.images.keys(&images).map_err(Error::Rows)?);
            self.dirty_images.push(images);
        }
        if !is_complete {
            self.policy.possible(
                "the undo log is damaged or has other columns, so the table may keep rows from after the restored \
                 checkpoint; compare it with a batch query",
            );
        }
        Ok(())
    }

    fn update_dirty(&mut self, batch: &RecordBatch) -> Result<()> {
        if self.dirty.is_empty() {
            return Ok(());
        }
        let images = self
            .images
            .of(batch, Side::After, &mut |key, _| self.dirty.contains(&key))
            .map_err(Error::Rows)?;
        let replayed = self.replayed.len();
        self.replayed.extend(self.images.keys(&images).map_err(Error::Rows)?);
        if self.replayed.len() > replayed {
            self.last_progress = Instant::now();
        }
        if images.num_rows() > 0 {
            self.dirty_images.push(images);
        }
        if self.dirty_images.iter().map(RecordBatch::num_rows).sum::<usize>() > 2 * self.dirty.len() {
            self.compact_dirty()?;
        }
        Ok(())
    }

    fn compact_dirty(&mut self) -> Result<RecordBatch> {
        self.dirty_images.reverse();
        let newest = self.images.first_of_each_key(&self.dirty_images).map_err(Error::Rows)?;
        self.dirty_images = vec![newest.clone()];
        Ok(newest)
    }

    async fn log_dirty(&mut self) -> Result<()> {
        if self.dirty.is_empty() {
            return Ok(());
        }
        let images = self.compact_dirty()?;
        self.log.append(images, self.subtask, &self.writer_name).await
    }
}

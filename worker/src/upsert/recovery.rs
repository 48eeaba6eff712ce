//! Logs the before images of one subtask's keys, and repairs the keys that a lost attempt has written.
//!
//! The repair waits for the replay. Deleting a key that the replay writes again would lose the row's
//! undeclared columns, and the rows that refer to it.

use std::{collections::HashSet, mem, time::Duration};

use arrow::{array::RecordBatch, compute::concat_batches};
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
    sink::SinkWriter,
    source::Subtask,
};
use thalweg_graph::{
    CheckpointId,
    checkpoint::{AfterBarrier, Barrier},
};
use tokio::time::{Instant, sleep};

use super::{
    images::{ImageExtractor, ImageKind},
    undo_log::{LogFile, UndoLog},
};
use crate::{operator::changelog, own_bytes::batch_bytes, wall_clock::now_ms};

/// How the warnings of a missing repair go on after their cause.
pub(super) const FALSE_ROWS: &str =
    "so the table may keep rows that the query retracts; compare it with a batch query";

/// Beyond this many keys between two barriers, keys are logged again instead of remembered.
const LOGGED_KEYS_MAX: usize = 1 << 20;
/// The limit on a subtask's log if no periodic checkpoint truncates it. A restart holds it in memory.
const UNTRUNCATED_BYTES_MAX: usize = 64 << 20;
pub(super) const REPAIR_DELAY_MIN: Duration = Duration::from_secs(10);
const REPAIR_BATCH_ROWS: usize = 8 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A subtask's log of changed keys, and their repair after a restart.
pub struct UpsertRecovery {
    images: ImageExtractor,
    log: UndoLog,
    /// The log of the job whose retained checkpoint this job has restored.
    pub(super) inherited: Option<UndoLog>,
    subtask: Subtask,
    writer_name: String,
    policy: LossPolicy,
    pub(super) may_delete: bool,
    /// If not, the log is limited in size, and the job runs even if it cannot write the log.
    pub(super) takes_checkpoints: bool,
    /// If not, nothing is logged until the next barrier.
    pub(super) is_logging: bool,
    logged_bytes: usize,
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

impl UpsertRecovery {
    pub(super) fn new(
        images: ImageExtractor,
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
            takes_checkpoints: true,
            is_logging: true,
            logged_bytes: 0,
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
            let mut lost = match self.log.list().await {
                Ok(files) => files,
                Err(error) => return self.stop_logging(error),
            };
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
            self.warn_of_gap().await?;
            self.load(&inherited).await?;
            self.load(&lost).await?;
            self.dirty_images.reverse();
            if is_rescaled {
                self.repair_early(writer).await?;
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
        batches.iter().try_for_each(|batch| self.update_dirty(batch))?;
        if !self.is_logging {
            return Ok(());
        }
        if self.logged.len() > LOGGED_KEYS_MAX {
            self.logged.clear();
        }
        let mut images = Vec::new();
        for batch in batches {
            let mut is_new = |key: u64, exists: bool| self.logged.insert(key) && (exists || self.may_delete);
            images.push(self.images.of(batch, ImageKind::Before, &mut is_new).map_err(Error::Rows)?);
        }
        let images =
            concat_batches(&self.images.schema, &images).map_err(|error| Error::Rows(error.into()))?;
        self.append(images).await
    }

    /// Repairs the dirty keys if the replay is complete, or else logs them for the barrier's checkpoint too.
    pub(super) async fn barrier(
        &mut self,
        barrier: &Barrier,
        completed: u64,
        writer: &mut dyn SinkWriter,
    ) -> Result<()> {
        // A sink cannot tell a complete replay from a stalled one.
        let seems_replayed =
            self.last_progress.elapsed() >= self.repair_delay || self.replayed.len() == self.dirty.len();
        // The log ends with the job, so the table must be right before the savepoint is complete.
        if seems_replayed || barrier.then != AfterBarrier::GoOn {
            self.repair_early(writer).await?;
        }
        self.logged.clear();
        self.is_logging = true;
        self.logged_bytes = 0;
        self.log.checkpoint = barrier.checkpoint.0;
        if let Err(error) = self.log.truncate(completed, self.subtask).await {
            tracing::warn!(error = error.chain(), "old files of an undo log stay until the job ends");
        }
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

    /// Repairs before the end of the input, and warns if that deletes a key which the replay has not reached.
    async fn repair_early(&mut self, writer: &mut dyn SinkWriter) -> Result<()> {
        if self.dirty.is_empty() {
            return Ok(());
        }
        let images = self.compact_dirty()?;
        let (_, weights) = changelog::split(&images).map_err(Error::Rows)?;
        let keys = self.images.keys(&images).map_err(Error::Rows)?;
        if (0..keys.len())
            .any(|row| changelog::weight(&weights, row) < 0 && !self.replayed.contains(&keys[row]))
        {
            self.policy.possible(
                "keys that were written before a failure are deleted, because the replay has not written them again; \
                 if it was stalled, stopped or rescaled, they return without their undeclared columns, so check \
                 those and the rows that referred to them",
            );
        }
        self.repair(writer).await
    }

    async fn append(&mut self, images: RecordBatch) -> Result<()> {
        if images.num_rows() == 0 {
            return Ok(());
        }
        self.logged_bytes += batch_bytes(&images);
        let mut stored = self.log.append(images, self.subtask, &self.writer_name).await;
        if stored.is_ok() && !self.takes_checkpoints && self.logged_bytes > UNTRUNCATED_BYTES_MAX {
            self.is_logging = false;
            stored = self.log.mark_gap(self.log.checkpoint, self.subtask).await;
        }
        stored.or_else(|error| self.stop_logging(error))
    }

    fn stop_logging(&mut self, error: Error) -> Result<()> {
        if self.takes_checkpoints {
            return Err(error);
        }
        self.is_logging = false;
        self.policy.possible(format!(
            "after a restart the table may keep rows that the query retracts; make `execution.checkpointing.dir` \
             writable for the undo log: {}",
            error.chain()
        ));
        Ok(())
    }

    async fn warn_of_gap(&self) -> Result<()> {
        if self.may_delete && self.log.storage.has_lost_files().await? {
            self.policy.possible(format!(
                "the undo log did not fit in the JobManager's memory or was lost with a leader, {FALSE_ROWS}, \
                 and set `execution.checkpointing.interval` and `execution.checkpointing.dir`"
            ));
            return Ok(());
        }
        let mut has_gap = self.log.has_gap().await?;
        if let Some(inherited) = &self.inherited {
            has_gap |= inherited.has_gap().await?;
        }
        if has_gap && self.may_delete {
            self.policy
                .possible(format!("the undo log lacks changes from after the restored state, {FALSE_ROWS}"));
        }
        Ok(())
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
            self.policy.possible(format!("the undo log is damaged or has other columns, {FALSE_ROWS}"));
        }
        Ok(())
    }

    fn update_dirty(&mut self, batch: &RecordBatch) -> Result<()> {
        if self.dirty.is_empty() {
            return Ok(());
        }
        let images = self
            .images
            .of(batch, ImageKind::After, &mut |key, _| self.dirty.contains(&key))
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
        self.append(images).await
    }
}

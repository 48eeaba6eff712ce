//! Decides whether a task's sink has an undo log, and warns of the restores that no log can repair.

use std::{sync::Arc, time::Duration};

use arrow::datatypes::{DataType, SchemaRef};
use datafusion::execution::TaskContext;
use thalweg_connector_core::{
    ConnectorRegistry,
    checkpoint_storage::claim_restore,
    error::Result,
    guarantees::{Fencing, LossPolicy},
    source::Subtask,
};
use thalweg_graph::{TaskDescriptor, VertexOutput, checkpoint::Manifest, options, replay::Replay};
use thalweg_plan::{
    changelog_mode::ChangelogMode,
    connect::Connectors as _,
    stream::{StreamFragment, changelog::is_updating},
};

use super::{
    images::ImageExtractor,
    log_storage::LogStorage,
    recovery::{FALSE_ROWS, REPAIR_DELAY_MIN, UpsertRecovery},
    stable_keys::stable_columns,
    undo_log::UndoLog,
};
use crate::leader::Leader;

impl UpsertRecovery {
    /// Returns `None` unless the task writes the changelog `schema` straight into a table with a key.
    pub async fn of_task(
        task: &TaskDescriptor,
        fragment: &StreamFragment,
        schema: &SchemaRef,
        restored: Option<&Manifest>,
        connectors: &ConnectorRegistry,
        context: &TaskContext,
        leader: &Arc<Leader>,
    ) -> Result<Option<Box<Self>>> {
        let (VertexOutput::Sink(sink), Some(uid)) = (task.output.as_ref(), &fragment.sink) else {
            return Ok(None);
        };
        let is_leased = connectors.sink_guarantees(sink).is_some_and(|sink| sink.fencing == Fencing::Lease);
        let upserts = matches!(connectors.sink_changes(sink), Ok(ChangelogMode::Upsert));
        let keeps_rows = !matches!(sink.table.connector(), "blackhole" | "print");
        let is_second_job = keeps_rows && is_second_job(task, restored, connectors).await;
        if is_second_job && !(is_leased && upserts) {
            LossPolicy::of(&sink.table).possible(
                "another job has already started from the restored state, so rows that it wrote may be \
                 written again; to avoid that, restore the newest checkpoint or savepoint of that job",
            );
        }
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
        let router = connectors.row_router(table)?;
        let may_delete = router.is_some()
            || stable_columns(fragment, context)
                .is_none_or(|stable| key.iter().any(|at| !stable.contains(at)));
        let policy = LossPolicy::of(table);
        let subtask = Subtask { index: task.attempt.subtask.index, parallelism: task.parallelism };
        let interval: Duration = task.options.get(&options::CHECKPOINT_INTERVAL).unwrap_or_default();
        let Some(checkpoints) = &task.checkpoints else { return Ok(None) };
        let replay = Replay::of(&task.options);
        let open = |folder: &str| LogStorage::directory(connectors.file_systems(), folder, uid);
        let own = restored.filter(|manifest| manifest.job == task.attempt.job);
        let foreign = restored.filter(|_| own.is_none()).zip(checkpoints.restored.as_deref());
        let restore_point = own.map_or(0, |manifest| manifest.checkpoint.0);
        let storage = match (interval.is_zero(), replay) {
            (true, Replay::Bounded) if checkpoints.folder.is_empty() => {
                Some(LogStorage::leader(Arc::clone(leader), task.attempt, uid))
            }
            _ if checkpoints.folder.is_empty() => None,
            (false, _) => Some(open(&checkpoints.folder)?),
            (true, Replay::Bounded) => open(&checkpoints.folder).ok(),
            // The repair would delete every key whose rows the sources no longer have.
            (true, _) => None,
        };
        // Subtasks wait for the mark that an inherited log is applied, so it must outlast a leader.
        let inherits = matches!(storage, Some(LogStorage::Directory(_)));
        let is_logging = storage.is_some() && (restored.is_some() || replay != Replay::OnlyFromCheckpoint);
        if may_delete && task.attempt.number > 0 && !is_logging {
            policy.possible(format!(
                "the job has restarted without a checkpoint, {FALSE_ROWS}, and check that \
                 `execution.checkpointing.interval` and `execution.checkpointing.dir` are set"
            ));
        }
        if let Some((manifest, url)) = foreign.filter(|_| may_delete && subtask.index == 0) {
            let is_repaired =
                manifest.stops_job || (!manifest.savepoint && inherits && url.contains("/chk-"));
            if is_second_job || !is_repaired {
                policy.possible(format!(
                    "another job may have written to it after the restored state, {FALSE_ROWS}"
                ));
            }
        }
        let Some(log) = storage.map(|storage| UndoLog::new(storage, restore_point)) else { return Ok(None) };
        let not_null = columns.filter(|at| table.is_not_null(schema.field(*at).name())).collect();
        let images = ImageExtractor { schema: Arc::clone(schema), key, router, not_null };
        let mut recovery = Self::new(images, log, subtask, task.attempt.number, policy);
        recovery.may_delete = may_delete;
        recovery.is_logging = is_logging;
        recovery.takes_checkpoints = !interval.is_zero();
        recovery.repair_delay = match replay {
            Replay::Bounded => Duration::MAX,
            _ => REPAIR_DELAY_MIN.max(interval.saturating_mul(2)),
        };
        if let Some((manifest, url)) = foreign.filter(|(manifest, _)| inherits && !manifest.savepoint)
            && let Some((folder, _)) = url.rsplit_once("/chk-")
        {
            recovery.inherited = Some(UndoLog::new(open(folder)?, manifest.checkpoint.0));
        }
        Ok(Some(Box::new(recovery)))
    }
}

/// Returns whether another job has started from the same state. Only a sink's first subtask finds out.
async fn is_second_job(
    task: &TaskDescriptor,
    restored: Option<&Manifest>,
    connectors: &ConnectorRegistry,
) -> bool {
    let job = task.attempt.job;
    let is_foreign = restored.is_some_and(|manifest| manifest.job != job);
    let url = task.checkpoints.as_ref().and_then(|checkpoints| checkpoints.restored.as_deref());
    let Some(url) = url.filter(|_| is_foreign && task.attempt.subtask.index == 0) else { return false };
    // A savepoint may be in a directory that is read-only.
    !claim_restore(connectors.file_systems(), url, job).await.unwrap_or(true)
}

//! Drops replication slots: those of a job that has ended, and one that `drop_replication_slot` names.

use arrow::{array::RecordBatch, datatypes::Schema};
use async_trait::async_trait;
use thalweg_connector_core::{
    Environment, checkpoint_storage,
    connector::{Committer, TableSink},
    error::{Error, Result},
    guarantees::{SinkGuarantees, warn},
    source::SplitPosition,
    writer::{CommitOutcome, OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    CheckpointId, JobId,
    change_log::LAST_CHECKPOINT,
    table::{Committable, SinkDescriptor},
};
use thalweg_plan::connect::DROPPED_SLOT;

use super::{options::CdcOptions, state::ReaderState};

const ACTION: &str = "drop the replication slot";

/// The sink of a job without rows, and the committer that drops the slots.
pub struct SlotRemoval;

#[async_trait]
impl TableSink for SlotRemoval {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::ATOMIC
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        match sink.table.options.contains_key(DROPPED_SLOT) {
            true => Ok(()),
            false => {
                Err(Error::Unsupported("connector `postgres-cdc` can be read but not written".to_owned()))
            }
        }
    }

    async fn open_writer(&self, _env: &Environment, _request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(Self))
    }
}

#[async_trait]
impl SinkWriter for SlotRemoval {
    async fn write(&mut self, _batch: RecordBatch) -> Result<()> {
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        Ok(SinkOutcome::default())
    }

    async fn abort(self: Box<Self>) {}
}

#[async_trait]
impl Committer for SlotRemoval {
    async fn commit(
        &self,
        env: &Environment,
        _job: JobId,
        sink: &SinkDescriptor,
        _committables: &[Committable],
    ) -> Result<CommitOutcome> {
        let Some(name) = sink.table.options.get(DROPPED_SLOT) else { return Ok(CommitOutcome::default()) };
        let database = CdcOptions::revealed(env, &sink.table)?.database;
        let dropped = database.connect().await?.drop_slot(name, None).await;
        // A new leader repeats the commit, so a missing slot is no error.
        if !dropped.map_err(|error| database.failed(ACTION, name, error))? {
            warn(&format!(
                "the database has no replication slot `{name}`; `pg_replication_slots` lists them"
            ));
        }
        Ok(CommitOutcome::default())
    }

    async fn abort(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        let Some(url) = sink.table.options.get(LAST_CHECKPOINT) else { return Ok(()) };
        let options = CdcOptions::revealed(env, &sink.table)?;
        // A slot that `slot.name` names may be another job's, until a checkpoint shows that this one has read it.
        let mut slots = vec![(options.log_settings(&[], job, true).default_slot, None)];
        if !url.is_empty() {
            let manifest = checkpoint_storage::read(&env.file_systems, url).await?;
            let sources = manifest.subtasks.into_iter().filter_map(|(_, snapshot)| snapshot.source);
            for stored in sources.flat_map(|source| source.positions) {
                let position = SplitPosition { split: stored.split, position: stored.position };
                let state = ReaderState::decode(&[position]).ok().flatten();
                slots.extend(state.map(|state| (state.log.name, Some(state.log.server))));
            }
        }
        let connection = options.database.connect().await?;
        for (name, server) in slots {
            let dropped = connection.drop_slot(&name, server.as_deref()).await;
            dropped.map_err(|error| options.database.failed(ACTION, &name, error))?;
        }
        Ok(())
    }
}

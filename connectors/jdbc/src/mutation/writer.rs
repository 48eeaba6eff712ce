//! Creates and fills a staging table in one transaction, so that an attempt that fails leaves nothing.

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use thalweg_connector_core::{
    committable,
    error::Result,
    writer::{SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    CheckpointId, JobId,
    table::{Committable, TableDescriptor},
};
use tokio_postgres::Statement;
use uuid::Uuid;

use super::staged::Staged;
use crate::{
    options::JdbcOptions,
    session::Session,
    sink::target::{columns, parameters, rows},
};

/// What errors say that the writer tried to do.
const ACTION: &str = "create a staging table for";

/// Opens a writer for rows of `schema`: the row id, then the assigned columns.
pub async fn open(table: &TableDescriptor, job: JobId, schema: &SchemaRef) -> Result<Box<dyn SinkWriter>> {
    let session = Session::open(&JdbcOptions::of(table)?).await?;
    let failed = |error| session.failed(ACTION, error);
    // Half of a UUID keeps the name within PostgreSQL's 63 bytes.
    let name = format!("{}{:x}", Staged::prefix(job), Uuid::new_v4().as_u64_pair().1);
    let source = rows(schema, &Vec::from_iter(0..schema.fields().len()))?;
    let no_rows = columns(&RecordBatch::new_empty(schema.clone()))?;
    session.client.batch_execute("BEGIN").await.map_err(failed)?;
    let create = format!("CREATE UNLOGGED TABLE {name} AS SELECT * FROM {source}");
    session.client.execute(&create, &parameters(&no_rows)).await.map_err(failed)?;
    let insert = session
        .client
        .prepare(&format!("INSERT INTO {name} SELECT * FROM {source}"))
        .await
        .map_err(failed)?;
    let assigned = schema.fields().iter().skip(1).map(|field| field.name().clone()).collect();
    Ok(Box::new(StagingWriter {
        session,
        insert,
        staged: Staged { table: name, assigned, rows: 0 },
        bytes_written: 0,
    }))
}

struct StagingWriter {
    session: Session,
    insert: Statement,
    staged: Staged,
    bytes_written: u64,
}

#[async_trait]
impl SinkWriter for StagingWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let columns = columns(&batch)?;
        let inserted = self.session.client.execute(&self.insert, &parameters(&columns)).await;
        self.staged.rows += inserted.map_err(|error| self.session.failed(ACTION, error))?;
        self.bytes_written += columns.iter().map(|column| column.bytes() as u64).sum::<u64>();
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        // With the row count, PostgreSQL can choose between fetching single rows and scanning the table.
        let finish = format!("ANALYZE {} (c0); COMMIT", self.staged.table);
        self.session
            .client
            .batch_execute(&finish)
            .await
            .map_err(|error| self.session.failed(ACTION, error))?;
        Ok(SinkOutcome {
            committable: Some(committable::encode(&self.staged)?),
            bytes_written: self.bytes_written,
        })
    }

    async fn abort(self: Box<Self>) {}
}

//! Removes the columns that an `INSERT` does not list from its rows, so that the database fills or keeps them.

use std::sync::Arc;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use thalweg_connector_core::{
    error::{Error, Result},
    writer::{OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_graph::{CheckpointId, table::Committable};
use thalweg_plan::inferred_columns::UNLISTED;

use crate::{options::JdbcOptions, sink};

/// Opens the writer of the listed columns.
pub async fn open(options: JdbcOptions, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
    let Some(unlisted) = request.sink.table.options.get(UNLISTED) else {
        return sink::open(options, request).await;
    };
    let unlisted: Vec<usize> = unlisted.split(',').filter_map(|position| position.parse().ok()).collect();
    let schema = request.schema.project(&kept(request.schema.fields().len(), &unlisted));
    let schema = Arc::new(schema.map_err(|error| Error::Rows(error.into()))?);
    let writer = sink::open(options, OpenWriter { schema, ..request }).await?;
    Ok(Box::new(ListedColumns { unlisted, writer }))
}

fn kept(width: usize, unlisted: &[usize]) -> Vec<usize> {
    (0..width).filter(|position| !unlisted.contains(position)).collect()
}

struct ListedColumns {
    unlisted: Vec<usize>,
    writer: Box<dyn SinkWriter>,
}

#[async_trait]
impl SinkWriter for ListedColumns {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let batch = batch.project(&kept(batch.num_columns(), &self.unlisted));
        self.writer.write(batch.map_err(|error| Error::Rows(error.into()))?).await
    }

    async fn prepare(&mut self, checkpoint: CheckpointId) -> Result<Option<Committable>> {
        self.writer.prepare(checkpoint).await
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        self.writer.finish().await
    }

    async fn abort(self: Box<Self>) {
        self.writer.abort().await;
    }
}

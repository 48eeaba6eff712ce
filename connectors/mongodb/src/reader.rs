//! Reads a collection in a streaming job.
//!
//! A split's position is the range of `_id`s that is left. A restored job takes its splits from the checkpoint
//! and not from its plan, whose sample may differ. So it repeats no document and skips none, even if the
//! collection or the parallelism has changed.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use bson::Bson;
use futures::{StreamExt as _, TryStreamExt as _, stream::BoxStream};
use thalweg_connector_core::{
    batch_limit::BatchLimit,
    error::{Error, Result},
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_database::table::positions_of;

use crate::{
    collection::Collection,
    cursor::{Cursor, IdRange, Query},
};

/// Reads one subtask's ranges, one after another.
pub struct RangeReader {
    collection: Arc<Collection>,
    query: Arc<Query>,
    schema: SchemaRef,
    batch_rows: u32,
    /// Each split's name and what is left of it. `None` once it has ended.
    splits: Vec<(String, Option<IdRange>)>,
    announced: usize,
    current: usize,
    limit: BatchLimit,
    batches: Option<BoxStream<'static, Result<(RecordBatch, Bson)>>>,
}

impl RangeReader {
    /// Creates the reader of an ordered query.
    pub fn new(collection: Collection, query: Query, request: &OpenReader<'_>) -> Result<Self> {
        let splits = match request.restored.filter(|restored| !restored.is_empty()) {
            Some(restored) => {
                let own = positions_of(request.subtask, restored).into_iter();
                own.map(|at| Ok((at.split.clone(), restored_range(at)?))).collect::<Result<_>>()?
            }
            None => (request.splits.iter())
                .map(|split| Ok((split.display.clone(), Some(IdRange::decode(&split.descriptor)?))))
                .collect::<Result<_>>()?,
        };
        Ok(Self {
            batch_rows: request.batch_rows.clamp(1, collection.options.fetch_rows as usize) as u32,
            collection: Arc::new(collection),
            query: Arc::new(query),
            schema: Arc::clone(&request.schema),
            splits,
            announced: 0,
            current: 0,
            limit: BatchLimit::default(),
            batches: None,
        })
    }
}

fn restored_range(at: &SplitPosition) -> Result<Option<IdRange>> {
    let range = (!at.position.is_empty()).then(|| IdRange::decode(&at.position)).transpose();
    range.map_err(|_| {
        Error::Invalid(format!(
            "the position of `{}` is no range of `_id`s; restore with the `scan.partition.strategy` that the job had",
            at.split
        ))
    })
}

#[async_trait]
impl SourceReader for RangeReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        // All splits begin first, so that the watermark waits for those that are still unread.
        if let Some((name, _)) = self.splits.get(self.announced) {
            let event = SourceEvent::Begin { split: self.announced as u32, name: name.clone() };
            self.announced += 1;
            return Ok(Some(event));
        }
        let split = self.current as u32;
        let Some((_, left)) = self.splits.get_mut(self.current) else { return Ok(None) };
        if let Some(range) = left {
            let batches = self.batches.get_or_insert_with(|| {
                let mut cursor = Cursor::new(&self.collection, &self.query, range.clone(), &self.schema);
                cursor.options.batch_size = Some(self.batch_rows);
                cursor.keyed_batches(self.limit.clone()).boxed()
            });
            if let Some((batch, last_id)) = batches.try_next().await? {
                range.after = Some(last_id);
                return Ok(Some(SourceEvent::Rows { split, batch }));
            }
        }
        (*left, self.batches) = (None, None);
        self.current += 1;
        Ok(Some(SourceEvent::End { split }))
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.limit.set(rows);
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(name, left): &(String, Option<IdRange>)| {
            let position = left.as_ref().map(IdRange::encode).transpose()?.unwrap_or_default();
            Ok(SplitPosition { split: name.clone(), position: position.into() })
        };
        self.splits.iter().map(position).collect()
    }
}

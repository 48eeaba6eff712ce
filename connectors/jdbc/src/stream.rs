//! Reads a `jdbc` table in a streaming job. A restored job resumes after the last primary key, in a newer
//! snapshot. Without a key it skips as many rows as it had emitted, and warns.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{FutureExt as _, TryStreamExt as _, future::BoxFuture, stream::BoxStream};
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_graph::source::Split;

use crate::{
    driver::{DriverResult, ErrorKind, Select},
    options::JdbcOptions,
    position::{ResumePosition, rows_after, sorted_by_key},
    reader::Scan,
};

/// Reads one subtask's splits, one after another.
pub struct JdbcReader {
    scan: Arc<Scan>,
    policy: LossPolicy,
    batch_rows: usize,
    splits: Vec<(Split, ResumePosition)>,
    announced: usize,
    current: usize,
    /// Kept here, so that cancelling `next` does not start the query again.
    opening: Option<BoxFuture<'static, Result<SplitQuery>>>,
    query: Option<SplitQuery>,
}

impl JdbcReader {
    pub fn new(options: JdbcOptions, request: &OpenReader<'_>) -> Result<Self> {
        let policy = LossPolicy::of(&request.scan.table);
        let restored = request.restored.unwrap_or_default();
        let mut splits = Vec::new();
        let mut has_new_split = false;
        for split in request.splits {
            let found = restored.iter().find(|at| at.split == split.display);
            has_new_split |= found.is_none();
            splits.push((split.clone(), found.map_or(Ok(ResumePosition::Count(0)), ResumePosition::decode)?));
        }
        if has_new_split && !restored.is_empty() {
            policy.possible(
                "a split has no saved position and is read from its start, which may repeat rows; restore with \
                 the `table-name` and the `scan.partition.*` options that the job had",
            );
        }
        let scan = Arc::new(Scan::new(options, request.scan, &request.schema));
        let batch_rows = request.batch_rows.max(1);
        Ok(Self { scan, policy, batch_rows, splits, announced: 0, current: 0, opening: None, query: None })
    }
}

#[async_trait]
impl SourceReader for JdbcReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        // All splits begin first, so that the watermark waits for those that are still unread.
        if let Some((split, _)) = self.splits.get(self.announced) {
            let event = SourceEvent::Begin { split: self.announced as u32, name: split.display.clone() };
            self.announced += 1;
            return Ok(Some(event));
        }
        let number = self.current as u32;
        let Some((split, position)) = self.splits.get_mut(self.current) else { return Ok(None) };
        if self.query.is_none() && *position != ResumePosition::End {
            let opening = self.opening.get_or_insert_with(|| {
                SplitQuery::open(
                    Arc::clone(&self.scan),
                    self.policy.clone(),
                    split.descriptor.clone(),
                    position.clone(),
                )
                .boxed()
            });
            let opened = opening.await;
            self.opening = None;
            self.query = Some(opened?);
        }
        if let Some(query) = &mut self.query {
            let rows = query.next(self.batch_rows).await;
            if let Some(rows) = rows.map_err(self.scan.options.failed("read table"))? {
                let schema = Arc::clone(&self.scan.schema);
                let (values, key) = rows.columns().split_at(schema.fields().len());
                *position = query.position(key);
                let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
                let batch = RecordBatch::try_new_with_options(schema, values.to_vec(), &options);
                let batch = batch.map_err(|error| Error::Rows(error.into()))?;
                return Ok(Some(SourceEvent::Rows { split: number, batch }));
            }
        }
        *position = ResumePosition::End;
        self.query = None;
        self.current += 1;
        Ok(Some(SourceEvent::End { split: number }))
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.batch_rows = rows;
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let encoded = |(split, position): &(Split, ResumePosition)| {
            Ok(SplitPosition { split: split.display.clone(), position: position.encode()? })
        };
        self.splits.iter().map(encoded).collect()
    }
}

/// The running query of a split.
struct SplitQuery {
    batches: BoxStream<'static, DriverResult<RecordBatch>>,
    /// The names of the key's columns, whose texts end each row. Empty if positions count rows.
    key: Vec<String>,
    /// The rows that were emitted before the restore, and are read again.
    skipped: u64,
    /// The rows that were emitted or skipped.
    rows: u64,
    /// What is left of the last batch.
    rest: Option<RecordBatch>,
}

impl SplitQuery {
    async fn open(
        scan: Arc<Scan>,
        policy: LossPolicy,
        split: Bytes,
        position: ResumePosition,
    ) -> Result<Self> {
        let options = &scan.options;
        let dialect = options.database.dialect;
        let (mut connection, select) = scan.connect(&split).await?;
        let select = Select { is_resumable: true, ..select };
        let mut sorted = sorted_by_key(dialect, &select);
        let mut skipped = 0;
        match &position {
            ResumePosition::After(last) => {
                if let Some((sorted, key)) = &mut sorted
                    && let Some(condition) = rows_after(dialect, key, last)
                {
                    sorted.conditions.push(condition);
                } else {
                    policy.found(
                        "its primary key in the database has changed, so the scan would start again and repeat \
                         rows; give it the former key",
                    )?;
                }
            }
            ResumePosition::Count(rows @ 1..) => {
                policy.possible(format!(
                    "the restored scan has no key to resume by and skips {rows} rows, which misses or repeats \
                     rows if the table has changed; if it has, run the job from the start"
                ));
                skipped = *rows;
                sorted = None;
            }
            _ if !options.may_sort_by_key => sorted = None,
            _ => {}
        }
        if let Some((sorted, _)) = sorted {
            match connection.scan(sorted).await {
                Ok(batches) => {
                    let key = select.table.primary_key.clone();
                    return Ok(Self { batches, key, skipped, rows: 0, rest: None });
                }
                // The user may have privileges only on other columns than the key's.
                Err(error) if error.kind == ErrorKind::Denied && position == ResumePosition::Count(0) => {}
                Err(error) => return Err(options.failed("read table")(error)),
            }
            connection = options.database.connect().await?;
        }
        let batches = connection.scan(select).await.map_err(options.failed("read table"))?;
        Ok(Self { batches, key: Vec::new(), skipped, rows: 0, rest: None })
    }

    /// Returns the next rows. It is cancel safe.
    async fn next(&mut self, rows_max: usize) -> DriverResult<Option<RecordBatch>> {
        loop {
            if self.rest.is_none() {
                self.rest = self.batches.try_next().await?;
            }
            let Some(batch) = self.rest.take() else { return Ok(None) };
            let start = batch.num_rows().min(self.skipped.saturating_sub(self.rows) as usize);
            let end = batch.num_rows().min(start.saturating_add(rows_max));
            self.rows += end as u64;
            self.rest = (end < batch.num_rows()).then(|| batch.slice(end, batch.num_rows() - end));
            if start < end {
                return Ok(Some(batch.slice(start, end - start)));
            }
        }
    }

    /// Returns the position after the rows that were returned last, whose key columns are `key`.
    fn position(&self, key: &[ArrayRef]) -> ResumePosition {
        if key.is_empty() {
            return ResumePosition::Count(self.rows);
        }
        let last = key.iter().map(|texts| texts.as_string_view().value(texts.len() - 1).to_owned());
        ResumePosition::After(self.key.iter().cloned().zip(last).collect())
    }
}

//! Plans a scan as one split for each region, and reads the splits.
//!
//! A split holds ranges of keys and names no region, so it stays valid when regions split, merge or move.

use std::collections::BTreeMap;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use bytes::Bytes;
use datafusion::execution::SendableRecordBatchStream;
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use prost::Message;
use thalweg_connector_core::{
    Environment,
    batch_limit::BatchLimit,
    error::{Error, Result},
    guarantees::LossPolicy,
    source::OpenScan,
};
use thalweg_database::table::{ScanPlan, ScanPlanner, ScanRequest, read_splits};
use thalweg_graph::source::Split;
use thalweg_hbase_client::{KeyRange, Scanner, Selection};
use thalweg_plan::exec::ConnectorScan;

use crate::{copy_check::CopyCheck, key_ranges, rows::RowDecoder, shape::Shape, table::Table};

#[derive(Message)]
struct Descriptor {
    #[prost(message, repeated, tag = "1")]
    ranges: Vec<KeyRange>,
}

#[derive(Debug)]
pub struct Planner(pub Environment);

#[async_trait]
impl ScanPlanner for Planner {
    async fn plan(&self, request: ScanRequest<'_>) -> Result<ScanPlan> {
        let table = Table::open(&self.0, request.table)?;
        let ranges = key_ranges::of(request.filter, &Shape::of(request.table)?.key);
        let regions = table.client.regions().await.map_err(|error| table.failed("read", &error))?;
        // Cutting at the start keys alone covers each key once, even if the list was read during a split.
        let mut hosts = BTreeMap::from([(Bytes::new(), None)]);
        hosts.extend(regions.iter().map(|region| (region.keys.start.clone(), region.host())));
        let ends = hosts.keys().skip(1).cloned().chain([Bytes::new()]);
        let splits = hosts.iter().zip(ends).filter_map(|((start, host), end)| {
            let ranges = key_ranges::within(&ranges, &KeyRange { start: start.clone(), end });
            Some(Split {
                // Checkpoints know a split by its name, so the keys are not truncated.
                display: format!(
                    "{}[{}..{}]",
                    table.name,
                    ranges.first()?.start.escape_ascii(),
                    ranges.last()?.end.escape_ascii()
                ),
                descriptor: encoded(ranges),
                size_bytes: 1,
                hosts: host.iter().map(ToString::to_string).collect(),
            })
        });
        let splits: Vec<Split> = splits.collect();
        if splits.len() > 1 {
            LossPolicy::of(request.table).possible(
                "its regions share no snapshot; if others write meanwhile, the scan may see a part of their \
                 changes",
            );
        }
        Ok(ScanPlan { splits, ..ScanPlan::default() })
    }
}

/// Encodes the ranges of a split, or of its position.
pub fn encoded(ranges: Vec<KeyRange>) -> Bytes {
    Descriptor { ranges }.encode_to_vec().into()
}

pub fn decoded(descriptor: &[u8]) -> Result<Vec<KeyRange>> {
    let failed = |error| Error::Internal(format!("cannot decode a split of HBase: {error}"));
    Ok(Descriptor::decode(descriptor).map_err(failed)?.ranges)
}

pub fn open(env: &Environment, request: &OpenScan<'_>) -> Result<SendableRecordBatchStream> {
    let batch_rows = request.context.session_config().batch_size();
    let scan = Scan::new(env, request.scan, request.schema.clone(), batch_rows)?;
    Ok(read_splits(request, move |split| {
        let pages =
            decoded(&split.descriptor).map(|ranges| scan.pages(&ranges, false).map_ok(|page| page.batch));
        stream::iter([pages]).try_flatten()
    }))
}

/// What the splits of one scan have in common.
pub struct Scan {
    table: Table,
    shape: Shape,
    copy_check: Option<CopyCheck>,
    schema: SchemaRef,
    read_fields: Vec<Option<Vec<String>>>,
    limit: usize,
    batch_rows: usize,
}

/// The rows of one response, and their keys if those were asked for.
struct Page {
    batch: RecordBatch,
    row_keys: Vec<Bytes>,
}

impl Scan {
    pub fn new(
        env: &Environment,
        scan: &ConnectorScan,
        schema: SchemaRef,
        batch_rows: usize,
    ) -> Result<Self> {
        let (table, shape) = (Table::open(env, &scan.table)?, Shape::of(&scan.table)?);
        let (read_fields, limit) = (scan.read_fields.clone(), scan.limit.unwrap_or(usize::MAX));
        let copy_check = CopyCheck::of(&scan.table, &shape);
        Ok(Self { table, shape, copy_check, schema, read_fields, limit, batch_rows: batch_rows.min(limit) })
    }

    /// Reads one split of a stream, in batches within `limit`, each with the key of its last row.
    pub fn keyed_batches(
        &self,
        ranges: &[KeyRange],
        limit: BatchLimit,
    ) -> BoxStream<'static, Result<(RecordBatch, Bytes)>> {
        let parts =
            move |page: Page| stream::iter(limit.keyed_parts(page.batch, page.row_keys).map(Ok::<_, Error>));
        self.pages(ranges, true).map_ok(parts).try_flatten().boxed()
    }

    /// Reads the ranges of one split, in the order of their keys.
    fn pages(&self, ranges: &[KeyRange], needs_keys: bool) -> BoxStream<'static, Result<Page>> {
        let (mut decoder, selection) =
            RowDecoder::new(&self.table, &self.shape, self.schema.clone(), &self.read_fields);
        decoder.copy_check = self.copy_check.clone();
        decoder.row_keys = needs_keys.then(Vec::new);
        let selection = if self.copy_check.is_some() { Selection::default() } else { selection };
        let scanner = Scanner::new(self.table.client.clone(), &selection, ranges, self.batch_rows);
        let reader = SplitReader { table: self.table.clone(), scanner, decoder, rows_left: self.limit };
        stream::try_unfold(reader, SplitReader::next).boxed()
    }
}

struct SplitReader {
    table: Table,
    scanner: Scanner,
    decoder: RowDecoder,
    rows_left: usize,
}

impl SplitReader {
    async fn next(mut self) -> Result<Option<(Page, Self)>> {
        if self.rows_left == 0 {
            return Ok(None);
        }
        let blocks = self.scanner.next().await.map_err(|error| self.table.failed("read", &error))?;
        let Some(blocks) = blocks else { return Ok(None) };
        let batch = self.decoder.decode(&blocks)?;
        self.rows_left = self.rows_left.saturating_sub(batch.num_rows());
        let row_keys = self.decoder.row_keys.as_mut().map(std::mem::take).unwrap_or_default();
        Ok(Some((Page { batch, row_keys }, self)))
    }
}

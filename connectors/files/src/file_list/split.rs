//! Carries a scan's files from the planner to the tasks, and reads them there.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use datafusion::{
    common::ScalarValue, error::DataFusionError, execution::SendableRecordBatchStream,
    physical_expr::conjunction_opt, physical_plan::stream::RecordBatchStreamAdapter,
};
use datafusion_proto::protobuf;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use prost::Message;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    source::OpenScan,
};
use thalweg_graph::source::Split;
use thalweg_plan::exec::codec;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    deletes::LoadDeletes,
    description::{DataFile, FileLayout, ScanColumns},
    reader::FileReader,
};
use crate::reader::limited;

/// The settings that all splits of a scan share.
#[derive(Serialize, Deserialize)]
pub(super) struct SharedSettings {
    pub columns: ScanColumns,
    pub layout: FileLayout,
    /// Encoded expressions over all columns, by which row groups may be skipped.
    pub filters: Vec<Bytes>,
}

/// A byte range of a [`DataFile`].
#[derive(Clone, PartialEq, Message)]
struct SplitMessage {
    #[prost(string, tag = "1")]
    url: String,
    #[prost(uint64, tag = "2")]
    bytes: u64,
    #[prost(int64, tag = "3")]
    modified_ms: i64,
    #[prost(string, optional, tag = "4")]
    e_tag: Option<String>,
    #[prost(uint64, optional, tag = "5")]
    rows: Option<u64>,
    #[prost(message, repeated, tag = "6")]
    constants: Vec<protobuf::ScalarValue>,
    #[prost(string, optional, tag = "7")]
    deletes: Option<String>,
    #[prost(uint64, tag = "8")]
    start: u64,
    #[prost(uint64, tag = "9")]
    end: u64,
}

/// Reads the splits of a scan that [`FileScan`](super::FileScan) planned.
pub fn open_scan(
    env: &Environment,
    request: OpenScan<'_>,
    deletes: Option<Arc<dyn LoadDeletes>>,
) -> Result<SendableRecordBatchStream> {
    let OpenScan { scan, splits, schema, context, skipped } = request;
    let SharedSettings { columns, layout, filters } =
        serde_json::from_slice(&scan.taken).map_err(internal)?;
    let all = columns.schema()?;
    let filters = filters.iter().filter_map(|filter| codec::decode_expr(filter, &all, context).ok());
    let batch_rows = context.session_config().batch_size();
    let mut reader = FileReader::new(env, columns, scan.projection.clone(), batch_rows, deletes)?;
    reader.filter = scan.filter.clone();
    reader.predicate = conjunction_opt(filters);
    (reader.output, reader.skipped) = (Arc::clone(&schema), skipped);
    let layout = Arc::new(layout);
    let splits = splits.iter().map(|split| decode(split, &layout)).collect::<Result<Vec<_>>>()?;
    let rows = stream::iter(splits).flat_map(move |(file, range)| reader.read_range(file, range, 0));
    let rows = limited(rows.map_ok(|rows| rows.batch).boxed(), scan.limit).map_err(DataFusionError::from);
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, rows)))
}

pub(super) fn encode(file: &DataFile, Range { start, end }: Range<u64>, hosts: Vec<String>) -> Result<Split> {
    let DataFile { url, bytes, modified_ms, e_tag, rows, constants, deletes, .. } = file.clone();
    let constants =
        constants.iter().map(protobuf::ScalarValue::try_from).collect::<Result<_, _>>().map_err(internal)?;
    // Checkpoints know a split by its name, and other deletes leave other rows.
    let version = deletes.as_ref().map(|deletes| format!("?deletes={:x}", xxh3_64(deletes.as_bytes())));
    let display = format!("{url}{}[{start}..{end}]", version.unwrap_or_default());
    let message = SplitMessage { url, bytes, modified_ms, e_tag, rows, constants, deletes, start, end };
    Ok(Split { display, descriptor: message.encode_to_vec().into(), size_bytes: end - start, hosts })
}

fn decode(split: &Split, layout: &Arc<FileLayout>) -> Result<(DataFile, Range<u64>)> {
    let SplitMessage { url, bytes, modified_ms, e_tag, rows, constants, deletes, start, end } =
        SplitMessage::decode(split.descriptor.as_ref()).map_err(internal)?;
    let constants =
        constants.iter().map(ScalarValue::try_from).collect::<Result<_, _>>().map_err(internal)?;
    let layout = Arc::clone(layout);
    Ok((DataFile { url, bytes, modified_ms, e_tag, rows, layout, constants, deletes }, start..end))
}

pub(super) fn internal(error: impl std::fmt::Display) -> Error {
    Error::Internal(format!("a scan of files cannot be passed to a task: {error}"))
}

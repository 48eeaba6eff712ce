//! Divides the files that DataFusion does not scan into splits, and assigns them to plan partitions.
//!
//! A split is a byte range if the format is splittable, and a whole file otherwise.

use std::ops::Range;

use arrow::datatypes::SchemaRef;
use datafusion::{
    catalog::Session,
    common::{ColumnStatistics, Statistics, stats::Precision},
};
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
    storage::FileSystem,
};
use thalweg_formats::{FileFormat, compression::Compression, csv, hive_text, version::FileVersion};
use thalweg_graph::source::Split;
use thalweg_plan::locality::{self, BatchJob, CutAtBlocks};

/// The maximum split size for splittable files.
const SPLIT_BYTES_MAX: u64 = 64 << 20;
/// The limits of the split size for CSV records that may span lines. They are high, because in a file without
/// quotes each split has to look far back.
const MULTI_LINE_BYTES_MIN: u64 = 8 << 20;
const MULTI_LINE_BYTES_MAX: u64 = 512 << 20;
/// The maximum number of concurrent block location requests.
const LOCATION_CONCURRENCY: usize = 8;
/// A scan of more files than this skips locality, which costs one request per file.
const LOCATED_FILES_MAX: usize = 2048;

/// A split descriptor: a byte range of one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSplit {
    pub url: String,
    /// The start offset, inclusive.
    pub start: u64,
    /// The end offset, exclusive.
    pub end: u64,
    /// The size of the whole file.
    pub file_bytes: u64,
    /// The partition values followed by the metadata values, as strings. `None` is NULL.
    pub constants: Vec<Option<String>>,
    /// `None` in the plans of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<FileVersion>,
}

impl FileSplit {
    /// Deserializes the descriptor of a split.
    pub fn decode(split: &Split) -> Result<Self> {
        serde_json::from_slice(&split.descriptor).map_err(|error| {
            Error::Internal(format!("the split `{}` cannot be decoded: {error}", split.display))
        })
    }

    /// Serializes the descriptor into a split that prefers to run on `hosts`.
    pub fn encode(&self, hosts: Vec<String>) -> Result<Split> {
        let descriptor = serde_json::to_vec(self).map_err(|error| Error::Internal(error.to_string()))?;
        let display = format!("{}[{}..{}]", self.url, self.start, self.end);
        Ok(Split { display, descriptor: descriptor.into(), size_bytes: self.end - self.start, hosts })
    }
}

/// Cuts the files of one scan into ranges.
pub(super) struct Splitter<'a> {
    pub session: &'a dyn Session,
    pub file_system: &'a dyn FileSystem,
    pub format: FileFormat,
    pub options: TableOptions<'a>,
    /// Whether rows must be counted from the start of their file.
    pub keeps_whole: bool,
    pub limit: Option<usize>,
}

impl Splitter<'_> {
    /// Assigns the splits of files, given by path and size, to the plan's partitions by size and by host.
    /// `encode` gets a file's index, a range of it, and the hosts that have that range.
    pub async fn assign(
        &self,
        files: &[(&str, u64)],
        encode: impl Fn(usize, Range<u64>, Vec<String>) -> Result<Split>,
    ) -> Result<Vec<Vec<Split>>> {
        let partitions = self.session.config().target_partitions();
        let total: u64 = files.iter().map(|(_, bytes)| bytes).sum();
        let bytes_max = self.split_bytes(total / partitions.max(1) as u64 + 1);
        // No range may then span blocks that have different hosts.
        let cuts_at_blocks = self.session.config().get_extension::<CutAtBlocks>().is_some();
        let locate = |index: usize| async move {
            match files.len() <= LOCATED_FILES_MAX {
                true => (index, self.file_system.block_hosts(files[index].0).await.unwrap_or_default()),
                false => (index, Vec::new()),
            }
        };
        let mut located = stream::iter(0..files.len()).map(locate).buffered(LOCATION_CONCURRENCY);
        let mut splits = Vec::new();
        while let Some((index, blocks)) = located.next().await {
            let ((path, bytes), cut_at) =
                (files[index], if cuts_at_blocks { blocks.as_slice() } else { &[] });
            let ranges = match bytes_max.filter(|_| self.can_seek(path)) {
                Some(bytes_max) => locality::cut(0, bytes, bytes_max, cut_at),
                None => vec![(0, bytes)],
            };
            for (start, end) in ranges {
                splits.push(encode(index, start..end, locality::best_hosts(&blocks, start, end))?);
            }
        }
        let count = partitions.min(splits.len());
        Ok(locality::group(splits, count))
    }

    /// Returns the `columns` on which the scan applies conditions, if it takes any. A stream takes none,
    /// because its saved positions count all rows.
    pub fn filterable(&self, columns: &SchemaRef) -> Option<Vec<String>> {
        let is_batch = self.session.config().get_extension::<BatchJob>().is_some();
        let flat = columns.fields().iter().filter(|field| !field.data_type().is_nested());
        (is_batch && self.format == FileFormat::Orc && self.limit.is_none())
            .then(|| flat.map(|field| field.name().clone()).collect())
    }

    /// Returns the maximum split size if each partition is to read `share` bytes, or `None` to keep files
    /// whole.
    fn split_bytes(&self, share: u64) -> Option<u64> {
        match self.format {
            _ if self.keeps_whole => None,
            FileFormat::Csv if csv::rows_may_span_lines(self.options) => {
                let equal_parts = share.div_ceil(share.div_ceil(MULTI_LINE_BYTES_MAX));
                let cuts = self.cuts_multi_line() && csv::has_clear_syntax(self.options);
                cuts.then_some(equal_parts.max(MULTI_LINE_BYTES_MIN))
            }
            FileFormat::HiveText if !hive_text::is_splittable(self.options) => None,
            FileFormat::Avro => None,
            _ => Some(share.clamp(1 << 20, SPLIT_BYTES_MAX)),
        }
    }

    /// Returns whether to cut CSV files whose records may span lines. A stream reads them whole: its results
    /// depend on the order of the rows, and its saved positions on the ranges. A scan with a limit is short,
    /// and people expect a file's first rows of it.
    fn cuts_multi_line(&self) -> bool {
        let config = self.session.config();
        config.get_extension::<BatchJob>().is_some() && self.limit.is_none() && config.target_partitions() > 1
    }

    /// The binary formats compress their parts themselves, whatever the names of their files.
    fn can_seek(&self, path: &str) -> bool {
        matches!(self.format, FileFormat::Parquet | FileFormat::Orc | FileFormat::SequenceFile)
            || Compression::of(path) == Compression::None
    }
}

/// Estimates the row count and data size from the size of the files and the column widths.
pub fn estimate(schema: &SchemaRef, bytes: u64, projection: Option<&Vec<usize>>) -> Statistics {
    let row_bytes: usize =
        schema.fields().iter().map(|field| field.data_type().primitive_width().unwrap_or(16)).sum();
    let columns = projection.map_or(schema.fields().len(), Vec::len);
    Statistics {
        num_rows: Precision::Inexact(bytes as usize / row_bytes.max(1)),
        total_byte_size: Precision::Inexact(bytes as usize * columns / schema.fields().len().max(1)),
        column_statistics: vec![ColumnStatistics::new_unknown(); columns],
    }
}

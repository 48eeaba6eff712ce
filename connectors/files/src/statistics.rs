//! Combines the statistics of a table's Parquet files into those of a scan.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::{
    common::{Statistics, stats::Precision},
    datasource::{listing::PartitionedFile, physical_plan::FileGroup},
};
use datafusion_datasource::compute_all_files_statistics;
use thalweg_connector_core::error::Result;

/// Gives a file the statistics of its footer, and those of its partition and metadata columns.
pub fn attach(file: &mut PartitionedFile, footer: Arc<Statistics>) {
    let (rows, stored) = (footer.num_rows, footer.column_statistics.len());
    *file = file.clone().with_statistics(footer);
    let Some(statistics) = file.statistics.as_mut().map(Arc::make_mut) else { return };
    // DataFusion assumes that a partition's value is not NULL and occurs in a row.
    for (column, value) in statistics.column_statistics[stored..].iter_mut().zip(&file.partition_values) {
        if value.is_null() || rows == Precision::Exact(0) {
            (column.min_value, column.max_value) = (Precision::Absent, Precision::Absent);
            (column.null_count, column.distinct_count) = (rows, Precision::Inexact(0));
        }
    }
}

/// Divides the files into groups and sums up their statistics. If only some files have any, extrapolates by
/// size.
pub fn grouped(
    files: Vec<PartitionedFile>,
    groups: usize,
    schema: &Arc<Schema>,
) -> Result<(Vec<FileGroup>, Statistics)> {
    let size = |file: &PartitionedFile| file.object_meta.size;
    let all: u64 = files.iter().map(size).sum();
    let sampled: u64 = files.iter().filter(|file| file.statistics.is_some()).map(size).sum();
    if sampled == all {
        let groups = FileGroup::new(files).split_files(groups);
        return Ok(compute_all_files_statistics(groups, Arc::clone(schema), true, false)?);
    }
    let sample =
        Statistics::try_merge_iter(files.iter().filter_map(|file| file.statistics.as_deref()), schema)?;
    Ok((FileGroup::new(files).split_files(groups), scaled(sample, all as f64 / sampled.max(1) as f64)))
}

fn scaled(sample: Statistics, factor: f64) -> Statistics {
    let mut statistics = sample.to_inexact();
    let grow = |value: usize| (value as f64 * factor) as usize;
    statistics.num_rows = statistics.num_rows.map(grow);
    statistics.total_byte_size = statistics.total_byte_size.map(grow);
    for column in &mut statistics.column_statistics {
        column.byte_size = column.byte_size.map(grow);
        column.null_count = column.null_count.map(grow);
        // DataFusion relies even on inexact bounds, and other files may exceed those of the sample. Their
        // range still estimates the number of join keys.
        let (min, max) = (std::mem::take(&mut column.min_value), std::mem::take(&mut column.max_value));
        let range = min.get_value().zip(max.get_value()).and_then(|(min, max)| max.distance_u64(min));
        if let Some(range) = range {
            column.distinct_count = Precision::Inexact((range as usize).saturating_add(1));
        }
    }
    statistics
}

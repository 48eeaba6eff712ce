//! Removes the splits from a fragment's scans before encoding, and restores them on the worker.
//!
//! A scan is identified by its depth-first index among the fragment's file scans and connector sources.

use std::{collections::BTreeMap, str::FromStr, sync::Arc};

use datafusion::{
    common::{
        DataFusionError, Result, internal_err,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    datasource::{
        file_format::file_compression_type::FileCompressionType,
        physical_plan::{FileGroup, FileScanConfig, FileScanConfigBuilder, FileSource, ParquetSource},
        source::DataSourceExec,
    },
    execution::TaskContext,
    physical_plan::ExecutionPlan,
};
use prost::Message;
use thalweg_graph::task::TaskSplits;

use super::{ConnectorReader, ConnectorSourceExec, codec};
use crate::tree::Tree as _;

/// Fills the scans of a decoded fragment with a task's splits. Partitions that belong to other tasks stay
/// empty and must not be executed.
pub fn put_splits(plan: Arc<dyn ExecutionPlan>, splits: &[TaskSplits]) -> Result<Arc<dyn ExecutionPlan>> {
    rewrite_scans(&plan, &mut |position, scan| {
        let Some(given) = splits.iter().find(|given| given.scan as usize == position) else {
            return Ok(None);
        };
        match scan {
            Scan::Files(config) => {
                let mut groups = vec![FileGroup::default(); config.file_groups.len()];
                for (partition, splits) in &given.partitions {
                    let files = splits.iter().map(|split| codec::decode_file(&split.descriptor));
                    *slot(&mut groups, *partition)? = FileGroup::new(files.collect::<Result<_>>()?);
                }
                Ok(Some(with_file_groups(config, groups)))
            }
            Scan::Connector(source) => {
                let mut groups = vec![Vec::new(); source.splits.len()];
                for (partition, splits) in &given.partitions {
                    slot(&mut groups, *partition)?.clone_from(splits);
                }
                Ok(Some(Arc::new(source.with_splits(groups))))
            }
        }
    })
}

fn slot<T>(groups: &mut [T], partition: u32) -> Result<&mut T> {
    let count = groups.len();
    groups.get_mut(partition as usize).ok_or_else(|| {
        DataFusionError::Plan(format!("splits are given for partition {partition} of a scan with {count}"))
    })
}

/// A leaf of a fragment that reads splits.
pub enum Scan<'a> {
    Files(&'a FileScanConfig),
    Connector(&'a ConnectorSourceExec),
}

impl<'a> Scan<'a> {
    /// Returns the node as a scan, if it is one.
    pub fn of(node: &'a Arc<dyn ExecutionPlan>) -> Option<Self> {
        if let Some(source) = node.downcast_ref::<ConnectorSourceExec>() {
            return Some(Scan::Connector(source));
        }
        let source = node.downcast_ref::<DataSourceExec>()?;
        source.data_source().downcast_ref::<FileScanConfig>().map(Scan::Files)
    }
}

/// Calls `f` for each scan of a fragment, in index order.
pub fn for_each_scan(plan: &Arc<dyn ExecutionPlan>, f: &mut dyn FnMut(Scan<'_>) -> Result<()>) -> Result<()> {
    plan.apply(|node| {
        if let Some(scan) = Scan::of(node) {
            f(scan)?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

/// File scan settings that `datafusion-proto` does not serialize.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ScanSettings {
    #[prost(string, tag = "1")]
    compression: String,
    #[prost(bool, tag = "2")]
    preserve_order: bool,
    /// The key-value options of a Parquet source, in which the connector keeps its own settings.
    #[prost(btree_map = "string, string", tag = "3")]
    parquet_keys: BTreeMap<String, String>,
}

fn parquet_keys(source: &Arc<dyn FileSource>) -> BTreeMap<String, String> {
    let Some(parquet) = source.downcast_ref::<ParquetSource>() else { return BTreeMap::new() };
    let keys = parquet.table_parquet_options().key_value_metadata.iter();
    keys.filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect()
}

fn with_parquet_keys(source: &Arc<dyn FileSource>, keys: &BTreeMap<String, String>) -> Arc<dyn FileSource> {
    let Some(parquet) = source.downcast_ref::<ParquetSource>() else { return Arc::clone(source) };
    let mut options = parquet.table_parquet_options().clone();
    options.key_value_metadata.extend(keys.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
    Arc::new(parquet.clone().with_table_parquet_options(options))
}

/// Empties all scans while keeping their partition counts. Also returns the file scans' settings, in index
/// order.
pub(super) fn strip(plan: &Arc<dyn ExecutionPlan>) -> Result<(Arc<dyn ExecutionPlan>, Vec<ScanSettings>)> {
    let mut settings = Vec::new();
    let stripped = rewrite_scans(plan, &mut |_, scan| match scan {
        Scan::Files(config) => {
            settings.push(ScanSettings {
                compression: config.file_compression_type.get_variant().to_string(),
                preserve_order: config.preserve_order,
                parquet_keys: parquet_keys(config.file_source()),
            });
            Ok(Some(with_file_groups(config, vec![FileGroup::default(); config.file_groups.len()])))
        }
        Scan::Connector(source) => {
            Ok(Some(Arc::new(source.with_splits(vec![Vec::new(); source.splits.len()]))))
        }
    })?;
    Ok((stripped, settings))
}

/// Applies the settings saved by `strip` to the file scans of a decoded plan, and has the connectors complete
/// them.
pub(super) fn restore_settings(
    plan: &Arc<dyn ExecutionPlan>,
    settings: &[ScanSettings],
    context: &TaskContext,
) -> Result<Arc<dyn ExecutionPlan>> {
    let mut settings = settings.iter();
    rewrite_scans(plan, &mut |_, scan| {
        let Scan::Files(config) = scan else { return Ok(None) };
        let Some(settings) = settings.next() else {
            return internal_err!("an encoded fragment lacks the settings of a scan");
        };
        let config = FileScanConfigBuilder::from(config.clone())
            .with_file_compression_type(FileCompressionType::from_str(&settings.compression)?)
            .with_preserve_order(settings.preserve_order)
            .with_source(with_parquet_keys(config.file_source(), &settings.parquet_keys))
            .build();
        let config = match context.session_config().get_extension::<ConnectorReader>() {
            Some(connectors) => connectors.0.file_scan(config, &context.runtime_env())?,
            None => config,
        };
        Ok(Some(DataSourceExec::from_data_source(config)))
    })
}

/// Returns a copy of the scan that reads `groups`.
pub(crate) fn with_file_groups(config: &FileScanConfig, groups: Vec<FileGroup>) -> Arc<dyn ExecutionPlan> {
    let config = FileScanConfigBuilder::from(config.clone()).with_file_groups(groups).build();
    DataSourceExec::from_data_source(config)
}

type ScanRewrite<'a> = &'a mut dyn FnMut(usize, Scan<'_>) -> Result<Option<Arc<dyn ExecutionPlan>>>;

/// Calls `f` with each scan and its index, and replaces the scan if `f` returns a plan.
pub(crate) fn rewrite_scans(
    plan: &Arc<dyn ExecutionPlan>,
    f: ScanRewrite<'_>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let mut position = 0;
    let rewritten = Arc::clone(plan).transform_down(|node| {
        let Some(scan) = Scan::of(&node) else { return Ok(Transformed::no(node)) };
        let replaced = f(position, scan)?;
        position += 1;
        Ok(replaced.map_or_else(|| Transformed::no(Arc::clone(&node)), Transformed::yes))
    })?;
    Ok(rewritten.data)
}

//! Finds the directories in which other writers have spelled a partition differently: `Month=01` for
//! `month=1`, or Hive's name for NULL. Scans read them as one partition, so an overwrite must empty them too.

use std::collections::{HashMap, HashSet};

use arrow::datatypes::Schema;
use datafusion::common::ScalarValue;
use thalweg_connector_core::{
    error::{Error, Result},
    storage::Location,
};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::sql_type;

use crate::{
    job_folders::{entries, inside},
    partition,
};

/// Returns the existing directories with the same values as one of `partitions`. All names are relative to
/// the table. Only directories that lead to those partitions are listed.
pub async fn find(
    location: &Location,
    table: &TableDescriptor,
    default_name: &str,
    partitions: &[String],
) -> Result<HashSet<String>> {
    let schema = sql_type::schema(&table.columns).map_err(|error| Error::Invalid(error.message))?;
    // Each directory found so far, with one of the partitions that it leads to.
    let mut found = HashMap::from([(String::new(), "")]);
    for depth in 1..=table.partition_keys.len() {
        let values_of = |name: &str| values(name, &table.partition_keys[..depth], &schema, default_name);
        let wanted: HashMap<_, _> =
            partitions.iter().filter_map(|name| Some((values_of(name)?, name.as_str()))).collect();
        for parent in std::mem::take(&mut found).into_keys() {
            for name in subdirectories(location, &parent).await? {
                if let Some(partition) = values_of(&name).and_then(|values| wanted.get(&values)) {
                    found.insert(name, *partition);
                }
            }
        }
    }
    let mut aliases = HashSet::new();
    for (name, partition) in &found {
        // If the file system ignores case, this may be the very directory that gets the new files.
        let is_target = !found.contains_key(*partition)
            && name.to_lowercase() == partition.to_lowercase()
            && location.file_system.status(&inside(&location.path, partition)).await?.is_some();
        if !is_target {
            aliases.insert(name.clone());
        }
    }
    Ok(aliases)
}

/// Returns the values that a scan reads from a directory's name, if it has one for each key.
fn values(name: &str, keys: &[String], schema: &Schema, default_name: &str) -> Option<Vec<ScalarValue>> {
    let texts = partition::values_in_path(&format!("{name}/"), keys, default_name).ok()?;
    let typed = |(key, text): (&String, Option<String>)| {
        partition::typed(name, key, text.as_deref(), schema.field_with_name(key).ok()?.data_type()).ok()
    };
    keys.iter().zip(texts).map(typed).collect()
}

async fn subdirectories(location: &Location, parent: &str) -> Result<Vec<String>> {
    let entries = entries(location.file_system.as_ref(), &inside(&location.path, parent)).await?;
    let separator = if parent.is_empty() { "" } else { "/" };
    let directories = entries.iter().filter(|entry| entry.is_dir);
    Ok(directories.map(|entry| format!("{parent}{separator}{}", entry.name())).collect())
}

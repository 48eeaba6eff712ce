//! Finds the partitions that a scheduled run waits for. A partition is complete once the metastore has it.

use thalweg_connector_core::{
    condition::{Found, IsKnown, no_partitions},
    error::{Error, Result},
    storage::glob::{is_glob, part_matches},
};
use thalweg_graph::table::TableDescriptor;
use thalweg_metastore::Metastore;

use crate::{definition::TableDefinition, error::of_metastore, partitions::PartitionKeys};

/// Returns the partitions with the `wanted` keys and values. A value may have wildcards.
pub async fn partitions(
    metastore: &Metastore,
    table: &TableDescriptor,
    wanted: &[(&str, &str)],
    is_known: IsKnown<'_>,
) -> Result<Vec<Found>> {
    if table.partition_keys.is_empty() {
        return Err(no_partitions(table));
    }
    let definition = TableDefinition::fetch(metastore, table).await?;
    let keys = PartitionKeys::of(&definition)?;
    let indices = key_indices(table, &keys, wanted)?;
    let matching = |texts: &[String], name: &str| {
        let values = wanted.iter().zip(&indices).map(|((key, pattern), index)| {
            Some(((*key).to_owned(), matched(pattern, texts.get(*index)?, keys.is_integer(*index))?))
        });
        let path = format!("{}/{name}", definition.location());
        Some(Found { path, partition: values.collect::<Option<_>>()?, modified_ms: 0 })
    };
    let (mut all, mut unknown) = (Vec::new(), Vec::new());
    for name in metastore.partition_names(&definition.table).await.map_err(of_metastore)? {
        match matching(&keys.texts_in(&name)?, &name) {
            Some(found) if is_known(&found.path, &found.partition) => all.push(found),
            Some(_) => unknown.push(name),
            None => {}
        }
    }
    for partition in metastore.partitions_by_name(&definition.table, &unknown).await.map_err(of_metastore)? {
        let found = matching(&partition.values, &keys.name(&partition.values));
        all.extend(
            found.map(|found| Found { modified_ms: i64::from(partition.created_s()) * 1000, ..found }),
        );
    }
    // Two partitions may spell one number.
    all.sort_by(|a, b| a.partition.cmp(&b.partition));
    all.dedup_by(|a, b| a.partition == b.partition);
    Ok(all)
}

/// Returns the value as the pattern spells it, if it matches. A number is `3`, but `${scheduled.hour}` is `03`.
fn matched(pattern: &str, value: &str, is_integer: bool) -> Option<String> {
    if !is_glob(pattern) {
        let is_same_number =
            is_integer && value.parse::<i64>().is_ok_and(|number| pattern.parse() == Ok(number));
        return (pattern == value || is_same_number).then(|| pattern.to_owned());
    }
    let padded = is_integer.then(|| format!("{value:0>2}"));
    [Some(value.to_owned()), padded].into_iter().flatten().find(|value| part_matches(pattern, value))
}

/// Returns the index of each wanted key. Every key must be named, because `day=1` alone would read as the whole day
/// and hold with its first hour.
fn key_indices(table: &TableDescriptor, keys: &PartitionKeys, wanted: &[(&str, &str)]) -> Result<Vec<usize>> {
    let index = |(key, _): &(&str, &str)| keys.names.iter().position(|name| name.eq_ignore_ascii_case(key));
    let indices: Option<Vec<_>> = wanted.iter().map(index).collect();
    indices.filter(|indices| (0..keys.names.len()).all(|index| indices.contains(&index))).ok_or_else(|| {
        Error::Invalid(format!(
            "table `{}` is partitioned by `{}`: give each of these a value, or `*` for any",
            table.path,
            keys.names.join("`, `")
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_match_in_another_spelling() {
        assert_eq!(matched("03", "3", true).as_deref(), Some("03"));
        assert_eq!(matched("0?", "3", true).as_deref(), Some("03"));
        assert_eq!(matched("*", "de", false).as_deref(), Some("de"));
        assert_eq!(matched("03", "3", false), None);
        assert_eq!(matched("04", "3", true), None);
    }
}

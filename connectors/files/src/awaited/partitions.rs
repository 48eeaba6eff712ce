//! Finds the complete partitions of a `filesystem` table.
//!
//! If the table has the `success-file` commit policy, a partition is complete once it has that file.
//! Otherwise nothing says when it is, and one visible file counts.

use std::{collections::BTreeSet, sync::Arc};

use thalweg_connector_core::{
    condition::{Found, IsKnown, no_partitions},
    error::{Error, Result},
    storage::{
        glob::{is_glob, part_matches},
        listing::{is_hidden, is_in_use},
        registry::FileSystems,
    },
};
use thalweg_graph::table::TableDescriptor;

use super::walk::{Walk, join};
use crate::{
    options::FilesystemOptions,
    partition::{escape, unescape},
};

/// Returns the complete partitions with the `wanted` keys and values. A value may have wildcards.
pub async fn partitions(
    file_systems: &Arc<FileSystems>,
    table: &TableDescriptor,
    wanted: &[(&str, &str)],
    is_known: IsKnown<'_>,
) -> Result<Vec<Found>> {
    let (options, levels) = (options_of(table)?, levels_of(table, wanted)?);
    let mut walk = Walk::open(file_systems, &options.path).await?;
    let partition = wanted.iter().map(|(key, _)| ((*key).to_owned(), String::new())).collect();
    let table_folder = Found { path: options.path.clone(), partition, modified_ms: 0 };
    let mut folders = vec![(walk.location.path.clone(), table_folder)];
    for level in levels {
        folders = level.enter(&mut walk, folders).await?;
    }
    let (known, unknown): (Vec<_>, Vec<_>) =
        folders.into_iter().partition(|(_, found)| is_known(&found.path, &found.partition));
    let (paths, unknown): (Vec<_>, Vec<_>) = unknown.into_iter().unzip();
    let times = completion_times(&mut walk, paths, options.success_file.as_deref()).await?;
    let complete = unknown
        .into_iter()
        .zip(times)
        .filter_map(|(found, time)| Some(Found { modified_ms: time?, ..found }));
    let mut all: Vec<Found> = complete.chain(known.into_iter().map(|(_, found)| found)).collect();
    // Two folders may spell one partition.
    all.sort_by(|a, b| a.partition.cmp(&b.partition));
    all.dedup_by(|a, b| a.partition == b.partition);
    Ok(all)
}

/// One partition key with what is wanted of it.
struct Level<'a> {
    key: &'a str,
    value: &'a str,
    /// Its index in `wanted`.
    place: usize,
    /// A number's folder is `hour=3`, but `${scheduled.hour}` is `03`.
    is_number: bool,
}

impl Level<'_> {
    /// Goes from directories, each with its real path, to their wanted subdirectories.
    async fn enter(&self, walk: &mut Walk, folders: Vec<(String, Found)>) -> Result<Vec<(String, Found)>> {
        let names: Vec<Vec<(String, String)>> = if is_glob(self.value) {
            let listings = walk.listings(folders.iter().map(|(path, _)| path.clone()).collect()).await?;
            let listings = listings.iter().map(|entries| {
                let folders = entries.iter().filter(|entry| entry.is_dir);
                folders
                    .filter_map(|entry| Some((entry.name().to_owned(), self.value_in(entry.name())?)))
                    .collect()
            });
            listings.collect()
        } else {
            vec![
                self.spellings().into_iter().map(|name| (name, self.value.to_owned())).collect();
                folders.len()
            ]
        };
        let mut inside = Vec::new();
        for ((path, found), names) in folders.iter().zip(names) {
            for (name, value) in names {
                let mut found = Found { path: join(&found.path, &name), ..found.clone() };
                found.partition[self.place].1 = value;
                inside.push((join(path, &name), found));
            }
        }
        Ok(inside)
    }

    /// Returns the value in a directory's name, if it is wanted.
    fn value_in(&self, name: &str) -> Option<String> {
        let (key, value) = name.split_once('=').filter(|_| !is_hidden(name))?;
        let value = unescape(key).eq_ignore_ascii_case(self.key).then_some(unescape(value))?;
        let padded = self.is_number.then(|| format!("{value:0>2}"));
        [Some(value), padded].into_iter().flatten().find(|value| part_matches(self.value, value))
    }

    /// Returns the names that the directory of a literal value may have. Hive writes keys in lower case.
    fn spellings(&self) -> BTreeSet<String> {
        let number = self.value.parse::<i64>().ok().filter(|_| self.is_number);
        let numbers = number.into_iter().flat_map(|number| [number.to_string(), format!("{number:02}")]);
        let values = numbers.chain([escape(self.value)]);
        let keys = [escape(self.key), escape(&self.key.to_lowercase())];
        values.flat_map(|value| keys.clone().map(|key| format!("{key}={value}"))).collect()
    }
}

/// Returns when each partition became complete, or `None` if it is not.
async fn completion_times(
    walk: &mut Walk,
    folders: Vec<String>,
    success_file: Option<&str>,
) -> Result<Vec<Option<i64>>> {
    let Some(success_file) = success_file else {
        let newest = walk.listings(folders).await?.into_iter().map(|entries| {
            let files = entries.iter().filter(|entry| !entry.is_dir && !is_hidden(entry.name()));
            files.filter(|file| !is_in_use(file.name())).map(|file| file.modified_ms).max()
        });
        return Ok(newest.collect());
    };
    let markers = walk.statuses(folders.iter().map(|folder| join(folder, success_file)).collect()).await?;
    Ok(markers.into_iter().map(|marker| Some(marker?.modified_ms)).collect())
}

fn options_of(table: &TableDescriptor) -> Result<FilesystemOptions> {
    let name = &table.path;
    if table.partition_keys.is_empty() {
        return Err(no_partitions(table));
    }
    let options = FilesystemOptions::of(table)?;
    if is_glob(&options.path) {
        return Err(Error::Invalid(format!(
            "the path of table `{name}` is a pattern, so a partition has no single folder; wait for a path instead"
        )));
    }
    Ok(options)
}

/// Returns the levels in the order of the directories. Every key must be named, because `dt=1` alone would
/// read as the whole day and hold with its first hour.
fn levels_of<'a>(table: &'a TableDescriptor, wanted: &[(&str, &'a str)]) -> Result<Vec<Level<'a>>> {
    let (name, keys) = (&table.path, &table.partition_keys);
    if let Some((key, _)) =
        wanted.iter().find(|(key, _)| !keys.iter().any(|own| own.eq_ignore_ascii_case(key)))
    {
        let keys = keys.join("`, `");
        return Err(Error::Invalid(format!("table `{name}` is not partitioned by `{key}`, but by `{keys}`")));
    }
    let level = |key: &'a String| {
        let place = wanted.iter().position(|(named, _)| named.eq_ignore_ascii_case(key)).ok_or_else(|| {
            Error::Invalid(format!(
                "table `{name}` is also partitioned by `{key}`: give it a value, or write `{key}=*` for any"
            ))
        })?;
        let is_number =
            table.columns.iter().any(|column| column.name == *key && column.data_type.ends_with("INT"));
        Ok(Level { key, value: wanted[place].1, place, is_number })
    };
    keys.iter().map(level).collect()
}

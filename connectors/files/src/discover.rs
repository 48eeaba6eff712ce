//! Completes the definition of a table from nothing but its path, for a query such as
//! `SELECT * FROM 'data/*.parquet'`: the format and its options, the partition keys and the columns.

use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use chrono::NaiveDate;
use datafusion::catalog::Session;
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
    storage::{FileStatus, Location, listing::Root, registry::FileSystems},
};
use thalweg_formats::{FileFormat, detect, text::TextRange};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::{connect::INFERRED_COLUMNS, sql_type::SqlType};

use crate::{
    files::{self, TableFile},
    options::FilesystemOptions,
    partition,
    table::schema_of_files,
};

/// Adds the options and partition keys that `table` lacks, and returns its columns. A Delta table only gets its
/// own connector, which knows the rest.
pub async fn complete(
    session: &dyn Session,
    file_systems: &FileSystems,
    table: &mut TableDescriptor,
) -> Result<Schema> {
    let location = file_systems.locate(TableOptions(&table.options).required("filesystem", "path")?)?;
    let is_format_open = !table.options.contains_key("format");
    let delta_log = format!("{}/_delta_log", location.path.trim_end_matches('/'));
    if is_format_open && matches!(location.file_system.status(&delta_log).await, Ok(Some(_))) {
        table.options.insert("connector".to_owned(), "delta".to_owned());
        table.options.insert("path".to_owned(), location.url());
        return Ok(Schema::empty());
    }
    let statuses = files::some_statuses(&location).await?;
    let is_iceberg = |file: &FileStatus| {
        file.path.ends_with(".metadata.json") && parent(&file.path).ends_with("/metadata")
    };
    // A query may also look at the metadata itself.
    if is_format_open
        && statuses.iter().any(is_iceberg)
        && statuses.iter().any(|file| !parent(&file.path).ends_with("/metadata"))
    {
        return Err(Error::Invalid(format!(
            "`{}` holds an Iceberg table, whose files may have deleted rows; read it through a catalog of type \
             `iceberg`",
            location.url()
        )));
    }
    if statuses.is_empty() {
        return Err(Error::Invalid(format!(
            "`{}` has no data to take the columns from; empty files and names that begin with `_` or `.` do \
             not count",
            location.url()
        )));
    }
    let detected = detect::options(&whole_files(&location, &statuses)?, TableOptions(&table.options)).await?;
    table.options.extend(detected);
    // Workers have other working directories than the planner.
    table.options.insert("path".to_owned(), location.url());
    table.partition_keys = partition_keys(&Root::of(&location).await?.status, &statuses)?;

    let options = FilesystemOptions::of(table)?;
    if matches!(options.format, FileFormat::Csv | FileFormat::Json) {
        table.options.entry(INFERRED_COLUMNS.to_owned()).or_insert_with(|| true.to_string());
    }
    let files = statuses.into_iter().map(|status| TableFile::of(status, &options, table));
    let files = files.collect::<Result<Vec<_>>>()?;
    let key = |(position, name): (usize, &String)| {
        let values = files.iter().filter_map(|file| file.constants[position].as_deref());
        Field::new(name, key_type(values.collect()), true)
    };
    let keys = table.partition_keys.iter().enumerate().map(key).collect();
    let schema = schema_of_files(session, &location, &options, table, &files, keys).await?;
    Ok(if options.format == FileFormat::Csv { with_trimmed_names(&schema, table) } else { schema })
}

/// Removes the spaces of a header such as `id, name`, unless names would collide. The reader ignores them.
fn with_trimmed_names(schema: &Schema, table: &TableDescriptor) -> Schema {
    let trimmed = |field: &FieldRef| {
        let name = field.name().trim();
        let is_alone = schema.fields().iter().filter(|other| other.name().trim() == name).count() == 1;
        match is_alone && !table.partition_keys.contains(field.name()) {
            true => Field::clone(field).with_name(name),
            false => Field::clone(field),
        }
    };
    Schema::new(schema.fields().iter().map(trimmed).collect::<Vec<_>>())
}

fn whole_files(location: &Location, statuses: &[FileStatus]) -> Result<Vec<TextRange>> {
    let (store, root) = (location.file_system.object_store(), location.file_system.root());
    statuses.iter().map(|status| Ok(TextRange::whole(&store, root, files::object_meta(status)?))).collect()
}

/// Returns the keys of the `key=value` directories, which must be the same for all files.
fn partition_keys(root: &FileStatus, files: &[FileStatus]) -> Result<Vec<String>> {
    let base = if root.is_dir { &root.path } else { parent(&root.path) };
    let keys = keys_of(base, &files[0].path);
    let folded = |keys: &[String]| keys.iter().map(|key| key.to_lowercase()).collect::<Vec<_>>();
    match files.iter().find(|file| folded(&keys_of(base, &file.path)) != folded(&keys)) {
        None => Ok(keys),
        Some(other) => Err(Error::Invalid(format!(
            "`{}` and `{}` are not partitioned by the same keys; choose the files of one table with a pattern",
            files[0].path, other.path
        ))),
    }
}

/// Keys count anywhere below `base`, and directly above it, so that one partition has the columns of the
/// whole table.
fn keys_of(base: &str, file: &str) -> Vec<String> {
    let key = |level: &str| {
        level.split_once('=').filter(|(key, _)| !key.is_empty()).map(|(key, _)| partition::unescape(key))
    };
    let mut keys: Vec<String> = base.rsplit('/').map_while(key).collect();
    keys.reverse();
    keys.extend(parent(file).strip_prefix(base).unwrap_or_default().split('/').filter_map(key));
    let is_first = |(position, key): &(usize, &String)| !keys[..*position].contains(key);
    keys.iter().enumerate().filter(is_first).map(|(_, key)| key.clone()).collect()
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Returns a type that spells every value as its directory does. So `month=01` stays a string.
fn key_type(values: Vec<&str>) -> DataType {
    fn all_are<T: std::str::FromStr + ToString>(values: &[&str]) -> bool {
        let is_one = |value: &&str| value.parse::<T>().is_ok_and(|parsed| parsed.to_string() == *value);
        !values.is_empty() && values.iter().all(is_one)
    }
    if all_are::<i64>(&values) {
        DataType::Int64
    } else if all_are::<NaiveDate>(&values) {
        DataType::Date32
    } else {
        SqlType::String.to_arrow()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_count_below_the_path_and_directly_above_it() {
        assert_eq!(keys_of("/run=7/t", "/run=7/t/y=1/raw/m=2/a=b.csv"), ["y", "m"]);
        assert_eq!(keys_of("/run=7/t/y=1", "/run=7/t/y=1/m=2/f"), ["y", "m"]);
        assert_eq!(keys_of("/t", "/t/k=1/k=2/=3/f"), ["k"]);
    }

    #[test]
    fn a_key_has_a_type_only_if_that_keeps_its_spelling() {
        assert_eq!(key_type(vec!["2024", "-1"]), DataType::Int64);
        assert_eq!(key_type(vec!["2024-01-31"]), DataType::Date32);
        for values in [vec!["01", "12"], vec!["2024-1-31"], vec!["1", "x"], vec![]] {
            assert_eq!(key_type(values), SqlType::String.to_arrow());
        }
    }
}

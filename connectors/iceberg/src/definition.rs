//! Converts between a SQL table's definition and an Iceberg table's metadata.

use std::collections::BTreeMap;

use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::{secret::is_table_secret, table::TableDescriptor};
use thalweg_plan::external_catalog::ExternalTable;

use crate::{
    options::{CONNECTOR, TABLE_UUID, UPSERT},
    spec::{
        metadata::{NewTable, WRITTEN_VERSION},
        partition::PartitionSpec,
        schema::{Field, Schema},
        sql_types::new_schema,
    },
    storage::Storage,
    table::Table,
};

/// The properties of a new table, unless the statement sets them. Without the second, a streaming job would
/// leave a metadata file for every checkpoint.
const DEFAULT_PROPERTIES: [(&str, &str); 2] =
    [("write.parquet.compression-codec", "zstd"), ("write.metadata.delete-after-commit.enabled", "true")];

/// Returns what `CREATE TABLE` creates. The statement's options become the table's properties.
pub fn new_table(storage: &Storage, table: &ExternalTable) -> Result<NewTable> {
    let mut properties =
        BTreeMap::from(DEFAULT_PROPERTIES.map(|(name, value)| (name.to_owned(), value.to_owned())));
    properties.extend(table.descriptor.options.clone());
    properties.extend(table.comment.clone().map(|comment| ("comment".to_owned(), comment)));
    check_properties(storage, &mut properties, &table.descriptor)?;
    let (mut schema, last_column_id) = new_schema(&table.descriptor)?;
    for field in &mut schema.fields {
        field.doc = table.column_comments.get(&field.name).cloned();
    }
    let spec = PartitionSpec::new(&table.partitioning, &schema)?;
    let location = properties.remove("location").map(|text| match storage.locate(&text)? {
        _ if text.contains("://") => Ok::<_, Error>(text.trim().trim_end_matches('/').to_owned()),
        location => Ok(location.url()),
    });
    Ok(NewTable { schema, last_column_id, spec, location: location.transpose()?, properties })
}

fn check_properties(
    storage: &Storage,
    properties: &mut BTreeMap<String, String>,
    table: &TableDescriptor,
) -> Result<()> {
    for (name, only) in [("connector", CONNECTOR), ("format-version", &WRITTEN_VERSION.to_string())] {
        if let Some(given) = properties.remove(name).filter(|given| given != only) {
            let message = format!(
                "a new table of an Iceberg catalog cannot have `{name}` = `{given}`, but only `{only}`"
            );
            return Err(Error::Unsupported(message));
        }
    }
    if properties.get("write.format.default").is_some_and(|format| !format.eq_ignore_ascii_case("parquet")) {
        return Err(Error::Unsupported(
            "`write.format.default` must be `parquet`, the only format that is written".to_owned(),
        ));
    }
    if let Some(name) =
        properties.keys().find(|name| is_table_secret(name) || name.starts_with("encryption."))
    {
        return Err(Error::InvalidOption(format!("`{name}` cannot be a property of an Iceberg table")));
    }
    if properties.get(UPSERT).is_some_and(|value| value.eq_ignore_ascii_case("true"))
        && table.primary_key.is_empty()
    {
        return Err(Error::InvalidOption(format!("`{UPSERT}` needs a PRIMARY KEY")));
    }
    let mut folders =
        ["write.data.path", "write.metadata.path"].into_iter().filter_map(|name| properties.get(name));
    folders.try_for_each(|folder| storage.locate(folder).map(drop))
}

/// Gives `descriptor` the columns and keys of a table with this schema, and ties it to that very table.
pub fn describe(table: &Table, schema: &Schema, mut descriptor: TableDescriptor) -> Result<ExternalTable> {
    let metadata = table.metadata();
    let spec = metadata.spec(metadata.default_spec_id)?.spec;
    let partitioning: Vec<_> = spec.fields.iter().filter_map(|field| field.declared(schema)).collect();
    let plain = partitioning.iter().filter(|field| field.transform.is_none());
    descriptor.partition_keys = plain.map(|field| field.column.clone()).collect();
    descriptor.columns = schema.fields.iter().map(Field::to_column).collect::<Result<_>>()?;
    descriptor.primary_key = schema.primary_key();
    if !metadata.table_uuid.is_empty() {
        descriptor.options.insert(TABLE_UUID.to_owned(), metadata.table_uuid.clone());
    }
    let column_comments =
        schema.fields.iter().filter_map(|field| Some((field.name.clone(), field.doc.clone()?))).collect();
    Ok(ExternalTable {
        descriptor,
        partitioning,
        comment: metadata.properties.get("comment").cloned(),
        column_comments,
    })
}

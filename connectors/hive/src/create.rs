//! Turns `CREATE TABLE` into a table of the metastore that Hive and Spark read.

use thalweg_connector_core::error::{Error, Result};
use thalweg_formats::FileFormat;
use thalweg_metastore::{Column, StorageDescriptor, Table};
use thalweg_plan::{external_catalog::ExternalTable, sql_type::SqlType};

use crate::{
    options::{self, CONNECTOR, is_table_property},
    storage, text, types,
};

/// Returns the table to create. With a `location` it is external, and otherwise it owns its files.
pub fn table(declared: &ExternalTable, location: Option<String>, owner: String) -> Result<Table> {
    let descriptor = &declared.descriptor;
    let refuse =
        |reason: String| Error::Unsupported(format!("cannot create table `{}`: {reason}", descriptor.path));
    let mut given = descriptor.options.clone();
    if let Some(connector) = given.remove("connector").filter(|connector| connector != CONNECTOR) {
        return Err(refuse(format!(
            "a Hive catalog creates no tables of connector `{connector}`; create it in another catalog, or as a \
             temporary table"
        )));
    }
    let format = FileFormat::parse(given.entry("format".to_owned()).or_insert_with(|| "parquet".to_owned()))?;
    let (serde, mut parameters) = text::properties(&given);
    let storage = storage::table_descriptor(format, serde).ok_or_else(|| {
        refuse(format!(
            "its format cannot be `{}`; use `parquet`, `orc`, `avro` or `hive-text`",
            format.name()
        ))
    })?;
    options::check(&given)?;
    given.retain(|name, _| {
        name != "format" && name != "path" && (is_table_property(name) || !name.starts_with("hive-text."))
    });
    if let Some(name) = given.keys().find(|name| !is_table_property(name)) {
        return Err(refuse(format!("the option `{name}` cannot be stored; give it in a hint")));
    }
    let (columns, partition_keys) = columns(declared, format).map_err(refuse)?;
    parameters.extend(given);
    parameters.extend(declared.comment.clone().map(|comment| ("comment".to_owned(), comment)));
    parameters.extend(location.is_some().then(|| ("EXTERNAL".to_owned(), "TRUE".to_owned())));
    Ok(Table {
        database: descriptor.path.database.clone(),
        name: descriptor.path.table.clone(),
        owner,
        kind: if location.is_some() { "EXTERNAL_TABLE" } else { "MANAGED_TABLE" }.to_owned(),
        storage: StorageDescriptor { columns, location: location.unwrap_or_default(), ..storage },
        partition_keys,
        parameters,
        ..Table::default()
    })
}

/// Returns the columns in the files, and the partition keys.
fn columns(declared: &ExternalTable, format: FileFormat) -> Result<(Vec<Column>, Vec<Column>), String> {
    let (descriptor, mut columns) = (&declared.descriptor, Vec::<Column>::new());
    if let Some(field) = declared.partitioning.iter().find(|field| field.transform.is_some()) {
        return Err(format!("Hive has no partition transforms such as `{field}`; partition by a column"));
    }
    if !descriptor.primary_key.is_empty() {
        return Err("a Hive table has no primary key; remove it, or create an Iceberg table".to_owned());
    }
    let keys = &descriptor.partition_keys;
    let stored = descriptor.columns.len().saturating_sub(keys.len());
    if stored == 0 || !descriptor.columns[stored..].iter().map(|column| &column.name).eq(keys) {
        return Err(
            "Hive needs other columns first, and then the partition columns in their order; reorder them"
                .to_owned(),
        );
    }
    for (index, column) in descriptor.columns.iter().enumerate() {
        let digits_max = if format == FileFormat::Avro && index < stored { 3 } else { 6 };
        let name =
            types::identifier(&column.name).filter(|name| columns.iter().all(|other| other.name != *name));
        let name = name.ok_or_else(|| {
            format!(
                "Hive needs names of letters, digits and `_` that differ in more than case; rename `{}`",
                column.name
            )
        })?;
        let sql_type = column.data_type.parse::<SqlType>().ok();
        let sql_type = sql_type.filter(|sql_type| index < stored || !types::is_nested(sql_type));
        let type_name = sql_type.and_then(|sql_type| types::name(&sql_type, digits_max)).ok_or_else(|| {
            format!(
                "Hive cannot hold the type {} in column `{name}`; use another type, with timestamps of at most \
                 {digits_max} digits and plain names of fields",
                column.data_type
            )
        })?;
        let comment = declared.column_comments.get(&column.name).cloned().unwrap_or_default();
        columns.push(Column { name, type_name, comment });
    }
    let partition_keys = columns.split_off(stored);
    Ok((columns, partition_keys))
}

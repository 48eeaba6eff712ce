//! Finds a column that the stored data has and the table's definition lacks, as after another engine has added
//! one. `SELECT *` would leave it out, and `INSERT OVERWRITE` would erase it.
//!
//! The definition does not follow the data, because that would break inserts that list no columns.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Fields};
use sqlparser::ast::Query;
use thalweg_graph::{sql_error::SqlErrorCode, table::TableDescriptor};
use thalweg_plan::{
    connect::INFERRED_COLUMNS,
    guarantees::{ON_DATA_LOSS, allows_data_loss},
    sql_type,
};

use crate::{
    bind::{Binder, relations::wildcard_tables},
    catalog::{DROPPED_COLUMNS, INFERRED_BASE, Table},
    error::PlanError,
};

const ADVICE: &str = "add the column with ALTER TABLE, or create the table again";

impl Binder<'_> {
    /// Warns of each lasting table of which a `*` leaves out a stored column.
    pub(in crate::bind) async fn warn_of_omitted_columns(&self, query: &Query) {
        for name in wildcard_tables(query) {
            let Ok((path, table)) = self.catalogs.get_table(&name) else { continue };
            let source = table.descriptor(&path, &BTreeMap::new());
            let can_gain_columns = match source.connector() {
                "delta" | "iceberg" => true,
                // The readers of text warn of unknown fields.
                "filesystem" => table.warehouse_folder().is_none() && has_stored_schema(&source),
                "jdbc" => table.options.contains_key(INFERRED_BASE),
                _ => false,
            };
            if can_gain_columns
                && self.catalogs.is_lasting(&path.catalog)
                && let Some(column) = self.undeclared_column(&table, source).await
            {
                tracing::warn!(
                    "the data of `{path}` has the column `{column}`, which `*` leaves out; {ADVICE}"
                );
            }
        }
    }

    /// Fails if the bound query reads the `target` that it overwrites without all its columns. Warns if a lasting
    /// table that lacks a column gets its rows from elsewhere.
    pub(super) async fn check_erased_columns(
        &self,
        table: &Table,
        target: &TableDescriptor,
        partition: &BTreeMap<String, Option<String>>,
    ) -> Result<(), PlanError> {
        let path = &target.path;
        let is_read = self.declared().tables_read().contains(&path.to_string());
        let is_lasting = self.catalogs.is_lasting(&path.catalog);
        let is_marked = |mark: &str| table.options.get(mark).is_some_and(|value| value == "true");
        // A script leaves out a column to drop it from plain files, or to let a database generate it.
        let needs_all_columns = match target.connector() {
            // A script that declares some columns may fill one partition from another, which erases nothing.
            "delta" | "iceberg" if is_read || is_lasting => is_lasting || target.partition_keys.is_empty(),
            "filesystem" if table.warehouse_folder().is_some() => return Ok(()),
            "filesystem" if is_marked(INFERRED_COLUMNS) && (is_read || is_lasting) => true,
            // Stored catalogs may not tell whether the columns of these formats were inferred.
            "filesystem" if is_lasting && has_stored_schema(target) => true,
            "filesystem" if is_lasting && is_read => false,
            // With a key, an overwrite updates the rows that stay.
            "jdbc" if is_lasting && is_marked(INFERRED_BASE) && target.primary_key.is_empty() => true,
            _ => return Ok(()),
        };
        let Some(column) = self.undeclared_column(table, narrowed(target, partition)).await else {
            return Ok(());
        };
        let what = format!(
            "the data of `{path}` has the column `{column}`, which the table lacks, so the overwrite erases its \
             values; {ADVICE}"
        );
        if is_read && needs_all_columns && !allows_data_loss(target) {
            let message =
                format!("{what}; to go on regardless, set the table's option `{ON_DATA_LOSS}` to `warn`");
            return Err(PlanError::new(SqlErrorCode::Invalid, message));
        }
        tracing::warn!("{what}");
        Ok(())
    }

    /// Returns a stored column that the table neither declares nor has dropped.
    async fn undeclared_column(&self, table: &Table, mut data: TableDescriptor) -> Option<String> {
        let declared = sql_type::schema(&std::mem::take(&mut data.columns)).ok()?;
        // The data may not exist yet, and an overwrite may replace data that cannot be read.
        let mut stored = self.connectors.infer_columns(&data).await.ok()?;
        if let Some(dropped) = table.options.get(DROPPED_COLUMNS) {
            stored.retain(|column| !dropped.split(',').any(|name| name.eq_ignore_ascii_case(&column.name)));
        }
        // Text without a header and Hive's `_col0` are read by position.
        let is_named = declared
            .fields()
            .iter()
            .filter(|field| !data.partition_keys.contains(field.name()))
            .any(|field| stored.iter().any(|column| column.name.eq_ignore_ascii_case(field.name())));
        let stored = sql_type::schema(&stored).ok()?;
        missing_field(stored.fields(), declared.fields())
            .filter(|_| is_named || data.connector() != "filesystem")
    }
}

fn has_stored_schema(table: &TableDescriptor) -> bool {
    let format = table.options.get("format").map(|format| format.to_lowercase());
    matches!(format.as_deref(), Some("parquet" | "orc" | "avro"))
}

/// Points a `filesystem` table at its static partition, as far as the directories' names need no escaping.
fn narrowed(table: &TableDescriptor, partition: &BTreeMap<String, Option<String>>) -> TableDescriptor {
    let is_plain = |text: &str| {
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let mut narrowed = table.clone();
    if let Some(path) = narrowed.options.get_mut("path").filter(|_| table.connector() == "filesystem") {
        for key in &table.partition_keys {
            match partition.get(key) {
                Some(Some(value)) if is_plain(key) && is_plain(value) => {
                    *path = format!("{}/{key}={value}", path.trim_end_matches('/'));
                }
                _ => break,
            }
        }
    }
    narrowed
}

/// Returns the path of the first stored field, at any depth, that is not declared.
fn missing_field(stored: &Fields, declared: &Fields) -> Option<String> {
    stored.iter().find_map(|field| {
        let name = field.name();
        match declared.iter().find(|own| own.name().to_lowercase() == name.to_lowercase()) {
            Some(own) => Some(format!("{name}.{}", missing_within(field.data_type(), own.data_type())?)),
            None => Some(name.clone()),
        }
    })
}

fn missing_within(stored: &DataType, declared: &DataType) -> Option<String> {
    use DataType::{List, Map, Struct};
    match (stored, declared) {
        (Struct(stored), Struct(declared)) => missing_field(stored, declared),
        (List(stored), List(declared)) | (Map(stored, _), Map(declared, _)) => {
            missing_within(stored.data_type(), declared.data_type())
        }
        _ => None,
    }
}

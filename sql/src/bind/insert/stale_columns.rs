//! Keeps an `INSERT OVERWRITE` from erasing a column that the stored data has and the table's definition lacks,
//! as after another engine has added one.
//!
//! The definition does not follow the data, because that would break inserts that list no columns.

use arrow::datatypes::{DataType, Fields};
use thalweg_graph::{sql_error::SqlErrorCode, table::TableDescriptor};
use thalweg_plan::{
    connect::INFERRED_COLUMNS,
    guarantees::{ON_DATA_LOSS, allows_data_loss},
    sql_type,
};

use crate::{
    bind::Binder,
    catalog::{INFERRED_BASE, Table},
    error::PlanError,
};

impl Binder<'_> {
    /// Fails if the bound query reads the `target` that it overwrites without all its columns. Warns if a lasting
    /// table that lacks a column gets its rows from elsewhere.
    pub(super) async fn check_erased_columns(
        &self,
        table: &Table,
        target: &TableDescriptor,
    ) -> Result<(), PlanError> {
        let path = &target.path;
        let is_read = self.declared().tables_read().contains(&path.to_string());
        let is_lasting = self.catalogs.is_lasting(&path.catalog);
        let is_marked = |mark: &str| table.options.get(mark).is_some_and(|value| value == "true");
        // Leaving out a column is the way to drop it from plain files, or to let a database generate it.
        let needs_all_columns = match target.connector() {
            // A script that declares some columns may fill one partition from another, which erases nothing.
            "delta" | "iceberg" if is_read || is_lasting => is_lasting || target.partition_keys.is_empty(),
            "filesystem"
                if is_lasting
                    && table.warehouse_folder().is_none()
                    && (is_read || is_marked(INFERRED_COLUMNS)) =>
            {
                is_marked(INFERRED_COLUMNS)
            }
            // With a key, an overwrite updates the rows that stay.
            "jdbc" if is_lasting && is_marked(INFERRED_BASE) && target.primary_key.is_empty() => true,
            _ => return Ok(()),
        };
        let undeclared = TableDescriptor { columns: Vec::new(), ..target.clone() };
        // The overwrite may be about to create the data, or to replace data that cannot be read.
        let Ok(stored) = self.connectors.infer_columns(&undeclared).await else { return Ok(()) };
        let stored = sql_type::schema(&stored)?;
        let declared = sql_type::schema(&target.columns)?;
        // Text without a header has no names to compare.
        let is_named = stored.fields().iter().any(|field| declared.fields().find(field.name()).is_some());
        let missing = missing_field(stored.fields(), declared.fields());
        let Some(column) = missing.filter(|_| needs_all_columns || is_named) else { return Ok(()) };
        let what = format!(
            "the data of `{path}` has the column `{column}`, which the table lacks, so the overwrite erases its \
             values; add the column with ALTER TABLE, or create the table again"
        );
        if is_read && needs_all_columns && !allows_data_loss(target) {
            let message =
                format!("{what}; to go on regardless, set the table's option `{ON_DATA_LOSS}` to `warn`");
            return Err(PlanError::new(SqlErrorCode::Invalid, message));
        }
        tracing::warn!("{what}");
        Ok(())
    }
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

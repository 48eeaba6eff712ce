//! Finds a column that the stored data has and the table's definition lacks, as after another engine has added
//! one. `SELECT *` would leave it out, and `INSERT OVERWRITE` would erase it.
//!
//! The definition does not follow the data, because that would break inserts that list no columns.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::{
    datasource::provider_as_source,
    functions_aggregate::expr_fn::count,
    logical_expr::{
        Expr, Filter, JoinType, Limit, LogicalPlan, LogicalPlanBuilder, Operator, SortExpr, binary_expr,
        ident, lit,
    },
};
use sqlparser::ast::Query;
use thalweg_graph::table::{Column, TableDescriptor, TablePath};
use thalweg_plan::{
    connect::INFERRED_COLUMNS,
    functions::relational::fail_if_any,
    guarantees::{ON_DATA_LOSS, allows_data_loss},
    sql_type,
};

use super::{static_value, writable};
use crate::{
    bind::{Binder, relations::wildcard_tables},
    catalog::{DROPPED_COLUMNS, INFERRED_BASE, Table, TableColumn},
    error::PlanError,
};

const ADVICE: &str = "add the column with ALTER TABLE, or create the table again";

/// The number of stored rows that have a value in an undeclared column.
const ERASED_ROWS: &str = "$erased_rows";

/// The columns of stored data, of which the table lacks at least one.
pub(super) struct StoredColumns {
    all: Vec<Column>,
    /// The columns that are undeclared, or have an undeclared field.
    undeclared: Vec<String>,
    /// The paths of those columns and fields, for messages.
    paths: String,
}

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
                && let Some(StoredColumns { paths, .. }) = self.stored_columns(&table, source).await
            {
                tracing::warn!(
                    "the data of `{path}` has the column `{paths}`, which `*` leaves out; {ADVICE}"
                );
            }
        }
    }

    /// Returns the stored columns if the bound query reads the `target` that it overwrites without all of them.
    /// Only warns if the rows come from elsewhere, or a column may be left out on purpose.
    pub(super) async fn columns_to_check(
        &self,
        table: &Table,
        target: &TableDescriptor,
        partition: &BTreeMap<String, Option<String>>,
    ) -> Option<StoredColumns> {
        let path = &target.path;
        let is_read = self.declared().tables_read().contains(&path.to_string());
        let is_lasting = self.catalogs.is_lasting(&path.catalog);
        let is_marked = |mark: &str| table.options.get(mark).is_some_and(|value| value == "true");
        // A script leaves out a column to drop it from plain files, or to let a database generate it.
        let needs_all_columns = match target.connector() {
            // A script that declares some columns may fill one partition from another, which erases nothing.
            "delta" | "iceberg" if is_read || is_lasting => is_lasting || target.partition_keys.is_empty(),
            "filesystem" if table.warehouse_folder().is_some() => return None,
            "filesystem" if is_marked(INFERRED_COLUMNS) && (is_read || is_lasting) => true,
            "filesystem" if is_read || is_lasting && has_stored_schema(target) => false,
            // With a key, an overwrite updates the rows that stay.
            "jdbc" if is_lasting && is_marked(INFERRED_BASE) && target.primary_key.is_empty() => true,
            _ => return None,
        };
        let stored = self.stored_columns(table, narrowed(target, partition)).await?;
        if is_read && needs_all_columns && !allows_data_loss(target) {
            return Some(stored);
        }
        tracing::warn!("{}", erasure_message(path, &stored.paths));
        None
    }

    /// Makes the job fail if an undeclared column has a value in a partition that `rows` overwrite. Only the job
    /// knows these values and partitions.
    pub(super) async fn fail_on_erased_values(
        &self,
        rows: LogicalPlan,
        path: &TablePath,
        table: &Table,
        hint: &BTreeMap<String, String>,
        partition: &BTreeMap<String, Option<String>>,
        stored: StoredColumns,
    ) -> Result<LogicalPlan, PlanError> {
        let keys = &table.partition_keys;
        let mut columns = TableColumn::physical(&stored.all)?;
        // Inference takes the partition columns of files for strings.
        columns.retain(|column| !keys.iter().any(|key| key.eq_ignore_ascii_case(&column.name)));
        columns.extend(keys.iter().filter_map(|key| table.column(key)).cloned());
        let whole = Table { columns, watermark: None, primary_key: None, ..table.clone() };
        let source = provider_as_source(self.table(path, &whole, hint).await?);

        let has_values = stored.undeclared.iter().map(|name| ident(name).is_not_null());
        let mut is_erased = has_values.fold(lit(false), Expr::or);
        let mut groups = Vec::new();
        let mut is_same_partition = Vec::new();
        let mut counted = vec![ident(ERASED_ROWS)];
        for (key, key_type, _) in writable(table).iter().filter(|(name, ..)| keys.contains(name)) {
            if let Some(Some(text)) = partition.get(key) {
                is_erased = is_erased.and(ident(key).eq(static_value(text, key, key_type)?));
                continue;
            }
            let alias = format!("$stored_{key}");
            groups.push(ident(key));
            counted.push(ident(key).alias(&alias));
            is_same_partition.push(binary_expr(ident(key), Operator::IsNotDistinctFrom, ident(alias)));
        }
        let counts = LogicalPlanBuilder::scan("stored", source, None)?
            .filter(is_erased)?
            .aggregate(groups, vec![count(lit(1_i64)).alias(ERASED_ROWS)])?
            .project(counted)?
            .build()?;

        let written: Vec<_> = rows.schema().columns().into_iter().map(Expr::Column).collect();
        // The join loses the order of the rows.
        let mut order = Vec::new();
        let rows = with_sort_keys(&rows, &mut order)?;
        let joined = match is_same_partition.is_empty() {
            true => LogicalPlanBuilder::from(counts).cross_join(rows)?,
            false => LogicalPlanBuilder::from(rows).join_on(counts, JoinType::Left, is_same_partition)?,
        };
        let what = erasure_message(path, &stored.paths);
        let message =
            format!("{what}; to go on regardless, set the table's option `{ON_DATA_LOSS}` to `warn`");
        let checked = joined.filter(fail_if_any(ident(ERASED_ROWS), message))?;
        let sorted = if order.is_empty() { checked } else { checked.sort(order)? };
        Ok(sorted.project(written)?.build()?)
    }

    /// Returns the stored columns if there is one that the table neither declares nor has dropped.
    async fn stored_columns(&self, table: &Table, mut data: TableDescriptor) -> Option<StoredColumns> {
        let declared = sql_type::schema(&std::mem::take(&mut data.columns)).ok()?;
        // The data may not exist yet, and an overwrite may replace data that cannot be read.
        let all = self.connectors.infer_columns(&data).await.ok()?;
        let mut stored = all.clone();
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
        let missing =
            |field: &FieldRef| Some((field.name().clone(), missing_field(field, declared.fields())?));
        let (undeclared, paths): (Vec<_>, Vec<_>) = stored.fields().iter().filter_map(missing).unzip();
        (!paths.is_empty() && (is_named || data.connector() != "filesystem")).then(|| StoredColumns {
            all,
            undeclared,
            paths: paths.join("`, `"),
        })
    }
}

/// Appends a column for each key of the query's `ORDER BY`, and adds those columns to `order`.
fn with_sort_keys(plan: &LogicalPlan, order: &mut Vec<SortExpr>) -> Result<LogicalPlan, PlanError> {
    Ok(match plan {
        LogicalPlan::Sort(sort) => {
            let mut columns: Vec<_> = plan.schema().columns().into_iter().map(Expr::Column).collect();
            for (position, key) in sort.expr.iter().enumerate() {
                let name = format!("$sort_key_{position}");
                columns.push(key.expr.clone().alias(&name));
                order.push(key.with_expr(ident(name)));
            }
            LogicalPlanBuilder::from(plan.clone()).project(columns)?.build()?
        }
        LogicalPlan::Projection(select) => {
            let input = with_sort_keys(&select.input, order)?;
            let columns = select.expr.iter().chain(order.iter().map(|key| &key.expr));
            plan.with_new_exprs(columns.cloned().collect(), vec![input])?
        }
        LogicalPlan::Filter(Filter { input, .. }) | LogicalPlan::Limit(Limit { input, .. }) => {
            plan.with_new_exprs(plan.expressions(), vec![with_sort_keys(input, order)?])?
        }
        _ => plan.clone(),
    })
}

fn erasure_message(table: &TablePath, columns: &str) -> String {
    format!(
        "the data of `{table}` has the column `{columns}`, which the table lacks, so the overwrite erases its \
         values; {ADVICE}"
    )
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

/// Returns the path of a stored field, or of the first one within it, that is not declared.
fn missing_field(field: &FieldRef, declared: &Fields) -> Option<String> {
    let name = field.name();
    match declared.iter().find(|own| own.name().to_lowercase() == name.to_lowercase()) {
        Some(own) => Some(format!("{name}.{}", missing_within(field.data_type(), own.data_type())?)),
        None => Some(name.clone()),
    }
}

fn missing_within(stored: &DataType, declared: &DataType) -> Option<String> {
    use DataType::{List, Map, Struct};
    match (stored, declared) {
        (Struct(stored), Struct(declared)) => stored.iter().find_map(|field| missing_field(field, declared)),
        (List(stored), List(declared)) | (Map(stored, _), Map(declared, _)) => {
            missing_within(stored.data_type(), declared.data_type())
        }
        _ => None,
    }
}

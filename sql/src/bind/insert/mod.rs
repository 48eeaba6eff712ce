//! Binds `INSERT`: matches the query's columns to the table's, adds implicit casts, and fills the remaining
//! columns with static partition values or NULL.

mod assignment;
mod selection;
mod documents;
mod inferred;
mod stale_columns;

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field};
use datafusion::{
    common::ScalarValue,
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, ident, lit},
};
use sqlparser::ast;
use thalweg_graph::{
    SqlError,
    sql_error::SqlErrorCode,
    table::{SinkDescriptor, TableDescriptor, TablePath, nearest},
};
use thalweg_plan::{guarantees::allows_data_loss, sql_type::SqlType};

pub(super) use self::assignment::{Assignment, OverflowPolicy};
use super::Binder;
use crate::{
    catalog::{ColumnKind, Name, Table},
    error::{self, PlanError},
    parser::command::{Insert, PartitionValue},
};

/// A bound `INSERT`: a query and the sink that receives its rows.
#[derive(Debug)]
pub struct InsertInto {
    /// Produces rows with the target table's writable columns.
    pub plan: LogicalPlan,
    pub sink: SinkDescriptor,
}

impl InsertInto {
    /// Adds a filter that drops rows with a NULL in a `NOT NULL` column of the table.
    pub fn without_nulls(self) -> Result<Self, SqlError> {
        let schema = self.plan.schema().clone();
        let needs_check = |field: &&Field| field.is_nullable() && self.sink.table.is_not_null(field.name());
        let fields = schema.fields().iter().map(AsRef::as_ref);
        let conditions = fields.filter(needs_check).map(|field| ident(field.name()).is_not_null());
        let Some(condition) = conditions.reduce(Expr::and) else { return Ok(self) };
        let plan = LogicalPlanBuilder::from(self.plan).filter(condition).and_then(LogicalPlanBuilder::build);
        Ok(Self { plan: plan.map_err(error::from_datafusion)?, sink: self.sink })
    }
}

/// The source of a target column's values.
enum ColumnSource {
    /// The query column with this index.
    Query(usize),
    /// A value from the `PARTITION` clause. `None` is NULL.
    Static(Option<String>),
    /// The column list of the `INSERT` omits the column.
    Missing,
}

impl Binder<'_> {
    pub(super) async fn bind_insert_once(&self, insert: &Insert) -> Result<InsertInto, PlanError> {
        let (path, table) = self.catalogs.get_table(&insert.target)?;
        let at = |error: PlanError| error.at(insert.target.position);
        let mut descriptor = table.descriptor(&path, &insert.hint);
        // Before the query reads the table, so that the commit notices every row that others add meanwhile.
        if insert.overwrite
            && let Some(pinned) =
                Box::pin(self.at_snapshot(&path, &table, &insert.hint, None)).await.map_err(at)?
        {
            descriptor.options = pinned.options;
        }
        let mut reader = *self;
        reader.name_scope.written = (!insert.hint.contains_key("path")).then_some(&path);
        let is_inferred = self.has_database_columns(&path, &table);
        reader.name_scope.is_copy = is_inferred && inferred::is_copy(&insert.query.ast, &table);
        reader.name_scope.copies_all_rows = is_inferred
            && !self.has_legacy_plan()
            && !allows_data_loss(&descriptor)
            && inferred::copies_all_rows(&insert.query.ast);
        let mut partition = static_partition(&path, &table, &insert.partition)?;
        let given = match &insert.columns {
            Some(columns) => by_name(&table, columns, &partition)?,
            None => by_position(&table, &partition),
        };
        let filled = filled_columns(&table, &given);
        let plan = reader
            .bind_written_query(&insert.query, Some(filled.as_slice()), &mut descriptor.options)
            .await?;
        if is_inferred {
            inferred::warn_of_rounding(&plan, &path, &table, &given);
        }
        let target = descriptor.clone();
        let marked = (is_inferred || documents::has_sampled_columns(&descriptor))
            .then(|| inferred::mark_unlisted(&table, &given, &mut descriptor));
        let mut plan = project_to_table(self, &descriptor, marked.as_ref().unwrap_or(&table), plan, &given)
            .map_err(at)?;
        if insert.overwrite
            && let Some(stored) = Box::pin(self.columns_to_check(&table, &target, &partition)).await
        {
            let checked = self.fail_on_erased_values(plan, &path, &table, &insert.hint, &partition, stored);
            plan = Box::pin(checked).await.map_err(at)?;
        }
        if insert.if_not_exists {
            let existing = Box::pin(self.partitions(&path, &table)).await.map_err(at)?;
            if existing.contains(&insert.partition).map_err(at)? {
                // Without rows, an overwrite of dynamic partitions replaces nothing.
                plan = LogicalPlanBuilder::from(plan).filter(lit(false))?.build()?;
                partition.clear();
            }
        }
        self.sink(
            plan,
            SinkDescriptor { table: descriptor, overwrite: insert.overwrite, static_partition: partition },
        )
        .map_err(at)
    }

    /// Binds an insert of an existing plan into a table, matching columns by position.
    pub(crate) fn bind_fill(
        &self,
        path: &TablePath,
        table: &Table,
        plan: LogicalPlan,
        overwrite: bool,
    ) -> Result<InsertInto, PlanError> {
        let given = by_position(table, &BTreeMap::new());
        let descriptor = table.descriptor(path, &BTreeMap::new());
        let plan = project_to_table(self, &descriptor, table, plan, &given)?;
        self.sink(plan, SinkDescriptor { table: descriptor, overwrite, static_partition: BTreeMap::new() })
    }

    fn sink(&self, plan: LogicalPlan, mut sink: SinkDescriptor) -> Result<InsertInto, PlanError> {
        self.connectors.validate_sink(&sink, plan.schema().as_arrow())?;
        documents::mark_cell_sink(&plan, &mut sink.table.options);
        Ok(InsertInto { plan, sink })
    }
}

/// Returns the name, type and nullability of each writable column. A connector refuses the metadata columns
/// that it cannot write.
fn writable(table: &Table) -> Vec<(String, SqlType, bool)> {
    let mut columns = Vec::new();
    for column in &table.columns {
        match &column.kind {
            ColumnKind::Physical { sql_type, nullable }
            | ColumnKind::Metadata { sql_type, nullable, is_virtual: false, .. } => {
                let nullable = *nullable && !table.in_primary_key(&column.name);
                columns.push((column.name.clone(), sql_type.clone(), nullable));
            }
            ColumnKind::Computed { .. } | ColumnKind::Metadata { is_virtual: true, .. } => {}
        }
    }
    columns
}

/// Returns the name and type of the column that each column of the query fills.
fn filled_columns(table: &Table, given: &[ColumnSource]) -> Vec<(String, DataType)> {
    let width = given.iter().filter(|given| matches!(given, ColumnSource::Query(_))).count();
    let mut filled = vec![(String::new(), DataType::Null); width];
    for ((name, sql_type, _), source) in writable(table).into_iter().zip(given) {
        if let ColumnSource::Query(position) = source {
            filled[*position] = (name, sql_type.to_arrow());
        }
    }
    filled
}

fn by_position(table: &Table, partition: &BTreeMap<String, Option<String>>) -> Vec<ColumnSource> {
    let mut next = 0;
    let given = writable(table).into_iter().map(|(name, ..)| match partition.get(&name) {
        Some(value) => ColumnSource::Static(value.clone()),
        None => {
            next += 1;
            ColumnSource::Query(next - 1)
        }
    });
    given.collect()
}

fn by_name(
    table: &Table,
    columns: &[Name],
    partition: &BTreeMap<String, Option<String>>,
) -> Result<Vec<ColumnSource>, PlanError> {
    let writable = writable(table);
    for (position, column) in columns.iter().enumerate() {
        let name = column.last();
        if !writable.iter().any(|(known, ..)| known == name) {
            return Err(not_writable(table, &writable, column).into());
        }
        if columns[..position].iter().any(|earlier| earlier.last() == name) || partition.contains_key(name) {
            return Err(column
                .error(SqlErrorCode::Invalid, format!("column `{name}` is given twice"))
                .into());
        }
    }
    let given = writable.into_iter().map(|(name, ..)| {
        let index = columns.iter().position(|column| column.last() == name);
        match (index, partition.get(&name)) {
            (Some(index), _) => ColumnSource::Query(index),
            (None, Some(value)) => ColumnSource::Static(value.clone()),
            (None, None) => ColumnSource::Missing,
        }
    });
    Ok(given.collect())
}

fn not_writable(table: &Table, writable: &[(String, SqlType, bool)], column: &Name) -> SqlError {
    let name = column.last();
    if table.column(name).is_some() {
        let message = format!("column `{name}` cannot be written: its values are computed");
        return column.error(SqlErrorCode::Invalid, message);
    }
    let suggestion = nearest(name, writable.iter().map(|(known, ..)| known.as_str()));
    let suggestion =
        suggestion.map(|suggestion| format!(": did you mean `{suggestion}`?")).unwrap_or_default();
    column.error(SqlErrorCode::UnknownColumn, format!("column `{name}` does not exist{suggestion}"))
}

pub(crate) fn static_partition(
    path: &TablePath,
    table: &Table,
    clause: &[PartitionValue],
) -> Result<BTreeMap<String, Option<String>>, PlanError> {
    let mut values = BTreeMap::new();
    for PartitionValue { column, value } in clause {
        let name = column.last();
        if !table.partition_keys.iter().any(|key| key == name) {
            let suggestion = nearest(name, table.partition_keys.iter().map(String::as_str));
            let suggestion =
                suggestion.map(|suggestion| format!(": did you mean `{suggestion}`?")).unwrap_or_default();
            let message = format!("`{path}` is not partitioned by `{name}`{suggestion}");
            return Err(column.error(SqlErrorCode::UnknownColumn, message).into());
        }
        let Some(value) = value else { continue };
        let Some(text) = literal_text(value) else {
            let message = format!("the partition value of `{name}` must be a literal");
            return Err(column.error(SqlErrorCode::Invalid, message).into());
        };
        if values.insert(name.to_owned(), text).is_some() {
            return Err(column
                .error(SqlErrorCode::Invalid, format!("partition column `{name}` is given twice"))
                .into());
        }
    }
    Ok(values)
}

/// Returns a literal as a string: `Some(None)` for NULL, and `None` if `expr` is not a literal.
fn literal_text(expr: &ast::Expr) -> Option<Option<String>> {
    match expr {
        ast::Expr::Value(value) => match &value.value {
            ast::Value::Null => Some(None),
            ast::Value::Number(number, _) => Some(Some(number.clone())),
            ast::Value::Boolean(flag) => Some(Some(flag.to_string())),
            ast::Value::SingleQuotedString(text) => Some(Some(text.clone())),
            _ => None,
        },
        ast::Expr::TypedString(typed) => typed.value.value.clone().into_string().map(Some),
        ast::Expr::UnaryOp { op: ast::UnaryOperator::Minus, expr } => {
            literal_text(expr).map(|text| text.map(|text| format!("-{text}")))
        }
        _ => None,
    }
}

/// Projects the query's output to the table's writable columns.
fn project_to_table(
    binder: &Binder<'_>,
    descriptor: &TableDescriptor,
    table: &Table,
    plan: LogicalPlan,
    given: &[ColumnSource],
) -> Result<LogicalPlan, PlanError> {
    let path = &descriptor.path;
    let width = given.iter().filter(|given| matches!(given, ColumnSource::Query(_))).count();
    let found = plan.schema().fields().len();
    if found != width {
        let message = format!("the query returns {found} columns, but `{path}` expects {width}");
        return Err(PlanError::new(SqlErrorCode::TypeMismatch, message).about(path.to_string()));
    }
    let (declared, options) = (binder.declared().columns(&plan), binder.options());
    let overflow = match binder.connectors.refuses_overflow(descriptor) {
        true => OverflowPolicy::AlwaysFail,
        false if allows_data_loss(descriptor) => OverflowPolicy::Warn,
        false => OverflowPolicy::Fail,
    };
    let (mut exprs, mut conditions) = (Vec::new(), Vec::new());
    for ((name, sql_type, nullable), given) in writable(table).into_iter().zip(given) {
        let target = sql_type.to_arrow();
        let expr = match given {
            ColumnSource::Query(position) => {
                let (qualifier, field) = plan.schema().qualified_field(*position);
                let assignment = Assignment {
                    value: Expr::Column((qualifier, field).into()),
                    stored: field.data_type(),
                    source: &declared[*position],
                    column: &name,
                    target: &sql_type,
                    overflow,
                };
                conditions.extend(assignment.condition(&options)?);
                assignment.converted(&options)?
            }
            ColumnSource::Static(Some(text)) => static_value(text, &name, &sql_type)?,
            ColumnSource::Static(None) | ColumnSource::Missing if nullable => null(&target)?,
            ColumnSource::Static(None) | ColumnSource::Missing => {
                let message = format!(
                    "column `{name}` of `{path}` is NOT NULL and gets no value; give it one, or if a database \
                     generates it, declare the table without the column"
                );
                return Err(PlanError::new(SqlErrorCode::Invalid, message).about(name));
            }
        };
        exprs.push(expr.alias(name));
    }
    let kept = conditions.into_iter().try_fold(LogicalPlanBuilder::from(plan), LogicalPlanBuilder::filter)?;
    Ok(kept.project(exprs)?.build()?)
}

fn static_value(text: &str, name: &str, to: &SqlType) -> Result<Expr, PlanError> {
    let value = ScalarValue::Utf8(Some(text.to_owned()));
    let value = value.cast_to(&to.to_arrow()).map_err(|_| {
        let message = format!("the partition value `{text}` of `{name}` is not a valid {to}");
        PlanError::new(SqlErrorCode::TypeMismatch, message).about(text)
    })?;
    Ok(lit(value))
}

fn null(data_type: &DataType) -> Result<Expr, PlanError> {
    ScalarValue::try_from(data_type).map(lit).map_err(PlanError::from)
}

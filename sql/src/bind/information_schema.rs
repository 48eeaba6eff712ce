//! Binds the views of `information_schema` to the rows that the session's catalogs have when a query is planned.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::{
    catalog::{TableProvider, view::ViewTable},
    common::ScalarValue,
    logical_expr::LogicalPlanBuilder,
};
use thalweg_graph::{
    secret::masked_sql,
    sql_error::SqlErrorCode,
    table::{Column, TablePath},
};
use thalweg_plan::sql_type::SqlType;

use super::{Binder, column, partitions};
use crate::{
    catalog::{Entry, Name},
    error::PlanError,
};

/// The name of the database, which every catalog has.
pub(crate) const INFORMATION_SCHEMA: &str = "information_schema";

/// The first columns of every view but `schemata`.
const TABLE_NAME: [&str; 3] = ["table_catalog", "table_schema", "table_name"];

/// Each view with its own columns.
const VIEWS: [(&str, &[&str]); 6] = [
    ("schemata", &["catalog_name", "schema_name"]),
    ("tables", &["table_type"]),
    ("views", &["view_definition"]),
    (
        "columns",
        &[
            "column_name",
            "ordinal_position",
            "column_default",
            "is_nullable",
            "data_type",
            "character_maximum_length",
            "numeric_precision",
            "numeric_scale",
            "datetime_precision",
        ],
    ),
    ("table_constraints", &["constraint_name", "constraint_type"]),
    ("key_column_usage", &["constraint_name", "column_name", "ordinal_position"]),
];

/// The columns of the type BIGINT. The others are strings.
const NUMBERS: [&str; 5] = [
    "ordinal_position",
    "character_maximum_length",
    "numeric_precision",
    "numeric_scale",
    "datetime_precision",
];

type Row = Vec<ScalarValue>;

/// Returns the columns of the view that `name` stands for, whether or not a real table has that name.
pub(crate) fn information_schema_columns(name: &Name) -> Option<Vec<Column>> {
    let ([database, _] | [_, database, _]) = &name.parts[..] else { return None };
    let (view, own) = VIEWS.into_iter().find(|(view, _)| view.eq_ignore_ascii_case(name.last()))?;
    let column = |name: &str| Column {
        name: name.to_owned(),
        data_type: if NUMBERS.contains(&name) { "BIGINT" } else { "STRING" }.to_owned(),
        nullable: true,
    };
    database.eq_ignore_ascii_case(INFORMATION_SCHEMA).then(|| column_names(view, own).map(column).collect())
}

fn column_names(view: &str, own: &'static [&'static str]) -> impl Iterator<Item = &'static str> {
    TABLE_NAME.into_iter().filter(move |_| view != "schemata").chain(own.iter().copied())
}

impl Binder<'_> {
    /// Returns the view that `name` stands for, or `None` for any other name. A real table comes first.
    pub(super) fn information_schema(
        &self,
        name: &Name,
    ) -> Result<Option<Arc<dyn TableProvider>>, PlanError> {
        let (catalog, database) = match &name.parts[..] {
            [database, _] => (None, database),
            [catalog, database, _] => (Some(catalog), database),
            _ => return Ok(None),
        };
        if !database.eq_ignore_ascii_case(INFORMATION_SCHEMA) || self.catalogs.get(name).is_ok() {
            return Ok(None);
        }
        let Some((view, own)) = VIEWS.into_iter().find(|(view, _)| view.eq_ignore_ascii_case(name.last()))
        else {
            let known = VIEWS.map(|(view, _)| view).join("`, `");
            let message = format!("`{name}` does not exist: `{INFORMATION_SCHEMA}` has `{known}`");
            return Err(name.error(SqlErrorCode::UnknownTable, message).into());
        };
        // Listing an external catalog can take long, so only the one that the name resolves to is read.
        let is_listed =
            |other: &&String| **other == self.catalogs.current_catalog || !self.catalogs.is_external(other);
        let catalogs = match catalog {
            Some(catalog) => vec![catalog],
            None => self.catalogs.catalogs.keys().filter(is_listed).collect(),
        };
        let mut rows = Vec::new();
        for catalog in catalogs {
            rows.extend(self.rows_about_catalog(view, catalog).map_err(|error| error.at(name.position))?);
        }
        let mut fields = Vec::new();
        let mut columns = Vec::new();
        for name in column_names(view, own) {
            // A rule that rebuilds `VALUES` gives its columns these names.
            let field = format!("column{}", fields.len() + 1);
            let data_type = if NUMBERS.contains(&name) { DataType::Int64 } else { DataType::Utf8View };
            columns.push(column(&field).alias(name));
            fields.push(Field::new(field, data_type, true));
        }
        let plan = LogicalPlanBuilder::from(partitions::rows(fields, rows)?).project(columns)?.build()?;
        Ok(Some(Arc::new(ViewTable::new(plan, None))))
    }

    fn rows_about_catalog(&self, view: &str, catalog: &str) -> Result<Vec<Row>, PlanError> {
        let own = &self.catalogs.get_catalog(catalog)?.databases;
        let mut rows = Vec::new();
        for database in self.catalogs.database_names(catalog)? {
            if view == "schemata" {
                rows.extend(own.contains_key(&database).then(|| vec![text(catalog), text(&database)]));
                continue;
            }
            for table in self.catalogs.list(catalog, &database)?.into_keys() {
                let start = vec![text(catalog), text(&database), text(&table)];
                let path = TablePath { catalog: catalog.to_owned(), database: database.clone(), table };
                rows.extend(
                    self.rows_about_table(view, &path).into_iter().map(|rest| [start.clone(), rest].concat()),
                );
            }
        }
        Ok(rows)
    }

    fn rows_about_table(&self, view: &str, path: &TablePath) -> Vec<Row> {
        // A lasting table below the session's catalog is listed in its own catalog.
        let Some(entry) = self.catalogs.find(path) else { return Vec::new() };
        match (view, entry) {
            ("tables", Entry::View(_)) => vec![vec![text("VIEW")]],
            ("tables", _) if self.catalogs.temporary.contains_key(path) => {
                vec![vec![text("LOCAL TEMPORARY")]]
            }
            ("tables", _) => vec![vec![text("BASE TABLE")]],
            ("views", Entry::View(view)) => vec![vec![text(&masked_sql(&view.written_query()))]],
            ("columns", Entry::View(view)) => column_rows(&view.columns),
            // One table with a broken computed column must not hide the others.
            ("columns", Entry::Table(table)) => {
                column_rows(&self.at_table(path).columns(table).unwrap_or_else(|_| table.physical_columns()))
            }
            ("table_constraints" | "key_column_usage", Entry::Table(table)) => {
                let Some(key) = &table.primary_key else { return Vec::new() };
                let name = key.name.clone().unwrap_or_else(|| format!("PK_{}", path.table));
                if view == "table_constraints" {
                    return vec![vec![text(&name), text("PRIMARY KEY")]];
                }
                let columns = key.columns.iter().zip(1_i64..);
                columns
                    .map(|(column, position)| {
                        vec![text(&name), text(column), ScalarValue::Int64(Some(position))]
                    })
                    .collect()
            }
            _ => Vec::new(),
        }
    }
}

fn column_rows(columns: &[Column]) -> Vec<Row> {
    let row = |(column, position): (&Column, i64)| {
        let sql_type = column.data_type.parse::<SqlType>().unwrap_or(SqlType::Null);
        let (length, precision, scale) = match sql_type {
            SqlType::Char(length) | SqlType::Varchar(length) => (Some(i64::from(length)), None, None),
            SqlType::Decimal(precision, scale) => (None, Some(i64::from(precision)), Some(i64::from(scale))),
            _ => (None, None, None),
        };
        vec![
            text(&column.name),
            ScalarValue::Int64(Some(position)),
            ScalarValue::Utf8View(None),
            text(if column.nullable { "YES" } else { "NO" }),
            text(&column.data_type),
            ScalarValue::Int64(length),
            ScalarValue::Int64(precision),
            ScalarValue::Int64(scale),
            ScalarValue::Int64(sql_type.second_digits().map(i64::from)),
        ]
    };
    columns.iter().zip(1_i64..).map(row).collect()
}

fn text(value: &str) -> ScalarValue {
    ScalarValue::Utf8View(Some(value.to_owned()))
}

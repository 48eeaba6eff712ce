//! Binds `SUMMARIZE`: one aggregation computes the statistics of all columns in a single scan, and its one row
//! is then unnested into a row per column.
//!
//! Distinct values and quartiles come from sketches, so memory does not grow with the input.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{DataType, IntervalUnit},
    catalog::view::ViewTable,
    logical_expr::{LogicalPlan, LogicalPlanBuilder},
};
use thalweg_graph::{sql_error::SqlErrorCode, table::Column};
use thalweg_plan::{
    functions::aggregate::QUARTILES,
    sql_type::{IntervalKind, SqlType},
};

use super::{Binder, columns_of};
use crate::{
    catalog::{literal, quote},
    error::PlanError,
    parser::{
        self, Command, Source,
        command::{MUTATION_TARGET, Query},
    },
};

/// The columns of the result, after the name and the type.
const STATISTICS: [(&str, &str); 10] = [
    ("count", "BIGINT"),
    ("nulls", "BIGINT"),
    ("approx_unique", "BIGINT"),
    ("min", "STRING"),
    ("max", "STRING"),
    ("avg", "DOUBLE"),
    ("std", "DOUBLE"),
    ("q25", "DOUBLE"),
    ("q50", "DOUBLE"),
    ("q75", "DOUBLE"),
];

impl Binder<'_> {
    /// Binds the summary of a query's result. The binder must be in batch mode.
    pub(crate) async fn bind_summary(&self, query: &Query) -> Result<LogicalPlan, PlanError> {
        if let Some(table) = self.unbounded(query)? {
            let message = format!(
                "table `{table}` is unbounded, so it cannot be summarized: bound it with its options, for \
                 instance in an OPTIONS hint"
            );
            return Err(PlanError::new(SqlErrorCode::Invalid, message).about(table.to_string()));
        }
        let input = self.bind_query(query).await?;
        let columns = self.declared_columns(&input)?;
        let Command::Query(summary) = parser::parse(Source::new(&summary_text(&columns, &input)))? else {
            return Err(PlanError::new(SqlErrorCode::Internal, "the text of a summary is not a query"));
        };
        let numbered =
            columns_of(input.schema()).enumerate().map(|(n, column)| column.alias(format!("c{n}")));
        let input = LogicalPlanBuilder::from(input).project(numbered)?.build()?;
        self.bind_over(&summary, Arc::new(ViewTable::new(input, None))).await
    }
}

fn summary_text(columns: &[Column], input: &LogicalPlan) -> String {
    let (mut aggregates, mut rows) = (vec!["COUNT(*) AS total".to_owned()], Vec::new());
    for (n, (column, field)) in columns.iter().zip(input.schema().fields()).enumerate() {
        let mut values = vec!["total".to_owned(), format!("total - valid{n}")];
        aggregates.push(format!("COUNT(c{n}) AS valid{n}"));
        let data_type = field.data_type();
        if !data_type.is_nested() && !data_type.is_null() {
            aggregates.push(format!("APPROX_COUNT_DISTINCT(c{n}) AS unique{n}"));
            values.push(format!("unique{n}"));
        }
        if !data_type.is_nested() && !data_type.is_null() && !data_type.is_binary() {
            aggregates.push(format!("MIN(c{n}) AS min{n}, MAX(c{n}) AS max{n}"));
            values.extend([format!("min{n}"), format!("max{n}")]);
        }
        if data_type.is_numeric() {
            let number = format!("CAST(c{n} AS DOUBLE)");
            aggregates.push(format!("AVG({number}) AS avg{n}, STDDEV_SAMP({number}) AS std{n}"));
            aggregates.push(format!("{QUARTILES}({number}) AS quartiles{n}"));
            values.extend([format!("avg{n}"), format!("std{n}")]);
            values.extend([1, 2, 3].map(|quartile| format!("quartiles{n}[{quartile}]")));
        }
        values.resize(STATISTICS.len(), "NULL".to_owned());
        let typed = values
            .iter()
            .zip(STATISTICS)
            .map(|(value, (_, sql_type))| format!("CAST({value} AS {sql_type})"));
        let (name, sql_type) = (literal(&column.name), type_name(n, column, data_type));
        let typed = typed.collect::<Vec<_>>().join(", ");
        rows.push(format!("ROW({n}, CAST({name} AS STRING), CAST({sql_type} AS STRING), {typed})"));
    }
    let names = STATISTICS.map(|(name, _)| quote(name)).join(", ");
    format!(
        "SELECT column_name, column_type, {names} FROM (SELECT {} FROM {}) AS statistics \
         CROSS JOIN UNNEST(ARRAY[{}]) AS summary (place, column_name, column_type, {names}) ORDER BY place",
        aggregates.join(", "),
        quote(MUTATION_TARGET),
        rows.join(", ")
    )
}

/// Returns the expression that names the type of column `n`. Interval expressions of both kinds have one Arrow
/// type, so only their values tell months from days.
fn type_name(n: usize, column: &Column, data_type: &DataType) -> String {
    let declared = literal(&column.data_type);
    if *data_type != DataType::Interval(IntervalUnit::MonthDayNano) {
        return declared;
    }
    let has_months = ["min", "max"]
        .map(|end| format!("EXTRACT(YEAR FROM {end}{n}) <> 0 OR EXTRACT(MONTH FROM {end}{n}) <> 0"));
    let year_month = SqlType::Interval(IntervalKind::YearMonth);
    format!("CASE WHEN {} THEN '{year_month}' ELSE {declared} END", has_months.join(" OR "))
}

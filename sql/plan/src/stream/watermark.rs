//! The logical node for `WATERMARK FOR column AS expression`, and the watermark options that every connector
//! accepts.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, HashSet},
    fmt,
    time::Duration,
};

use datafusion::{
    common::{Column, DFSchema, DFSchemaRef, Result, internal_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};
use serde::{Deserialize, Serialize};
use thalweg_graph::options::Value as _;

/// Overrides `table.exec.source.idle-timeout` for one table.
pub const IDLE_TIMEOUT: &str = "scan.watermark.idle-timeout";
/// The option for [`WatermarkOptions::max_ahead_ms`].
pub const MAX_AHEAD: &str = "scan.watermark.max-ahead";
/// The option for [`WatermarkAlignment::group`].
pub const ALIGNMENT_GROUP: &str = "scan.watermark.alignment.group";
/// The option for [`WatermarkAlignment::max_drift_ms`].
pub const ALIGNMENT_MAX_DRIFT: &str = "scan.watermark.alignment.max-drift";
/// The option for [`WatermarkAlignment::update_interval_ms`].
pub const ALIGNMENT_UPDATE_INTERVAL: &str = "scan.watermark.alignment.update-interval";

/// A table's `scan.watermark.*` options.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct WatermarkOptions {
    /// Rows that are more than this far ahead of the wall clock do not advance the watermark.
    pub max_ahead_ms: Option<i64>,
    pub alignment: Option<WatermarkAlignment>,
}

/// Watermark alignment, which pauses a source that gets too far ahead of others.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WatermarkAlignment {
    /// Sources in one job with the same group name are aligned.
    pub group: String,
    /// How far a source's watermark may be ahead of the lowest in the group.
    pub max_drift_ms: i64,
    /// How often the group's watermarks are compared.
    pub update_interval_ms: u64,
}

impl WatermarkOptions {
    /// Parses the watermark options from a table's options. The error is a message for the user.
    pub fn of(options: &BTreeMap<String, String>) -> Result<Self, String> {
        let duration = |name: &str| match options.get(name) {
            None => Ok(None),
            Some(text) => Duration::parse(text).map(|time| Some(time.as_millis() as i64)).ok_or_else(|| {
                format!("option `{name}` cannot be `{text}`: expected {}", Duration::EXPECTED)
            }),
        };
        let group = options.get(ALIGNMENT_GROUP);
        let alignment = match (group, duration(ALIGNMENT_MAX_DRIFT)?) {
            (Some(group), Some(max_drift_ms)) => {
                let interval_ms = duration(ALIGNMENT_UPDATE_INTERVAL)?.unwrap_or(1_000);
                let update_interval_ms = u64::try_from(interval_ms).unwrap_or_default().max(1);
                Some(WatermarkAlignment { group: group.clone(), max_drift_ms, update_interval_ms })
            }
            (None, None) => None,
            _ => {
                return Err(format!(
                    "options `{ALIGNMENT_GROUP}` and `{ALIGNMENT_MAX_DRIFT}` belong together: give both or \
                     none"
                ));
            }
        };
        Ok(Self { max_ahead_ms: duration(MAX_AHEAD)?, alignment })
    }
}

/// Generates watermarks for a table and passes its rows through unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct WatermarkNode {
    /// The table, including computed columns.
    pub input: LogicalPlan,
    /// The event time column.
    pub time: Column,
    /// The watermark for a row. No later row is expected at or before this time.
    pub expression: Expr,
    /// Empty unless the job has a legacy plan (see [`crate::Connectors::legacy_pushdown_columns`]).
    pub pushdown_columns: &'static [&'static str],
    pub options: WatermarkOptions,
}

impl PartialOrd for WatermarkNode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (&self.input, &self.expression).partial_cmp(&(&other.input, &other.expression))
    }
}

impl UserDefinedLogicalNodeCore for WatermarkNode {
    fn name(&self) -> &str {
        "Watermark"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        vec![Expr::Column(self.time.clone()), self.expression.clone()]
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Watermark: {} AS {}", self.time, self.expression)
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        match (<[Expr; 2]>::try_from(exprs), <[LogicalPlan; 1]>::try_from(inputs)) {
            (Ok([Expr::Column(time), expression]), Ok([input])) => {
                Ok(Self { input, time, expression, options: self.options.clone(), ..*self })
            }
            _ => internal_err!("a watermark node must have a column, an expression and an input"),
        }
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        let names = self.input.schema().fields().iter().map(|field| field.name().clone());
        names.filter(|name| !self.pushdown_columns.contains(&name.as_str())).collect()
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let schema = self.input.schema();
        let mut needed = output_columns.to_vec();
        needed.extend(positions(schema, self.expressions().iter().flat_map(Expr::column_refs))?);
        needed.sort_unstable();
        needed.dedup();
        Some(vec![needed])
    }
}

fn positions<'a>(schema: &DFSchema, columns: impl Iterator<Item = &'a Column>) -> Option<Vec<usize>> {
    columns.map(|column| schema.maybe_index_of_column(column)).collect()
}

//! The logical node that marks the right side of a `FOR SYSTEM_TIME AS OF` join.

use std::{
    cmp::Ordering,
    collections::HashSet,
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

use datafusion::{
    common::{Column, DFSchemaRef, Result, internal_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};
use thalweg_graph::{sql_error::Position, table::TableDescriptor};

use super::AsyncLookupHint;

/// Catalog information about the table or view on the right side of a lookup or temporal join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dimension {
    /// The qualified name, for messages and `EXPLAIN`.
    pub name: String,
    /// The position of the name in the script.
    pub position: Position,
    /// `None` for a view.
    pub table: Option<TableDescriptor>,
    /// The primary key, or a versioned view's partition keys. Empty if there is neither.
    pub keys: Vec<String>,
    /// The column with the time at which a version becomes valid.
    pub time: Option<String>,
    /// For a versioned view, its plan without the deduplication.
    pub versions: Option<LogicalPlan>,
    /// The settings from the `LOOKUP` hint.
    pub async_lookup: Option<AsyncLookupHint>,
}

/// The kind of time in `FOR SYSTEM_TIME AS OF`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
pub enum AsOfTime {
    /// The parts of a column name that is not yet resolved against the join's left side.
    Named(Vec<String>),
    /// Processing time, which makes a lookup join.
    Processing,
    /// Event time, which makes a temporal join.
    Event {
        /// The column with the time at which a version becomes valid.
        begin: Column,
        /// The primary key columns.
        keys: Vec<Column>,
    },
}

/// Marks a table as read `FOR SYSTEM_TIME AS OF`, and passes its rows through unchanged.
///
/// It blocks filter pushdown, because removing a version would make an older one appear valid.
#[derive(Debug, Clone)]
pub struct AsOf {
    /// The table, including computed columns.
    pub input: LogicalPlan,
    pub dimension: Arc<Dimension>,
    pub time: AsOfTime,
}

impl PartialEq for AsOf {
    fn eq(&self, other: &Self) -> bool {
        (&self.input, &self.dimension, &self.time) == (&other.input, &other.dimension, &other.time)
    }
}

impl Eq for AsOf {}

impl Hash for AsOf {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.input, &self.dimension.name, &self.time).hash(state);
    }
}

impl PartialOrd for AsOf {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (&self.input, &self.time).partial_cmp(&(&other.input, &other.time))
    }
}

impl UserDefinedLogicalNodeCore for AsOf {
    fn name(&self) -> &str {
        "AsOf"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        match &self.time {
            AsOfTime::Event { begin, keys } => {
                std::iter::once(begin).chain(keys).cloned().map(Expr::Column).collect()
            }
            AsOfTime::Named(_) | AsOfTime::Processing => Vec::new(),
        }
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.time {
            AsOfTime::Named(time) => write!(f, "AsOf: {}", time.join(".")),
            AsOfTime::Processing => write!(f, "AsOf: processing time"),
            AsOfTime::Event { begin, keys } => {
                let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
                write!(f, "AsOf: event time {begin}, keys=[{}]", keys.join(", "))
            }
        }
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok([input]) = <[LogicalPlan; 1]>::try_from(inputs) else {
            return internal_err!("`AsOf` must have exactly one input");
        };
        let columns = exprs.into_iter().map(|expr| match expr {
            Expr::Column(column) => Ok(column),
            other => internal_err!("`{other}` of a versioned table is not a column"),
        });
        let mut columns = columns.collect::<Result<Vec<_>>>()?.into_iter();
        let time = match (&self.time, columns.next()) {
            (AsOfTime::Event { .. }, Some(begin)) => AsOfTime::Event { begin, keys: columns.collect() },
            (time, _) => time.clone(),
        };
        Ok(Self { input, dimension: Arc::clone(&self.dimension), time })
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.input.schema().fields().iter().map(|field| field.name().clone()).collect()
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let mut needed = output_columns.to_vec();
        for expr in self.expressions() {
            let Expr::Column(column) = expr else { return None };
            needed.push(self.input.schema().maybe_index_of_column(&column)?);
        }
        needed.sort_unstable();
        needed.dedup();
        Some(vec![needed])
    }
}

//! The logical node of a window table function, shared by batch and streaming plans.

use std::{cmp::Ordering, collections::HashSet, fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, Field, TimeUnit},
    common::{Column, DFSchema, DFSchemaRef, ExprSchema as _, Result, internal_err, plan_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};
use thalweg_plan::panes::Panes;

/// The window definition of a window table function.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
pub enum WindowKind {
    /// `TUMBLE`, `HOP` or `CUMULATE`.
    Fixed(Panes),
    /// `SESSION`: a key's window closes after `gap_ms` without a row.
    Session { gap_ms: i64, partition_by: Vec<Column> },
}

const START: &str = "window_start";
const END: &str = "window_end";
const TIME: &str = "window_time";

/// The names of the window columns, in output order.
pub const WINDOW_COLUMNS: [&str; 3] = [START, END, TIME];

/// Starts the error for an input that has one of the [`WINDOW_COLUMNS`].
pub const COLUMN_CONFLICT: &str = "a window function adds a column";

/// The name of the hidden column that holds a TIMESTAMP_LTZ time converted to the session's time zone.
pub const LOCAL_TIME: &str = "__local_time";

/// Emits each input row once per window that contains it, with the window columns appended.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct WindowTableFunction {
    pub input: LogicalPlan,
    pub time: Column,
    pub kind: WindowKind,
    /// The input columns without qualifiers, then `window_start`, `window_end` and `window_time`.
    pub schema: DFSchemaRef,
}

impl WindowTableFunction {
    /// Creates the node. Fails if `time` is not a TIMESTAMP(3) or the input already has a window column.
    pub fn try_new(input: LogicalPlan, time: Column, kind: WindowKind) -> Result<Self> {
        let time_type = DataType::Timestamp(TimeUnit::Millisecond, None);
        if input.schema().field_from_column(&time)?.data_type() != &time_type {
            return plan_err!(
                "a window function needs a time column of type TIMESTAMP(3) or TIMESTAMP_LTZ(3), but `{}` \
                 has another type",
                time.name
            );
        }
        let mut names = input.schema().fields().iter().map(|field| field.name().as_str());
        if let Some(taken) = names.find(|name| [START, END, TIME].contains(name)) {
            return plan_err!("{COLUMN_CONFLICT} `{taken}`, but its input already has one: rename it");
        }
        let mut fields: Vec<_> =
            input.schema().fields().iter().map(|field| (None, Arc::clone(field))).collect();
        fields.extend(
            [START, END, TIME].map(|name| (None, Arc::new(Field::new(name, time_type.clone(), false)))),
        );
        let schema = Arc::new(DFSchema::new_with_metadata(fields, Default::default())?);
        Ok(Self { input, time, kind, schema })
    }

    /// Returns [`WINDOW_COLUMNS`] as owned strings.
    pub fn window_column_names(&self) -> [String; 3] {
        [START, END, TIME].map(str::to_owned)
    }

    /// Returns the number of input columns.
    fn width(&self) -> usize {
        self.input.schema().fields().len()
    }
}

impl PartialOrd for WindowTableFunction {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        let key = |node: &Self| (node.kind.clone(), node.time.clone());
        (&self.input, key(self)).partial_cmp(&(&other.input, key(other)))
    }
}

impl UserDefinedLogicalNodeCore for WindowTableFunction {
    fn name(&self) -> &str {
        "WindowTableFunction"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        let keys = match &self.kind {
            WindowKind::Session { partition_by, .. } => partition_by.as_slice(),
            _ => &[],
        };
        std::iter::once(&self.time).chain(keys).cloned().map(Expr::Column).collect()
    }

    /// The window columns do not exist below this node. For sessions, only filters on the keys may be pushed
    /// down, because removing other rows would change the sessions.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        let free = |name: &str| match &self.kind {
            WindowKind::Session { partition_by, .. } => partition_by.iter().any(|key| key.name == name),
            _ => true,
        };
        let fields = self.schema.fields().iter().enumerate();
        fields
            .filter(|(at, field)| *at >= self.width() || !free(field.name()))
            .map(|(_, field)| field.name().clone())
            .collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            WindowKind::Fixed(panes) => write!(f, "WindowTableFunction: {panes}, time={}", self.time),
            WindowKind::Session { gap_ms, partition_by } => {
                let keys: Vec<String> = partition_by.iter().map(ToString::to_string).collect();
                let keys = keys.join(", ");
                write!(f, "WindowTableFunction: SESSION(gap={gap_ms} ms, keys=[{keys}]), time={}", self.time)
            }
        }
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let columns = exprs.into_iter().map(|expr| match expr {
            Expr::Column(column) => Ok(column),
            other => internal_err!("a window function's `{other}` is not a column"),
        });
        let mut columns = columns.collect::<Result<Vec<_>>>()?.into_iter();
        let (Some(time), Ok([input])) = (columns.next(), <[LogicalPlan; 1]>::try_from(inputs)) else {
            return internal_err!("a window function must have a time column and an input");
        };
        let kind = match &self.kind {
            WindowKind::Session { gap_ms, .. } => {
                WindowKind::Session { gap_ms: *gap_ms, partition_by: columns.collect() }
            }
            kind => kind.clone(),
        };
        Self::try_new(input, time, kind)
    }

    /// Requires the requested input columns, the time and the keys. Pruned columns also disappear from the
    /// output.
    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let width = self.width();
        let mut needed: Vec<usize> = output_columns.iter().copied().filter(|at| *at < width).collect();
        for expr in self.expressions() {
            let Expr::Column(column) = expr else { return None };
            needed.push(self.input.schema().maybe_index_of_column(&column)?);
        }
        needed.sort_unstable();
        needed.dedup();
        Some(vec![needed])
    }
}

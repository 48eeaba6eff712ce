//! Decides whether pulling a subquery's correlated predicates to its top preserves its result.
//!
//! The main hazard is the count bug: an aggregation without keys has a row even for an outer row that matches
//! nothing, but once it is grouped by the correlated columns it has none.

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        Column, DFSchema, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    logical_expr::{
        Aggregate, Distinct, Expr, ExprSchemable as _, Filter, LogicalPlan, Projection, lit,
        simplify::SimplifyContext, utils::split_conjunction,
    },
    optimizer::simplify_expressions::ExprSimplifier,
};
use thalweg_plan::{
    bare_expr::unaliased,
    tree::{LogicalTree as _, Tree as _},
};

use super::outer_references;
use crate::bind::lateral;

/// How the outer query uses a subquery.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    Exists,
    /// `is_filter` means that a NULL result has the same effect as FALSE.
    In {
        is_filter: bool,
    },
    Scalar,
    Lateral,
}

/// Returns whether `lateral`, `mark_joins` and DataFusion decorrelate this subquery correctly.
pub fn is_sound(subquery: &LogicalPlan, usage: Usage) -> Result<bool> {
    if has_entangled_subquery(subquery)? {
        return Ok(false);
    }
    if lateral::applies(subquery, usage == Usage::Exists)? {
        return lateral::can_rewrite(subquery);
    }
    let rows = match subquery {
        LogicalPlan::Limit(limit) if usage == Usage::Exists && subquery.max_rows() != Some(0) => &limit.input,
        other => other,
    };
    let Some(pulled) = Pulled::through(rows, usage) else { return Ok(false) };
    Ok(match (pulled.unmatched, usage) {
        (Unmatched::NoRow, _) => true,
        (Unmatched::FilteredOut, usage) => usage != Usage::Lateral,
        // For these two, DataFusion fills in the row after an outer join.
        (Unmatched::Row(_), Usage::Scalar | Usage::Lateral) => true,
        (Unmatched::Row(row), Usage::In { is_filter: true }) => row.iter().all(ScalarValue::is_null),
        (Unmatched::Row(_), _) => false,
    })
}

/// Returns whether a nested subquery depends on the outer row, directly or through the rows that it reads.
fn has_entangled_subquery(plan: &LogicalPlan) -> Result<bool> {
    plan.exists(|node| {
        let mut found = false;
        node.visit_subqueries(|nested| {
            let inputs = node.inputs();
            let is_local = |column: &Column| {
                inputs.iter().any(|input| input.schema().has_column(column) && !lateral::is_correlated(input))
            };
            found |= !outer_references::of(nested)?.iter().all(is_local);
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(found)
    })
}

/// The state of the predicates after they are pulled above a node.
#[derive(Default)]
struct Pulled {
    /// The inner columns that the predicates read.
    columns: Vec<Column>,
    /// Whether one outer row can match several values of those columns.
    spans_groups: bool,
    unmatched: Unmatched,
}

/// What a node produces for an outer row that matches nothing.
#[derive(Default)]
enum Unmatched {
    #[default]
    NoRow,
    Row(Vec<ScalarValue>),
    /// There was a row, and `HAVING` removed it.
    FilteredOut,
}

impl Pulled {
    /// Returns `None` if the predicates cannot be pulled above `plan`.
    fn through(plan: &LogicalPlan, usage: Usage) -> Option<Self> {
        if outer_references::of(plan).ok()?.is_empty() {
            return Some(Self::default());
        }
        let [input] = plan.inputs()[..] else { return None };
        let below = Self::through(input, usage)?;
        let ignores_duplicates = matches!(usage, Usage::Exists | Usage::In { .. });
        let pulled = match plan {
            LogicalPlan::Filter(filter) => below.filter(filter)?,
            _ if plan.contains_outer_reference() => return None,
            LogicalPlan::Projection(projection) => below.project(projection)?,
            _ if !matches!(below.unmatched, Unmatched::NoRow) => return None,
            LogicalPlan::Aggregate(aggregate) if !below.spans_groups => below.aggregate(aggregate)?,
            LogicalPlan::Aggregate(aggregate) if aggregate.aggr_expr.is_empty() && ignores_duplicates => {
                below
            }
            LogicalPlan::Distinct(Distinct::All(_)) if !below.spans_groups || ignores_duplicates => below,
            _ => return None,
        };
        (matches!(plan, LogicalPlan::Filter(_)) || !pulled.clashes_with(plan.schema())).then_some(pulled)
    }

    fn filter(mut self, filter: &Filter) -> Option<Self> {
        let schema = filter.input.schema();
        for condition in split_conjunction(&filter.predicate).into_iter().filter(|part| part.contains_outer())
        {
            if has_subquery(condition) {
                return None;
            }
            self.columns.extend(condition.column_refs().into_iter().cloned());
            self.spans_groups |= !fixes_column(condition, schema);
        }
        if let Unmatched::Row(row) = &self.unmatched {
            if evaluate(&filter.predicate, schema, row)? == ScalarValue::from(true) {
                return None;
            }
            self.unmatched = Unmatched::FilteredOut;
        }
        Some(self)
    }

    fn project(mut self, projection: &Projection) -> Option<Self> {
        // An implicit cast keeps the name of its column, which then cannot be added beside it.
        let computed = projection.expr.iter().filter(|expr| !matches!(expr, Expr::Column(_)));
        let mut names = computed.map(|expr| expr.schema_name().to_string());
        if names.any(|name| self.columns.iter().any(|column| column.flat_name() == name)) {
            return None;
        }
        if let Unmatched::Row(row) = &self.unmatched {
            // DataFusion fills in only the values that depend on an aggregate.
            let value = |expr: &Expr| {
                evaluate(expr, projection.input.schema(), row).filter(|_| expr.any_column_refs())
            };
            self.unmatched = Unmatched::Row(projection.expr.iter().map(value).collect::<Option<_>>()?);
        }
        Some(self)
    }

    fn aggregate(mut self, aggregate: &Aggregate) -> Option<Self> {
        if aggregate.group_expr.is_empty() {
            let calls = aggregate.aggr_expr.iter().zip(aggregate.schema.fields());
            let results = calls.map(|(call, field)| empty_result(call, field.data_type()).ok());
            self.unmatched = Unmatched::Row(results.collect::<Option<_>>()?);
        }
        Some(self)
    }

    /// The pulled columns join the output and lose their qualifiers, so their names must be unique there.
    fn clashes_with(&self, output: &DFSchema) -> bool {
        let is_namesake =
            |other: &Column| self.columns.iter().any(|own| own.name == other.name && own != other);
        output.columns().iter().chain(&self.columns).any(is_namesake)
    }
}

/// Returns the result of an aggregate call over no rows. Fails for a user function, which the planner cannot
/// call.
pub fn empty_result(call: &Expr, result: &DataType) -> Result<ScalarValue> {
    match unaliased(call) {
        Expr::AggregateFunction(call) => call.func.default_value(result),
        _ => ScalarValue::try_from(result),
    }
}

/// Returns whether the expression contains a subquery.
pub fn has_subquery(expr: &Expr) -> bool {
    let is_subquery =
        |part: &Expr| Ok(matches!(part, Expr::Exists(_) | Expr::InSubquery(_) | Expr::ScalarSubquery(_)));
    expr.exists(is_subquery).unwrap_or(true)
}

/// Returns whether the condition leaves an inner column a single value for each outer row.
fn fixes_column(condition: &Expr, schema: &DFSchema) -> bool {
    match lateral::equality(condition.clone()) {
        Some((Expr::Column(_), _)) => true,
        // A narrowing cast of a number is a function call by now, but a cast of a time can still truncate.
        Some((Expr::Cast(cast), _)) => {
            matches!(*cast.expr, Expr::Column(_))
                && cast.expr.get_type(schema).is_ok_and(|from| !from.is_temporal())
        }
        _ => false,
    }
}

/// Returns the expression's value for one row, if that is a constant.
fn evaluate(expr: &Expr, schema: &DFSchema, row: &[ScalarValue]) -> Option<ScalarValue> {
    let filled = unaliased(expr).clone().transform_up(|part| match &part {
        Expr::Column(column) => Ok(Transformed::yes(lit(row[schema.index_of_column(column)?].clone()))),
        _ => Ok(Transformed::no(part)),
    });
    let simplified =
        ExprSimplifier::new(SimplifyContext::builder().build()).simplify(filled.data().ok()?).ok()?;
    unaliased(&simplified).as_literal().cloned()
}

//! Decides whether pulling a subquery's correlated predicates to its top preserves its result.
//!
//! The main hazard is the count bug: an aggregation without keys has a row even for an outer row that matches
//! nothing, but once it is grouped by the correlated columns it has none.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        Column, DFSchema, DFSchemaRef, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    logical_expr::{
        Aggregate, BinaryExpr, Distinct, Expr, ExprSchemable as _, Filter, LogicalPlan, Operator, Projection,
        lit, simplify::SimplifyContext, utils::split_conjunction,
    },
    optimizer::simplify_expressions::ExprSimplifier,
};
use thalweg_plan::{
    bare_expr::unaliased,
    tree::{LogicalTree as _, Tree as _},
};

use super::{guards::is_guard, outer_references, prepare::may_have_many_rows};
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
///
/// `is_legacy` omits the checks that would change the plan of a stream that is restored from an earlier release.
pub fn is_sound(subquery: &LogicalPlan, usage: Usage, is_legacy: bool) -> Result<bool> {
    if has_entangled_subquery(subquery)? {
        return Ok(false);
    }
    if usage == Usage::Scalar && !is_legacy && may_have_many_rows(subquery) && hides_rows(subquery)? {
        return Ok(false);
    }
    if lateral::applies(subquery, usage == Usage::Exists)? {
        return lateral::can_rewrite(subquery);
    }
    let rows = match subquery {
        LogicalPlan::Limit(limit) if usage == Usage::Exists && subquery.max_rows() != Some(0) => &limit.input,
        other => other,
    };
    let Some(pulled) = Pulled::through(rows, usage, is_legacy) else { return Ok(false) };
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

/// Returns whether DataFusion may wrongly conclude that a plan has at most one row. It counts none for a `SELECT`
/// without `FROM`, and one for a full join of two rows or for `key = column + 1`.
fn hides_rows(plan: &LogicalPlan) -> Result<bool> {
    let compares_columns = |condition: &Expr| match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            left.any_column_refs() && right.any_column_refs()
        }
        _ => false,
    };
    plan.exists(|node| {
        let is_miscounted = match node {
            LogicalPlan::EmptyRelation(_) | LogicalPlan::Join(_) => true,
            LogicalPlan::Filter(filter) => {
                split_conjunction(&filter.predicate).into_iter().any(compares_columns)
            }
            _ => false,
        };
        Ok(is_miscounted && node.max_rows().is_some_and(|rows| rows <= 1))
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
    is_legacy: bool,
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
    fn through(plan: &LogicalPlan, usage: Usage, is_legacy: bool) -> Option<Self> {
        if outer_references::of(plan).ok()?.is_empty() {
            return Some(Self { is_legacy, ..Self::default() });
        }
        let [input] = plan.inputs()[..] else { return None };
        let below = Self::through(input, usage, is_legacy)?;
        let ignores_duplicates = matches!(usage, Usage::Exists | Usage::In { .. });
        let pulled = match plan {
            LogicalPlan::Filter(filter) => below.filter(filter)?,
            _ if plan.contains_outer_reference() => return None,
            LogicalPlan::Projection(projection) => below.project(projection)?,
            _ if !matches!(below.unmatched, Unmatched::NoRow) => return None,
            // The pulled columns would shift the bits that `GROUPING` reads.
            LogicalPlan::Aggregate(aggregate)
                if !is_legacy && matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)]) =>
            {
                return None;
            }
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
            if has_subquery(condition)
                || matches!(condition, Expr::OuterReferenceColumn(_, outer) if is_guard(outer))
            {
                return None;
            }
            self.columns.extend(condition.column_refs().into_iter().cloned());
            self.spans_groups |= !fixes_column(condition, schema, self.is_legacy);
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
            let schema = projection.input.schema();
            // DataFusion fills in only the values that still depend on an aggregate when they are simplified.
            let value = |expr: &Expr| {
                let value = evaluate(expr, schema, row).filter(|_| expr.any_column_refs())?;
                (self.is_legacy || value.is_null() || !is_constant(expr, schema)).then_some(value)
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
    expr.exists(|part| Ok(subquery_of(part).is_some())).unwrap_or(true)
}

/// Returns the subquery that is an operand of `expr`.
pub fn subquery_of(expr: &Expr) -> Option<&LogicalPlan> {
    match expr {
        Expr::ScalarSubquery(scalar) => Some(&scalar.subquery),
        Expr::Exists(test) => Some(&test.subquery.subquery),
        Expr::InSubquery(test) => Some(&test.subquery.subquery),
        Expr::SetComparison(test) => Some(&test.subquery.subquery),
        _ => None,
    }
}

/// Returns whether the condition leaves an inner column a single value for each outer row.
fn fixes_column(condition: &Expr, schema: &DFSchema, is_legacy: bool) -> bool {
    match lateral::equality(condition.clone()) {
        Some((Expr::Column(_), _)) => true,
        Some((Expr::Cast(cast), _)) => {
            matches!(*cast.expr, Expr::Column(_))
                && cast.expr.get_type(schema).is_ok_and(|from| {
                    !from.is_temporal() && (is_legacy || keeps_values_apart(&from, cast.field.data_type()))
                })
        }
        _ => false,
    }
}

/// Returns whether a cast gives different results for different values.
fn keeps_values_apart(from: &DataType, to: &DataType) -> bool {
    use DataType::{Boolean, Decimal128, Float32, Float64, Int8, Int16, Int32};
    match (from, to) {
        (Boolean, _) | (Int8 | Int16, Float32) | (Int8 | Int16 | Int32 | Float32, Float64) => true,
        (Decimal128(digits, _), Float64) => u32::from(*digits) <= f64::DIGITS,
        (Decimal128(_, from), Decimal128(_, to)) => from <= to,
        // A narrowing cast of an integer is a function call by now.
        _ if from.is_integer() => to.is_integer() || to.is_decimal(),
        _ => from == to || from.is_string() && to.is_string(),
    }
}

fn is_constant(expr: &Expr, schema: &DFSchemaRef) -> bool {
    let simplifier = ExprSimplifier::new(SimplifyContext::builder().with_schema(Arc::clone(schema)).build());
    !simplifier.simplify(unaliased(expr).clone()).is_ok_and(|simple| simple.any_column_refs())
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

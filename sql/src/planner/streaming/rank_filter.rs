//! Recognizes the range of ranks that a query asks for, in a filter on `ROW_NUMBER()` or in a `LIMIT`.

use datafusion::{
    arrow::datatypes::DataType,
    common::{Column, ScalarValue},
    logical_expr::{
        BinaryExpr, Expr, FetchType, Filter, Limit, LogicalPlan, Operator, Projection, SkipType,
        SubqueryAlias, Window, WindowFunctionDefinition, expr::WindowFunction, utils::split_conjunction,
    },
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::bare_expr::{unaliased, uncast};

use super::stream::{column_of, fields_of};
use crate::error::PlanError;

/// A range of ranks, expressed as `OFFSET skip LIMIT fetch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RankRange {
    pub skip: u64,
    pub fetch: u64,
}

impl RankRange {
    /// The range of a deduplication.
    pub const FIRST: Self = Self { skip: 0, fetch: 1 };
}

/// A filter that puts an upper bound on `ROW_NUMBER()`.
pub(super) struct RankFilter<'a> {
    pub filter: &'a Filter,
    pub found: RowNumber<'a>,
    pub range: RankRange,
    /// The filter's other conjuncts.
    pub rest: Vec<Expr>,
    /// Whether the query reads the row number outside the rank conditions.
    pub with_rank: bool,
}

/// A `ROW_NUMBER()` call found below a filter.
pub(super) struct RowNumber<'a> {
    pub window: &'a Window,
    pub function: &'a WindowFunction,
    /// The nodes between the window and the filter, lowest first.
    pub steps: Vec<Step<'a>>,
    /// The row number column, as named after all steps.
    column: Column,
    /// Whether a step uses the row number in an expression.
    is_used: bool,
}

pub(super) enum Step<'a> {
    Project(&'a Projection),
    Alias(&'a SubqueryAlias),
}

/// Matches a Top-N directly below a projection. Seeing the projection allows an unused rank to be omitted.
pub(super) fn match_rank_filter_below(projection: &Projection) -> Result<Option<RankFilter<'_>>, PlanError> {
    let LogicalPlan::Filter(filter) = projection.input.as_ref() else { return Ok(None) };
    let Some(mut ranked) = match_rank_filter(filter)? else { return Ok(None) };
    let column = &ranked.found.column;
    let used = |expr: &Expr| expr.column_refs().contains(column);
    ranked.with_rank =
        ranked.found.is_used || projection.expr.iter().any(used) || ranked.rest.iter().any(used);
    Ok(Some(ranked))
}

/// Matches a filter as a Top-N and derives its rank range.
pub(super) fn match_rank_filter(filter: &Filter) -> Result<Option<RankFilter<'_>>, PlanError> {
    let Some(found) = find(&filter.input) else { return Ok(None) };
    let (mut low, mut high) = (1u64, None::<u64>);
    let mut rest = Vec::new();
    for condition in split_conjunction(&filter.predicate) {
        match rank_bound(condition, &found.column) {
            Some((Operator::LtEq, number)) => high = Some(high.map_or(number, |high| high.min(number))),
            Some((Operator::GtEq, number)) => low = low.max(number),
            Some((_, number)) => {
                low = low.max(number);
                high = Some(high.map_or(number, |high| high.min(number)));
            }
            None => rest.push(condition.clone()),
        }
    }
    let Some(high) = high else { return Ok(None) };
    let range = RankRange { skip: low - 1, fetch: (high + 1).saturating_sub(low) };
    Ok(Some(RankFilter { filter, found, range, rest, with_rank: true }))
}

/// Finds a lone `ROW_NUMBER()` at the top of the plan, looking through projections and aliases.
fn find(plan: &LogicalPlan) -> Option<RowNumber<'_>> {
    match plan {
        LogicalPlan::Window(window) => {
            let [expr] = window.window_expr.as_slice() else { return None };
            let Expr::WindowFunction(function) = unaliased(expr) else { return None };
            let WindowFunctionDefinition::WindowUDF(udf) = &function.fun else { return None };
            if udf.name() != "row_number" {
                return None;
            }
            let column = column_of(fields_of(&window.schema).last()?);
            Some(RowNumber { window, function, steps: Vec::new(), column, is_used: false })
        }
        LogicalPlan::Projection(projection) => {
            let mut found = find(&projection.input)?;
            let is_number =
                |expr: &Expr| matches!(uncast(expr), Expr::Column(column) if *column == found.column);
            let at = projection.expr.iter().position(is_number)?;
            let uses =
                |(index, expr): (usize, &Expr)| index != at && expr.column_refs().contains(&found.column);
            found.is_used |= projection.expr.iter().enumerate().any(uses);
            found.column = Column::from(projection.schema.qualified_field(at));
            found.steps.push(Step::Project(projection));
            Some(found)
        }
        LogicalPlan::SubqueryAlias(alias) => {
            let mut found = find(&alias.input)?;
            let at = alias.input.schema().maybe_index_of_column(&found.column)?;
            found.column = Column::from(alias.schema.qualified_field(at));
            found.steps.push(Step::Alias(alias));
            Some(found)
        }
        _ => None,
    }
}

/// Normalizes a comparison of the row number with a literal to `<=`, `>=` or `=`.
fn rank_bound(condition: &Expr, column: &Column) -> Option<(Operator, u64)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
    let is_number = |expr: &Expr| matches!(uncast(expr), Expr::Column(found) if found == column);
    let (op, literal) = match (uncast(left), uncast(right)) {
        (_, Expr::Literal(value, _)) if is_number(left) => (*op, value),
        (Expr::Literal(value, _), _) if is_number(right) => (op.swap()?, value),
        _ => return None,
    };
    let ScalarValue::Int64(Some(number)) = literal.cast_to(&DataType::Int64).ok()? else {
        return None;
    };
    let number = u64::try_from(number.max(0)).ok()?;
    match op {
        Operator::LtEq => Some((Operator::LtEq, number)),
        Operator::Lt => Some((Operator::LtEq, number.saturating_sub(1))),
        Operator::GtEq => Some((Operator::GtEq, number)),
        Operator::Gt => Some((Operator::GtEq, number + 1)),
        Operator::Eq => Some((Operator::Eq, number)),
        _ => None,
    }
}

/// Returns the rank range of a `LIMIT`, whose arguments must be literals.
pub(super) fn bounds(limit: &Limit) -> Result<RankRange, PlanError> {
    let not_constant =
        || PlanError::new(SqlErrorCode::Unsupported, "`LIMIT` and `OFFSET` must be numbers").about("LIMIT");
    let SkipType::Literal(skip) = limit.get_skip_type()? else {
        return Err(not_constant());
    };
    let FetchType::Literal(fetch) = limit.get_fetch_type()? else {
        return Err(not_constant());
    };
    Ok(RankRange { skip: skip as u64, fetch: fetch.map_or(u64::MAX, |fetch| fetch as u64) })
}

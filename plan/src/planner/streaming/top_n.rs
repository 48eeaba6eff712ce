//! Plans Top-N: per partition for a filter on `ROW_NUMBER()`, and over all rows for `LIMIT`.

use std::sync::Arc;

use datafusion::{
    common::{Column, DFSchema, ScalarValue},
    logical_expr::{
        BinaryExpr, Expr, FetchType, Filter, Limit, LogicalPlan, Operator, Projection, SkipType, Sort,
        SortExpr, SubqueryAlias, Window, WindowFunctionDefinition,
        expr::WindowFunction,
        lit,
        utils::{conjunction, split_conjunction},
    },
    physical_expr::PhysicalExpr,
};
use thalweg_graph::sql_error::SqlErrorCode;

use super::{
    result::display,
    stream::{QualifiedField, Stream, column_of, fields_of},
    translate::{Translator, internal, unsupported},
    vertex::encode_columns,
};
use crate::{
    bare_expr::{unaliased, uncast},
    error::PlanError,
    exec::codec,
    stream::{OperatorKind, SortKey, TopNSpec},
};

/// A range of ranks, expressed as `OFFSET skip LIMIT fetch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RankRange {
    pub skip: u64,
    pub fetch: u64,
}

/// A filter that puts an upper bound on `ROW_NUMBER()`.
pub(super) struct RankFilter<'a> {
    filter: &'a Filter,
    found: RowNumber<'a>,
    range: RankRange,
    /// The filter's other conjuncts.
    rest: Vec<Expr>,
    /// Whether the query reads the row number outside the rank conditions.
    with_rank: bool,
}

/// A `ROW_NUMBER()` call found below a filter.
struct RowNumber<'a> {
    window: &'a Window,
    function: &'a WindowFunction,
    /// The nodes between the window and the filter, lowest first.
    steps: Vec<Step<'a>>,
    /// The row number column, as named after all steps.
    column: Column,
    /// Whether a step uses the row number in an expression.
    is_used: bool,
}

enum Step<'a> {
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
    let ScalarValue::Int64(Some(number)) =
        literal.cast_to(&datafusion::arrow::datatypes::DataType::Int64).ok()?
    else {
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

impl Translator<'_> {
    /// Plans a Top-N, or a window Top-N if it is partitioned by window.
    pub(super) async fn plan_rank_filter(&mut self, ranked: &RankFilter<'_>) -> Result<Stream, PlanError> {
        let RankFilter { filter, found, range, rest, with_rank } = ranked;
        let input = self.translate(&found.window.input).await?;
        let params = &found.function.params;
        if input.is_keyed_by_window(&params.partition_by) {
            let numbered = self.within_windows(found.window, input).await?;
            let stream = self.steps(numbered, &found.steps)?;
            return self.filter(stream, filter);
        }
        let fields = fields_of(&found.window.schema);
        let rank = fields.last().cloned().ok_or_else(|| internal("a window function has no column"))?;
        let given = with_rank.then_some(&rank);
        let mut stream = self.top_n(input, &params.partition_by, &params.order_by, *range, given)?;
        if !with_rank {
            // Nothing reads the rank, but the steps above expect the column, so fill it with a constant.
            let one = ScalarValue::Int64(Some(1)).cast_to(rank.1.data_type())?;
            let columns = fields.into_iter().map(|field| match field == rank {
                true => (lit(one.clone()), field),
                false => (Expr::Column(column_of(&field)), field),
            });
            stream = self.project(stream, columns.collect())?;
        }
        stream = self.steps(stream, &found.steps)?;
        match conjunction(rest.iter().cloned()) {
            Some(rest) => {
                let rest = Filter::try_new(rest, Arc::clone(&filter.input))?;
                self.filter(stream, &rest)
            }
            None => Ok(stream),
        }
    }

    fn steps(&mut self, mut stream: Stream, steps: &[Step<'_>]) -> Result<Stream, PlanError> {
        for step in steps {
            stream = match step {
                Step::Project(projection) => self.projection(stream, projection)?,
                Step::Alias(alias) => stream.aliased(&alias.alias)?,
            };
        }
        Ok(stream)
    }

    /// Plans a `LIMIT` in a subquery or `INSERT` as a Top-N, using the sort below it if there is one.
    pub(super) async fn limit(&mut self, limit: &Limit) -> Result<Stream, PlanError> {
        let range = bounds(limit)?;
        match limit.input.as_ref() {
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
                let input = self.translate(&sort.input).await?;
                self.top_n(input, &[], &sort.expr, range, None)
            }
            LogicalPlan::Projection(projection)
                if matches!(projection.input.as_ref(), LogicalPlan::Sort(_)) =>
            {
                let below = Limit { input: Arc::clone(&projection.input), ..limit.clone() };
                let input = Box::pin(self.limit(&below)).await?;
                self.projection(input, projection)
            }
            input => {
                let input = self.translate(input).await?;
                self.top_n(input, &[], &[], range, None)
            }
        }
    }

    /// Plans a sort with a fetch as a Top-N. A full sort is only supported at the top of a query (see
    /// `result`).
    pub(super) async fn sort(&mut self, sort: &Sort) -> Result<Stream, PlanError> {
        let Some(fetch) = sort.fetch else {
            return Err(unsupported("`ORDER BY` without `LIMIT` in streaming mode"));
        };
        let input = self.translate(&sort.input).await?;
        self.top_n(input, &[], &sort.expr, RankRange { skip: 0, fetch: fetch as u64 }, None)
    }

    /// Adds the Top-N operator. If `rank` is given, the row number is appended as that column.
    pub(super) fn top_n(
        &mut self,
        input: Stream,
        partition_by: &[Expr],
        order_by: &[SortExpr],
        range: RankRange,
        rank: Option<&QualifiedField>,
    ) -> Result<Stream, PlanError> {
        let mut keys: Vec<Arc<dyn PhysicalExpr>> = Vec::with_capacity(partition_by.len());
        for expr in partition_by {
            keys.push(self.physical(expr, &input.schema)?);
        }
        let vertex = self.key_by(&input, &keys)?;
        let mut fields = fields_of(&input.schema);
        fields.extend(rank.cloned());
        let schema = super::stream::schema_of(fields)?;
        // Without an order, later rows never displace earlier ones.
        let updating = input.updating || !order_by.is_empty();
        let order = self.sort_keys(order_by, &input.schema)?;
        let stream = Stream { updating, ..Stream::new(vertex, schema) };
        let spec = || -> datafusion::error::Result<TopNSpec> {
            Ok(TopNSpec {
                partition_by: keys
                    .iter()
                    .map(codec::encode_expr)
                    .collect::<datafusion::error::Result<_>>()?,
                order_by: order,
                skip: range.skip,
                fetch: range.fetch,
                with_rank: rank.is_some(),
                columns: encode_columns(stream.columns()?.inner())?,
            })
        };
        let spec = spec()?;
        let name = if order_by.is_empty() { "Limit" } else { "Rank" };
        let partitions = keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let upto = range.skip.saturating_add(range.fetch);
        let display = format!(
            "{name}: places=[{}, {upto}], partitionBy=[{partitions}], orderBy=[{}]",
            range.skip + 1,
            display(order_by)
        );
        self.graph.vertices[vertex].push(name, display, OperatorKind::TopN(Box::new(spec)));
        Ok(stream)
    }

    pub(super) fn sort_keys(&self, sort: &[SortExpr], schema: &DFSchema) -> Result<Vec<SortKey>, PlanError> {
        let key = |key: &SortExpr| {
            let expression = self.physical(&key.expr, schema)?;
            let expression = codec::encode_expr(&expression)?;
            Ok(SortKey { expression, descending: !key.asc, nulls_first: key.nulls_first })
        };
        sort.iter().map(key).collect()
    }
}

//! Plans Top-N: per partition for a filter on `ROW_NUMBER()`, and over all rows for `LIMIT`.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{Column, DFSchema, ScalarValue},
    logical_expr::{
        Expr, ExprSchemable as _, Filter, Limit, LogicalPlan, Sort, SortExpr, expr::WindowFunctionParams,
        lit, utils::conjunction,
    },
    physical_expr::PhysicalExpr,
};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::codec,
    stream::{OperatorKind, SortKey, TopNSpec},
};

use super::{
    arrival::Ties,
    rank_filter::{RankFilter, RankRange, Step, bounds},
    result::display,
    stream::{QualifiedField, Stream, column_of, fields_of},
    translate::{Translator, internal, unsupported},
    vertex::encode_columns,
    volatile::Consumer,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Plans a Top-N, or a window Top-N if it is partitioned by window.
    pub(super) async fn plan_rank_filter(&mut self, ranked: &RankFilter<'_>) -> Result<Stream, PlanError> {
        let RankFilter { filter, found, range, rest, with_rank } = ranked;
        let input = self.translate_for(Consumer::ByRow, &found.window.input).await?;
        let params = &found.function.params;
        let ties = rank_ties(params, *range, &input);
        if input.is_keyed_by_window(&params.partition_by) {
            let numbered = self.within_windows(found.window, input, ties).await?;
            self.describe_state(&LogicalPlan::Window(found.window.clone()))?;
            let stream = self.steps(numbered, &found.steps)?;
            return self.filter(stream, filter);
        }
        let fields = fields_of(&found.window.schema);
        let rank = fields.last().cloned().ok_or_else(|| internal("a window function has no column"))?;
        let given = with_rank.then_some(&rank);
        let keys = self.physical_all(&params.partition_by, &input)?;
        let (mut input, mut order_by) =
            (Stream { vertex: self.key_by(&input, &keys)?, ..input }, &params.order_by[..]);
        if let Some(time) = ascending_event_time(order_by, &input).filter(|_| self.must_only_insert) {
            // Once the rows are sorted, the first to arrive are final.
            (input, order_by) = (self.sort_by_event_time(input, time, order_by, &keys).await?, &[]);
        }
        let mut stream = self.top_n(input, &keys, (order_by, ties), *range, given)?;
        self.describe_state(&LogicalPlan::Window(found.window.clone()))?;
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
                let stream = self.first_rows(input, &sort.expr, range)?;
                self.describe_rows(&sort.input, &sort.expr)?;
                Ok(stream)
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
                self.first_rows(input, &[], range)
            }
        }
    }

    /// Plans a sort with a fetch as a Top-N. Any other must be by time, or at the top of a query.
    pub(super) async fn sort(&mut self, sort: &Sort) -> Result<Stream, PlanError> {
        let input = self.translate(&sort.input).await?;
        match sort.fetch {
            Some(fetch) => self.first_rows(input, &sort.expr, RankRange { skip: 0, fetch: fetch as u64 }),
            None => self.temporal_sort(input, &sort.expr).await?.ok_or_else(|| {
                unsupported(
                    "`ORDER BY` without `LIMIT` in streaming mode, unless it starts with an ascending time \
                     attribute of insert-only input,",
                )
            }),
        }
    }

    /// Adds a Top-N over all rows.
    pub(super) fn first_rows(
        &mut self,
        input: Stream,
        order_by: &[SortExpr],
        range: RankRange,
    ) -> Result<Stream, PlanError> {
        let ties = Ties::of(order_by, &input);
        let input = Stream { vertex: self.key_by(&input, &[])?, ..input };
        self.top_n(input, &[], (order_by, ties), range, None)
    }

    /// Adds the Top-N operator to input that is partitioned by `keys`. If `rank` is given, the row number is
    /// appended as that column.
    fn top_n(
        &mut self,
        input: Stream,
        keys: &[Arc<dyn PhysicalExpr>],
        (order_by, ties): (&[SortExpr], Ties),
        range: RankRange,
        rank: Option<&QualifiedField>,
    ) -> Result<Stream, PlanError> {
        let vertex = input.vertex;
        let mut fields = fields_of(&input.schema);
        fields.extend(rank.cloned());
        let schema = super::stream::schema_of(fields)?;
        // Rows that were ranked by an earlier release must keep their ranks, unless only one is stored.
        let keeps_last_row = ties == Ties::NewestFirst && range == RankRange::FIRST && !input.updating;
        let order = match self.legacy_state && !keeps_last_row {
            true => order_by.to_vec(),
            false => rank_order(order_by, ties, &input),
        };
        // Without an order, later rows never displace earlier ones.
        let updating = input.updating || !order.is_empty();
        let order = self.sort_keys(&order, &input.schema)?;
        let stream = Stream {
            updating,
            rowtimes: if self.legacy_state && !updating { Vec::new() } else { input.rowtimes },
            proctimes: input.proctimes,
            ..Stream::new(vertex, schema)
        };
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

/// Returns the first sort key if it is the ascending event time of insert-only input.
fn ascending_event_time<'a>(order_by: &'a [SortExpr], input: &Stream) -> Option<&'a Column> {
    let first = order_by.first().filter(|first| first.asc && !input.updating)?;
    unaliased(&first.expr).try_as_col().filter(|time| input.is_rowtime(time))
}

/// Returns the ties of a `ROW_NUMBER()`. Deduplication by descending event time keeps the last row to arrive.
fn rank_ties(params: &WindowFunctionParams, range: RankRange, input: &Stream) -> Ties {
    let is_event_time = |key: &Expr| match input.is_keyed_by_window(&params.partition_by) {
        // Sessions and windows in local time turn their event time into an ordinary column.
        true => matches!(key.get_type(&input.schema), Ok(DataType::Timestamp(..))),
        false => {
            !input.updating && unaliased(key).try_as_col().is_some_and(|column| input.is_rowtime(column))
        }
    };
    match (&params.order_by[..], range) {
        ([key], RankRange::FIRST) if !key.asc && is_event_time(&key.expr) => Ties::NewestFirst,
        (order_by, _) => Ties::of(order_by, input),
    }
}

/// Returns the sort keys of a Top-N operator, in which the order of arrival stands for processing time.
fn rank_order(order_by: &[SortExpr], ties: Ties, input: &Stream) -> Vec<SortExpr> {
    let mut keys = order_by.to_vec();
    // A stored time stays a key if rows are retracted, because it narrows the search for them.
    keys.pop_if(|last| input.reads_clock(&last.expr) && !(input.updating && last.expr.any_column_refs()));
    keys.extend((ties == Ties::NewestFirst).then(|| ties.sort_key()));
    keys
}

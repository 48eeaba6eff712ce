//! Recognizes versioned views, which deduplicate a table to the latest row of each key:
//!
//! ```sql
//! SELECT .. FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM t) WHERE n = 1
//! ```
//!
//! A temporal join needs every version, so it reads the view's plan without the deduplication.

use std::sync::Arc;

use datafusion::{
    common::{DFSchema, ScalarValue},
    logical_expr::{
        BinaryExpr, Cast, Expr, Filter, LogicalPlan, LogicalPlanBuilder, Operator, Projection, SubqueryAlias,
        Window, WindowFunctionDefinition, lit,
    },
};
use thalweg_plan::bare_expr::{unaliased, uncast};

/// All row versions of a versioned view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versions {
    /// The view's plan without the deduplication.
    pub plan: LogicalPlan,
    /// Names of the `PARTITION BY` columns.
    pub keys: Vec<String>,
    /// Name of the `ORDER BY` column, at which a version becomes valid.
    pub time: String,
}

impl Versions {
    /// Returns the versions if the plan is a deduplication with only projections and aliases above it.
    pub fn of(plan: &LogicalPlan) -> Option<Self> {
        let found = PartialMatch::in_plan(plan)?;
        let schema = found.plan.schema();
        let name = |position: &usize| schema.field(*position).name().clone();
        let (keys, time) = (found.keys.iter().map(name).collect(), name(&found.time));
        (found.rank.is_none() && !found.keys.is_empty()).then_some(Self { keys, time, plan: found.plan })
    }
}

/// The part of the pattern matched so far, from the `ROW_NUMBER()` upwards.
struct PartialMatch {
    plan: LogicalPlan,
    /// Column indices in `plan`, as is `time`.
    keys: Vec<usize>,
    time: usize,
    /// Index of the row number column. `None` once the filter on it has been matched.
    rank: Option<usize>,
}

impl PartialMatch {
    fn in_plan(plan: &LogicalPlan) -> Option<Self> {
        match plan {
            LogicalPlan::Window(window) => Self::match_row_number(window),
            LogicalPlan::Filter(filter) => Self::in_plan(&filter.input)?.match_filter(filter),
            LogicalPlan::Projection(projection) => {
                Self::in_plan(&projection.input)?.match_projection(projection)
            }
            LogicalPlan::SubqueryAlias(alias) => {
                let found = Self::in_plan(&alias.input)?;
                let plan = SubqueryAlias::try_new(Arc::new(found.plan), alias.alias.clone()).ok()?;
                Some(Self { plan: LogicalPlan::SubqueryAlias(plan), ..found })
            }
            _ => None,
        }
    }

    /// Matches `ROW_NUMBER()` and replaces it with the constant 1, since every row is kept as a version.
    fn match_row_number(window: &Window) -> Option<Self> {
        let [expr] = window.window_expr.as_slice() else { return None };
        let Expr::WindowFunction(function) = unaliased(expr) else { return None };
        let WindowFunctionDefinition::WindowUDF(udf) = &function.fun else { return None };
        let [order] = function.params.order_by.as_slice() else { return None };
        if udf.name() != "row_number" || order.asc {
            return None;
        }
        let schema = window.input.schema();
        let keys: Option<Vec<usize>> =
            function.params.partition_by.iter().map(|key| position(key, schema)).collect();
        let (keys, time) = (keys?, position(&order.expr, schema)?);
        let rank = window.schema.field(schema.fields().len());
        let first = Expr::Cast(Cast::new(Box::new(lit(1_i64)), rank.data_type().clone()));
        let own = schema.iter().map(|column| Expr::Column(column.into()));
        let plan = LogicalPlanBuilder::new_from_arc(Arc::clone(&window.input))
            .project(own.chain([first.alias(rank.name())]))
            .and_then(LogicalPlanBuilder::build);
        Some(Self { plan: plan.ok()?, keys, time, rank: Some(schema.fields().len()) })
    }

    fn match_filter(self, filter: &Filter) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq | Operator::LtEq, right }) =
            &filter.predicate
        else {
            return None;
        };
        let rank = position(uncast(left), filter.input.schema());
        let Expr::Literal(number, _) = uncast(right) else { return None };
        let is_first =
            number.cast_to(&arrow::datatypes::DataType::Int64).ok()? == ScalarValue::Int64(Some(1));
        (rank.is_some() && rank == self.rank && is_first).then_some(Self { rank: None, ..self })
    }

    fn match_projection(self, projection: &Projection) -> Option<Self> {
        let schema = projection.input.schema();
        let moved =
            |from: usize| projection.expr.iter().position(|expr| position(expr, schema) == Some(from));
        let keys: Option<Vec<usize>> = self.keys.iter().copied().map(moved).collect();
        let (keys, time) = (keys?, moved(self.time)?);
        let rank = match self.rank {
            Some(rank) => {
                let is_rank = |expr: &Expr| position(uncast(expr), schema) == Some(rank);
                Some(projection.expr.iter().position(is_rank)?)
            }
            None => None,
        };
        let plan = Projection::try_new(projection.expr.clone(), Arc::new(self.plan)).ok()?;
        Some(Self { plan: LogicalPlan::Projection(plan), keys, time, rank })
    }
}

/// Returns the column's index if the expression is a column reference.
fn position(expr: &Expr, schema: &DFSchema) -> Option<usize> {
    match unaliased(expr) {
        Expr::Column(column) => schema.maybe_index_of_column(column),
        _ => None,
    }
}

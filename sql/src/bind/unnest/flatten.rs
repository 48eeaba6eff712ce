//! Rewrites `FROM t CROSS JOIN UNNEST(t.items) AS u (item)`.
//!
//! DataFusion plans this as a correlated subquery that it cannot execute. The rewrite puts the `Unnest` node on
//! top of `t` instead, where it repeats each row once per item and needs no state.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use datafusion::{
    common::{
        Column, DFSchema, JoinType, NullHandling, Result, UnnestOptions,
        tree_node::{Transformed, TransformedResult as _},
    },
    functions_nested::expr_fn::array_filter,
    logical_expr::{
        Expr, Join, LogicalPlan, LogicalPlanBuilder, lambda, lambda_var, lit, utils::conjunction,
    },
    optimizer::{AnalyzerRule as _, analyzer::type_coercion::TypeCoercion},
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    tree::{LogicalTree as _, Tree as _},
    words::NOT_YET,
};

use crate::{bind::decorrelate::has_subquery, error::PlanError};

/// The parameter of the lambda that filters an array.
const ITEM: &str = "__item";

/// Replaces each join whose right side is an `UNNEST` of left-side columns with an `Unnest` node.
pub fn flatten(plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
    let flat = plan.rewrite_plans_up(|node| {
        if let LogicalPlan::Join(join) = &node
            && matches!(join.join_type, JoinType::Inner | JoinType::Left)
            && let Some(lateral) = Lateral::of(&join.right, join)?
            && !join.right.all_out_ref_exprs().is_empty()
        {
            return lateral.joined(join).map(Transformed::yes);
        }
        Ok(Transformed::no(node))
    });
    Ok(flat.data()?)
}

/// An `UNNEST` with the projections and filters above it. All expressions read the join's left side and the
/// items.
struct Lateral {
    arrays: Vec<Expr>,
    /// The name of each array's items.
    items: Vec<Column>,
    columns: Vec<Expr>,
    conditions: Vec<Expr>,
}

impl Lateral {
    /// Returns `None` if `plan`, a part of the right side of `join`, does anything else.
    fn of(plan: &LogicalPlan, join: &Join) -> Result<Option<Self>> {
        let left = join.left.schema();
        if let LogicalPlan::Unnest(unnest) = plan
            && let LogicalPlan::Projection(arrays) = &*unnest.input
            && matches!(&*arrays.input, LogicalPlan::EmptyRelation(_))
            && arrays.expr.len() == unnest.list_type_columns.len()
        {
            let items = arrays.schema.columns();
            let arrays = arrays.expr.iter().map(|array| from_left(array.clone().unalias(), left));
            let columns = items.iter().cloned().map(Expr::Column).collect();
            return Ok(Some(Self {
                arrays: arrays.collect::<Result<_>>()?,
                items,
                columns,
                conditions: vec![],
            }));
        }
        let [input] = plan.inputs()[..] else { return Ok(None) };
        let Some(mut below) = Self::of(input, join)? else { return Ok(None) };
        let inline = |expr: &Expr| from_left(below.inline(expr.clone().unalias(), input.schema())?, left);
        match plan {
            _ if plan.expressions().iter().any(has_subquery) => return Ok(None),
            LogicalPlan::Subquery(_) | LogicalPlan::SubqueryAlias(_) => {}
            LogicalPlan::Filter(filter) => {
                let condition = inline(&filter.predicate)?;
                below.conditions.push(condition);
            }
            // A left join pads with a NULL item, from which an arbitrary expression could compute a value.
            LogicalPlan::Projection(projection)
                if join.join_type == JoinType::Inner
                    || matches!(input, LogicalPlan::Unnest(_))
                    || projection
                        .expr
                        .iter()
                        .all(|expr| matches!(expr.clone().unalias(), Expr::Column(_))) =>
            {
                below.columns = projection.expr.iter().map(inline).collect::<Result<_>>()?;
            }
            _ => return Ok(None),
        }
        Ok(Some(below))
    }

    /// Replaces the columns of `schema`, which names `self.columns`, with their definitions.
    fn inline(&self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        replace_columns(expr, |column| {
            schema.maybe_index_of_column(column).map(|at| self.columns[at].clone())
        })
    }

    fn joined(mut self, join: &Join) -> Result<LogicalPlan> {
        let keys = join.on.iter().map(|(left, right)| left.clone().eq(right.clone()));
        let mut on = conjunction(keys.chain(join.filter.clone())).filter(|on| *on != lit(true));
        let mut empty = NullHandling::Drop;
        if join.join_type == JoinType::Left {
            empty = NullHandling::PreserveAndExpandEmpty;
            let on = on.take().map(|on| self.inline(on, join.right.schema())).transpose()?;
            self.conditions.extend(on);
            self.filter_array(&join.left)?;
        }
        let rows = self.repeat_rows(&join.left, empty)?;
        let named = self.columns.into_iter().zip(join.right.schema().columns());
        let named = named.map(|(value, column)| value.alias_qualified(column.relation, column.name));
        let left = join.left.schema().columns().into_iter().map(Expr::Column);
        filtered(filtered(rows, conjunction(self.conditions))?.project(left.chain(named))?, on)?.build()
    }

    /// Applies the conditions to the array itself, so that a row without a matching item is padded.
    fn filter_array(&mut self, left: &LogicalPlan) -> Result<()> {
        let Some(condition) = conjunction(self.conditions.drain(..)) else { return Ok(()) };
        let ([array], [item], false) = (&mut self.arrays[..], &self.items[..], has_subquery(&condition))
        else {
            let message = format!(
                "`LEFT JOIN UNNEST` with a subquery in `ON`, or with a condition on several arrays, {NOT_YET}: \
                 join `ON TRUE` and test the condition afterwards"
            );
            return Err(PlanError::new(SqlErrorCode::Unsupported, message).about("UNNEST").into_datafusion());
        };
        let test = replace_columns(condition, |column| (column == item).then(|| lambda_var(ITEM)))?;
        // The type of a lambda's parameter is fixed now, so it must be the one after type coercion.
        let coerced = TypeCoercion::new().analyze(left.clone(), &Default::default());
        let left = coerced.as_ref().unwrap_or(left).schema();
        *array = array_filter(array.clone(), lambda([ITEM], test)).resolve_lambda_variables(left)?.data;
        Ok(())
    }

    /// Repeats each row of `left` once per item, and appends the items.
    fn repeat_rows(&self, left: &Arc<LogicalPlan>, empty: NullHandling) -> Result<LogicalPlanBuilder> {
        let (mut below, mut above, mut names) = (Vec::new(), Vec::new(), HashSet::new());
        for column in left.schema().columns() {
            let value = Expr::Column(column.clone());
            if names.insert(column.name.clone()) {
                below.push(value.clone());
                above.push(value);
            } else {
                // `UnnestExec` finds columns by name, and would attribute the order of `b.id` to `a.id`.
                let unique = Column::new_unqualified(format!("__repeated_{}", below.len()));
                below.push(value.alias(&unique.name));
                above.push(Expr::Column(unique).alias_qualified(column.relation, column.name));
            }
        }
        below.extend(self.arrays.iter().zip(&self.items).map(|(array, item)| named_array(array, item)));
        above.extend(self.items.iter().cloned().map(Expr::Column));
        LogicalPlanBuilder::new_from_arc(Arc::clone(left))
            .project(below)?
            .unnest_columns_with_options(self.items.clone(), UnnestOptions::new().with_null_handling(empty))?
            .project(above)
    }
}

/// A lambda finds its parameter by a position that is wrong once DataFusion merges its projection into the
/// operator below. A projection that sets metadata stays in place.
fn named_array(array: &Expr, item: &Column) -> Expr {
    let pin = || BTreeMap::from([("thalweg.pinned".to_owned(), String::new())]).into();
    array.clone().alias_with_metadata(&item.name, matches!(array, Expr::HigherOrderFunction(_)).then(pin))
}

fn filtered(rows: LogicalPlanBuilder, condition: Option<Expr>) -> Result<LogicalPlanBuilder> {
    condition.into_iter().try_fold(rows, LogicalPlanBuilder::filter)
}

/// Replaces the outer references to the join's left side with plain columns.
fn from_left(expr: Expr, left: &DFSchema) -> Result<Expr> {
    let resolved = expr.transform_up(|expr| match expr {
        Expr::OuterReferenceColumn(_, column) if left.has_column(&column) => {
            Ok(Transformed::yes(Expr::Column(column)))
        }
        other => Ok(Transformed::no(other)),
    });
    resolved.data()
}

fn replace_columns(expr: Expr, replacement: impl Fn(&Column) -> Option<Expr>) -> Result<Expr> {
    let replaced = expr.transform_up(|expr| {
        Ok(expr.try_as_col().and_then(&replacement).map_or(Transformed::no(expr), Transformed::yes))
    });
    replaced.data()
}

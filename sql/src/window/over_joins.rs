//! Group windows straight over a join: `FROM a JOIN b ON .. GROUP BY TUMBLE(a.ts, ..)`.
//!
//! A table function around the join would hide the names `a` and `b`. The query is therefore bound with calls
//! of [`GROUP_WINDOW`] in place of the window columns, and the table function is added afterwards.
//! Sessions with a key such as `RAND_INTEGER(2)` are bound likewise, so that the key is computed once.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, Result, plan_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{Aggregate, Expr, LogicalPlan, Projection, ident, utils::grouping_set_to_exprlist},
};
use thalweg_plan::{
    functions::window::time_attributes::GROUP_WINDOW,
    panes::{Panes, WindowShape},
    tree::{LogicalTree as _, Tree as _},
};

use super::{WINDOW_COLUMNS, WindowKind, interval_ms, with_windows};

/// Adds a window table function below each aggregation that groups by [`GROUP_WINDOW`].
pub fn add_group_windows(plan: LogicalPlan, has_legacy_keys: bool) -> Result<LogicalPlan> {
    let added = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Aggregate(aggregate) = &node else { return Ok(Transformed::no(node)) };
        let Some(input) = windowed_input(aggregate, has_legacy_keys)? else {
            return Ok(Transformed::no(node));
        };
        let to_column = |expr: Expr| {
            Ok(match Marker::of(&expr) {
                Some(marker) => Transformed::yes(ident(marker.name)),
                None => Transformed::no(expr),
            })
        };
        let replace = |exprs: &[Expr]| {
            exprs.iter().map(|expr| expr.clone().transform_down(to_column).data()).collect::<Result<_>>()
        };
        let (keys, calls): (Vec<Expr>, _) = (replace(&aggregate.group_expr)?, replace(&aggregate.aggr_expr)?);
        let reuse_key = |key: Expr| {
            let name = key.schema_name().to_string();
            Ok(match key.is_volatile() && input.schema().has_column_with_unqualified_name(&name) {
                true => Transformed::yes(ident(name)),
                false => Transformed::no(key),
            })
        };
        let keys = keys.into_iter().map(|key| key.transform_down(reuse_key).data()).collect::<Result<_>>()?;
        Ok(Transformed::yes(LogicalPlan::Aggregate(Aggregate::try_new(Arc::new(input), keys, calls)?)))
    });
    added.data()
}

/// Returns the aggregation's input with a column for each marker and each volatile key of a session, or `None`
/// if it groups by no marker.
fn windowed_input(aggregate: &Aggregate, has_legacy_keys: bool) -> Result<Option<LogicalPlan>> {
    let mut keys = grouping_set_to_exprlist(&aggregate.group_expr)?;
    let markers: Vec<Marker<'_>> = keys.iter().filter_map(|key| Marker::of(key)).collect();
    let Some(window) = markers.first() else { return Ok(None) };
    keys.retain(|key| Marker::of(key).is_none());

    // The table function drops qualifiers, so they become part of the names while rows pass through it.
    let columns = aggregate.input.schema().columns();
    let flat = columns.iter().map(|column| Expr::Column(column.clone()).alias(flat_name(column)));
    let mut flat: Vec<Expr> = flat.collect();
    let mut flatten = |expr: &Expr| match expr {
        Expr::Column(column) => Column::from_name(flat_name(column)),
        computed => {
            let name = format!("__key_{}", flat.len());
            flat.push(computed.clone().alias(&name));
            Column::from_name(name)
        }
    };
    let time = flatten(window.time);
    let mut volatile_keys = Vec::new();
    let kind = window.kind(keys.into_iter().map(|key| {
        let column = flatten(key);
        if key.is_volatile() && !has_legacy_keys {
            volatile_keys.push(Expr::Column(column.clone()).alias(key.schema_name().to_string()));
        }
        column
    }))?;
    let flat = Projection::try_new(flat, Arc::clone(&aggregate.input))?;
    let windowed = with_windows(LogicalPlan::Projection(flat), time, kind)?;

    let own = columns
        .into_iter()
        .map(|column| ident(flat_name(&column)).alias_qualified(column.relation, column.name));
    let bounds = markers.iter().map(|marker| ident(marker.column).alias(&marker.name));
    let columns = own.chain(bounds).chain(volatile_keys).collect();
    Ok(Some(LogicalPlan::Projection(Projection::try_new(columns, Arc::new(windowed))?)))
}

/// Returns the name of an input column inside the table function.
fn flat_name(column: &Column) -> String {
    let name = column.flat_name();
    if WINDOW_COLUMNS.contains(&name.as_str()) { format!("__input_{name}") } else { name }
}

/// A call of [`GROUP_WINDOW`].
struct Marker<'a> {
    /// The name by which the nodes above the aggregation read it.
    name: String,
    column: &'a str,
    function: &'a str,
    time: &'a Expr,
    intervals: &'a [Expr],
}

impl<'a> Marker<'a> {
    fn of(expr: &'a Expr) -> Option<Self> {
        let Expr::ScalarFunction(call) = expr else { return None };
        let (GROUP_WINDOW, [column, function, time, intervals @ ..]) = (call.name(), &call.args[..]) else {
            return None;
        };
        let text = |expr: &'a Expr| expr.as_literal()?.try_as_str()?;
        let name = expr.schema_name().to_string();
        Some(Self { name, column: text(column)?, function: text(function)?, time, intervals })
    }

    fn kind(&self, keys: impl Iterator<Item = Column>) -> Result<WindowKind> {
        let lengths = self.intervals.iter().map(interval_ms).collect::<Result<Vec<_>>>()?;
        let shape = match (self.function, &lengths[..]) {
            ("TUMBLE", &[Some(size_ms @ 1..)]) => WindowShape::Tumble { size_ms },
            ("HOP", &[Some(slide_ms @ 1..), Some(size_ms @ 1..)]) => WindowShape::Hop { slide_ms, size_ms },
            ("SESSION", &[Some(gap_ms @ 1..)]) => {
                return Ok(WindowKind::Session { gap_ms, partition_by: keys.collect() });
            }
            (function, _) => {
                return plan_err!(
                    "`{function}` takes positive intervals of days or less, such as `INTERVAL '10' MINUTE`"
                );
            }
        };
        Ok(WindowKind::Fixed(Panes { shape, offset_ms: 0 }))
    }
}

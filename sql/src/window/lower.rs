//! Lowers window table functions for batch jobs.
//!
//! `TUMBLE` becomes a projection that computes the window columns from the row's time. `HOP` and `CUMULATE`
//! also unnest a list of window ends, and `SESSION` uses `OVER` functions.

use datafusion::{
    common::{Column, Result, exec_datafusion_err, tree_node::Transformed},
    execution::FunctionRegistry,
    logical_expr::{Expr, ExprFunctionExt as _, LogicalPlan, LogicalPlanBuilder, lit},
};
use thalweg_plan::{
    functions::window::{SESSION_END, SESSION_START},
    panes::{Panes, WindowShape},
    tree::LogicalTree as _,
};

use super::{WindowKind, WindowTableFunction};

/// Replaces each window table function in the plan with standard DataFusion nodes.
pub fn lower(plan: LogicalPlan, functions: &dyn FunctionRegistry) -> Result<LogicalPlan> {
    let lowered = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Extension(extension) = &node else { return Ok(Transformed::no(node)) };
        match extension.node.as_any().downcast_ref::<WindowTableFunction>() {
            Some(function) => Ok(Transformed::yes(lower_function(function, functions)?)),
            None => Ok(Transformed::no(node)),
        }
    });
    Ok(lowered?.data)
}

fn lower_function(function: &WindowTableFunction, functions: &dyn FunctionRegistry) -> Result<LogicalPlan> {
    match &function.kind {
        WindowKind::Fixed(panes) => fixed(function, panes, functions),
        WindowKind::Session { gap_ms, partition_by } => session(function, *gap_ms, partition_by, functions),
    }
}

fn fixed(
    function: &WindowTableFunction,
    panes: &Panes,
    functions: &dyn FunctionRegistry,
) -> Result<LogicalPlan> {
    let call = |name: &str, value: Expr| -> Result<Expr> {
        let function =
            functions.udf(name).map_err(|_| exec_datafusion_err!("there is no function {name}"))?;
        Ok(function.call(std::iter::once(value).chain(window_arguments(panes)).collect()))
    };
    let [start_name, end_name, time_name] = function.window_column_names();
    let time = Expr::Column(function.time.clone());
    let own = input_columns(function);
    let input = without_null_times(function)?;
    let columns = own.iter().map(|(column, name)| Expr::Column(column.clone()).alias(name));
    let with_ends = match panes.shape {
        WindowShape::Tumble { .. } => {
            let end = call("window_last_end", time)?.alias(&end_name);
            input.project(columns.chain([end]))?
        }
        WindowShape::Hop { .. } | WindowShape::Cumulate { .. } => {
            let ends = call("window_ends", time)?.alias(&end_name);
            let end = Column::new_unqualified(&end_name);
            input.project(columns.chain([ends]))?.unnest_column(end)?
        }
    };
    let end = Expr::Column(Column::new_unqualified(&end_name));
    let window_columns = [
        call("window_start_of_end", end.clone())?.alias(&start_name),
        end.clone(),
        call("window_time_of_end", end)?.alias(&time_name),
    ];
    let columns = own.iter().map(|(_, name)| Expr::Column(Column::new_unqualified(name)));
    with_ends.project(columns.chain(window_columns))?.build()
}

/// Computes session boundaries with `OVER` functions, partitioned by key and ordered by time.
fn session(
    function: &WindowTableFunction,
    gap_ms: i64,
    partition_by: &[Column],
    functions: &dyn FunctionRegistry,
) -> Result<LogicalPlan> {
    let [start_name, end_name, time_name] = function.window_column_names();
    let time = Expr::Column(function.time.clone());
    let window_column = |name: &str, alias: &str| -> Result<Expr> {
        let udwf = functions.udwf(name).map_err(|_| exec_datafusion_err!("there is no function {name}"))?;
        let keys = partition_by.iter().cloned().map(Expr::Column).collect();
        let call = udwf.call(vec![time.clone(), lit(gap_ms)]).partition_by(keys);
        Ok(call.order_by(vec![time.clone().sort(true, false)]).build()?.alias(alias))
    };
    let last = functions.udf("window_time_of_end");
    let last = last.map_err(|_| exec_datafusion_err!("there is no function window_time_of_end"))?;
    let ends = Expr::Column(Column::new_unqualified(&end_name));
    let windowed = without_null_times(function)?
        .window([window_column(SESSION_START, &start_name)?, window_column(SESSION_END, &end_name)?])?;
    let own = input_columns(function).into_iter();
    let columns = own.map(|(column, name)| Expr::Column(column).alias(name));
    let window_columns = [
        Expr::Column(Column::new_unqualified(&start_name)),
        ends.clone(),
        last.call(std::iter::once(ends).chain(window_arguments(&ANY_WINDOW)).collect()).alias(&time_name),
    ];
    windowed.project(columns.chain(window_columns))?.build()
}

/// Filters out rows with a NULL time, which belong to no window.
fn without_null_times(function: &WindowTableFunction) -> Result<LogicalPlanBuilder> {
    let time = Expr::Column(function.time.clone());
    LogicalPlanBuilder::from(function.input.clone()).filter(time.is_not_null())
}

/// Returns each input column with its unqualified output name.
fn input_columns(function: &WindowTableFunction) -> Vec<(Column, String)> {
    let columns = function.input.schema().iter();
    columns.map(|(qualifier, field)| (Column::from((qualifier, field)), field.name().clone())).collect()
}

/// A dummy argument for `window_time_of_end`, whose result does not depend on the window shape.
const ANY_WINDOW: Panes = Panes { shape: WindowShape::Tumble { size_ms: 1 }, offset_ms: 0 };

/// Encodes a window definition as the literal arguments of the internal window functions.
fn window_arguments(panes: &Panes) -> [Expr; 4] {
    let (name, first_ms, second_ms) = match panes.shape {
        WindowShape::Tumble { size_ms } => ("tumble", size_ms, size_ms),
        WindowShape::Hop { slide_ms, size_ms } => ("hop", slide_ms, size_ms),
        WindowShape::Cumulate { step_ms, max_size_ms } => ("cumulate", step_ms, max_size_ms),
    };
    [lit(name), lit(first_ms), lit(second_ms), lit(panes.offset_ms)]
}

//! Replaces the names of windows in the AST by their definitions. DataFusion does so only for `OVER w` in the
//! select list, and ignores the name in `OVER (w ORDER BY n)`.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Ident, NamedWindowDefinition, NamedWindowExpr, OrderBy, Query, SetExpr, VisitMut, VisitorMut,
    WindowSpec, WindowType,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::walk;

use crate::error::PlanError;

/// Rewrites every `OVER` of the query, and fails if a name has no definition.
pub fn expand(query: &mut Query) -> Result<(), PlanError> {
    let _ = walk::nodes_mut(query, &mut Expander);
    let unresolved = walk::expressions_mut(query, |expr| match window_of(expr) {
        Some(WindowSpec { window_name: Some(name), .. }) => ControlFlow::Break(name.value.clone()),
        _ => ControlFlow::Continue(()),
    });
    let ControlFlow::Break(name) = unresolved else { return Ok(()) };
    let message =
        format!("window `{name}` is not defined, or refers to itself: define it with `WINDOW .. AS (..)`");
    Err(PlanError::new(SqlErrorCode::Invalid, message).about(&name))
}

struct Expander;

impl VisitorMut for Expander {
    type Break = ();

    // Subqueries come first, so that their own definitions hide those of this query.
    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        expand_body(&mut query.body, &mut query.order_by);
        ControlFlow::Continue(())
    }
}

fn expand_body(body: &mut SetExpr, order_by: &mut Option<OrderBy>) {
    match body {
        SetExpr::Select(select) if !select.named_window.is_empty() => {
            expand_calls(&mut select.distinct, &select.named_window);
            expand_calls(&mut select.projection, &select.named_window);
            expand_calls(&mut select.qualify, &select.named_window);
            expand_calls(order_by, &select.named_window);
        }
        SetExpr::SetOperation { left, right, .. } => {
            expand_body(left, &mut None);
            expand_body(right, &mut None);
        }
        _ => {}
    }
}

fn expand_calls(tree: &mut impl VisitMut, definitions: &[NamedWindowDefinition]) {
    let _: ControlFlow<()> = walk::expressions_mut(tree, |expr| {
        if let Some(window) = window_of(expr) {
            inherit(window, definitions);
        }
        ControlFlow::Continue(())
    });
}

/// Returns the window of a call, after rewriting `OVER w` as `OVER (w)`.
fn window_of(expr: &mut Expr) -> Option<&mut WindowSpec> {
    let Expr::Function(call) = expr else { return None };
    if let Some(WindowType::NamedWindow(name)) = &call.over {
        call.over = Some(WindowType::WindowSpec(reference_to(name)));
    }
    let Some(WindowType::WindowSpec(window)) = &mut call.over else { return None };
    Some(window)
}

fn reference_to(name: &Ident) -> WindowSpec {
    WindowSpec {
        window_name: Some(name.clone()),
        partition_by: Vec::new(),
        order_by: Vec::new(),
        window_frame: None,
    }
}

/// Gives a window the clauses that it lacks from the one that it names, as Hive does.
fn inherit(window: &mut WindowSpec, definitions: &[NamedWindowDefinition]) {
    // A longer chain of names is a cycle.
    for _ in 0..definitions.len() {
        let Some(name) = &window.window_name else { return };
        let Some(definition) = definitions.iter().find(|it| it.0.value == name.value) else { return };
        let WindowSpec { window_name, partition_by, order_by, window_frame } = match &definition.1 {
            NamedWindowExpr::NamedWindow(name) => reference_to(name),
            NamedWindowExpr::WindowSpec(base) => base.clone(),
        };
        window.window_name = window_name;
        if window.partition_by.is_empty() {
            window.partition_by = partition_by;
        }
        if window.order_by.is_empty() {
            window.order_by = order_by;
        }
        window.window_frame = window.window_frame.take().or(window_frame);
    }
}

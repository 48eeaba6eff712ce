//! Writes out the default frame of an ordered window, which includes the peers of a row. DataFusion leaves them
//! out if the sort key is unique in `FROM`, although grouping sets then repeat it.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Query, WindowFrame, WindowType};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{functions::syntax::reads_frame, walk};

/// Rewrites every `OVER` of the query. A restore compares frames, so a stream without grouping sets keeps
/// DataFusion's.
pub fn write_out(query: &mut Query, mode: RuntimeMode) {
    let sets = walk::expressions(&*query, |expr| match expr {
        Expr::GroupingSets(_) | Expr::Rollup(_) | Expr::Cube(_) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    if mode == RuntimeMode::Streaming && sets.is_continue() {
        return;
    }
    let _: ControlFlow<()> = walk::expressions_mut(query, |expr| {
        if let Expr::Function(call) = expr
            && reads_frame(call)
            && let Some(WindowType::WindowSpec(window)) = &mut call.over
            && !window.order_by.is_empty()
            && window.window_frame.is_none()
        {
            window.window_frame = Some(WindowFrame::default());
        }
        ControlFlow::Continue(())
    });
}

//! Carries the clauses of an `OVER` call that DataFusion's plans have no field for: `EXCLUDE`, `FROM LAST`,
//! and `ORDER BY` inside the call. Each becomes a marker function in `PARTITION BY`, which the lowering of
//! aggregates removes.

use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    OrderByExpr, Value, VisitMut, WindowFrame, WindowFrameBound, WindowType,
};

use super::{as_text, call, literal, text};
use crate::walk;

/// The name of the marker `frame_exclusion('CURRENT ROW' | 'GROUP' | 'TIES')`.
pub const FRAME_EXCLUSION: &str = "frame_exclusion";
/// The name of the marker for `FROM LAST`, and the string that the parser passes to such a `NTH_VALUE`.
pub const FRAME_FROM_LAST: &str = "frame_from_last";
/// The name of the marker `frame_sort_key(key, descending, nulls_first)`.
pub const FRAME_SORT_KEY: &str = "frame_sort_key";

/// Returns whether the result of an `OVER` call depends on its frame.
pub fn reads_frame(function: &Function) -> bool {
    let others = ["row_number", "rank", "dense_rank", "percent_rank", "cume_dist", "ntile", "lag", "lead"];
    !others.contains(&function.name.to_string().trim_matches(['`', '"']).to_ascii_lowercase().as_str())
}

/// Rewrites every `OVER` call. Named windows must have been expanded.
pub(super) fn add_markers(tree: &mut impl VisitMut) {
    let _: ControlFlow<()> = walk::expressions_mut(tree, |expr| {
        if let Expr::Function(function) = expr {
            mark(function);
        }
        ControlFlow::Continue(())
    });
}

fn mark(function: &mut Function) {
    let has_frame = function.over.is_some() && reads_frame(function);
    let Some(WindowType::WindowSpec(window)) = &mut function.over else { return };
    let exclusion = window.window_frame.as_mut().and_then(take_exclusion);
    window.partition_by.extend(exclusion.filter(|_| has_frame));
    if function.name.to_string().eq_ignore_ascii_case("LISTAGG") {
        window.partition_by.extend(std::mem::take(&mut function.within_group).iter().map(sort_key));
    }
    let FunctionArguments::List(list) = &mut function.args else { return };
    if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(first)), _, ..] = &list.args[..]
        && as_text(first).is_some_and(|first| first == FRAME_FROM_LAST)
        && function.name.to_string().eq_ignore_ascii_case("NTH_VALUE")
    {
        window.partition_by.push(call(FRAME_FROM_LAST, [first.clone()]));
        list.args.remove(0);
    }
    list.clauses.retain(|clause| {
        let FunctionArgumentClause::OrderBy(keys) = clause else { return true };
        window.partition_by.extend(keys.iter().map(sort_key));
        false
    });
}

/// Restores the last bound, to which the parser has added `OR 'TIES'` or the like, and returns the marker.
fn take_exclusion(frame: &mut WindowFrame) -> Option<Expr> {
    let bound = frame.end_bound.as_mut().unwrap_or(&mut frame.start_bound);
    let (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset)) = &mut *bound else {
        return None;
    };
    let Expr::BinaryOp { left, op: BinaryOperator::Or, right } = offset.as_deref()?.clone() else {
        return None;
    };
    let marker = call(FRAME_EXCLUSION, [text(as_text(&right)?)]);
    match *left {
        Expr::Value(value) if value.value == Value::Boolean(true) => *bound = WindowFrameBound::CurrentRow,
        Expr::Value(value) if value.value == Value::Boolean(false) => *offset = None,
        written => *offset = Some(Box::new(written)),
    }
    literal::untype_frame(frame);
    Some(marker)
}

fn sort_key(key: &OrderByExpr) -> Expr {
    let ascends = key.options.asc.unwrap_or(true);
    let nulls_first = key.options.nulls_first.unwrap_or(ascends);
    let flag = |is_set| Expr::value(Value::Boolean(is_set));
    call(FRAME_SORT_KEY, [key.expr.clone(), flag(!ascends), flag(nulls_first)])
}

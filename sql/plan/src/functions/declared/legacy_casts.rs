//! The casts of `table.exec.legacy-cast-behaviour`, which cut no string and have older formats.

use datafusion::{
    common::ScalarValue,
    logical_expr::{Expr, lit, try_cast},
};

use super::calls::TypedCall;
use crate::{
    functions::conversion::{cast_call, cast_parts},
    sql_type::SqlType,
};

/// Returns the replacement of a cast that the option changes. The binder has made each one a `TRY_CAST`.
pub(super) fn rewrite(expr: &Expr, type_of: &dyn Fn(&Expr) -> SqlType) -> Option<Expr> {
    if let Some((TypedCall::Fit, value, target)) = TypedCall::parts(expr) {
        let unbounded = Some(target.without_lengths()).filter(|unbounded| *unbounded != target)?;
        return Some(match target {
            SqlType::Char(_) | SqlType::Binary(_) => TypedCall::Pad.on(value.clone(), &target),
            _ => TypedCall::Fit.on(value.clone(), &unbounded),
        });
    }
    let (value, target, _) = cast_parts(expr).filter(|(_, _, is_try)| *is_try)?;
    let source = type_of(value);
    let formatted = with_strings(&source, &SqlType::from_arrow(&target).ok()?);
    if formatted == source {
        return None;
    }
    let model = lit(ScalarValue::try_from(formatted.to_arrow()).ok()?);
    // The call reads the declared type only for its digits of a second.
    let declared = if source.limits_digits() { source } else { SqlType::String };
    let text = TypedCall::LegacyFormat.into_udf().call(vec![value.clone(), lit(declared.to_string()), model]);
    if target.is_nested() { cast_call(&text, &target, true).ok()? } else { Some(try_cast(text, target)) }
}

/// Replaces the parts of `source` that become strings in `target` and need a format of their own.
fn with_strings(source: &SqlType, target: &SqlType) -> SqlType {
    let needs_format = *source == SqlType::Boolean || source.child(0).is_some() || source.limits_digits();
    match target {
        SqlType::String if needs_format => SqlType::String,
        _ => source.map_children(|at, child| with_strings(child, target.child(at).unwrap_or(child))),
    }
}

//! Finds out whether a plan's values depend on the session's time zone, which no expression names.

use datafusion::{
    arrow::datatypes::DataType,
    common::{DFSchema, Result, config::ConfigOptions},
    logical_expr::{Expr, ExprSchemable as _, LogicalPlan, utils::merge_schema},
};
use thalweg_plan::{functions::zone::Zone, tree::Tree as _};

/// The functions that use the zone although they take no TIMESTAMP_LTZ.
const EPOCH_FUNCTIONS: &[&str] = &["from_unixtime", "unix_timestamp"];

/// Describes the zone if the plan depends on it. The text has offsets, since one zone can have many names.
pub(super) fn used_by(plan: &LogicalPlan, config: &ConfigOptions) -> Result<Option<String>> {
    let is_used = plan.exists(|node| {
        let schema = merge_schema(&node.inputs());
        let converts = |expr: &Expr| expr.exists(|expr| Ok(converts(expr, &schema)));
        node.expressions().iter().try_fold(false, |found, expr| Ok(found || converts(expr)?))
    })?;
    let [january, july] = Zone::of_session(config).seasonal_offsets_min();
    Ok(is_used.then(|| format!("local time, {january:+} min in January and {july:+} min in July")))
}

/// Returns whether the expression itself may convert between an instant and local time.
fn converts(expr: &Expr, schema: &DFSchema) -> bool {
    let arguments = match expr {
        Expr::ScalarFunction(call) if EPOCH_FUNCTIONS.contains(&call.name()) => return true,
        Expr::ScalarFunction(call) => &call.args[..],
        Expr::Cast(cast) => std::slice::from_ref(&*cast.expr),
        Expr::TryCast(cast) => std::slice::from_ref(&*cast.expr),
        _ => return false,
    };
    let is_instant = |expr: &Expr| matches!(expr.get_type(schema), Ok(DataType::Timestamp(_, Some(_))));
    let is_number = |expr: &Expr| expr.get_type(schema).is_ok_and(|data_type| data_type.is_numeric());
    arguments.iter().any(is_instant) || is_instant(expr) && !arguments.iter().all(is_number)
}

//! The expressions that a view of Spark may have if we do not follow one of its options, such as ANSI mode.

use crate::{
    ast::{BinaryOp, Expr, ExprKind},
    error::Result,
    options::unsupported_in_view,
    settings::Settings,
    types::Type,
};

/// The functions whose results no option changes, or that `ansi` checks.
const FUNCTIONS: &str = "abs avg coalesce collect_list collect_set concat concat_ws count current_date \
    current_timestamp date_add date_sub datediff day dense_rank first first_value get_json_object greatest hour if \
    ifnull instr isnotnull isnull lag last last_value lead least length lower ltrim max md5 min minute month \
    named_struct nullif nvl quarter rank regexp_extract regexp_replace replace round row_number rtrim split struct \
    substr substring sum trim try_divide upper year";

/// Refuses an expression that may depend on such an option. It does not look at the operands.
pub(super) fn check(expr: &Expr, settings: &Settings) -> Result<()> {
    let Some(option) = &settings.unsupported_option else { return Ok(()) };
    let part = match &expr.kind {
        ExprKind::Call(call) if !FUNCTIONS.split(' ').any(|name| call.name.last().is(name)) => {
            format!("the function `{}`", call.name)
        }
        ExprKind::Binary {
            op: BinaryOp::Divide | BinaryOp::Modulo | BinaryOp::IntegerDivide, right, ..
        } if !matches!(right.kind, ExprKind::Literal(_)) => "a divisor that is not a literal".to_owned(),
        ExprKind::Cast {
            data_type: target @ (Type::TinyInt | Type::SmallInt | Type::Int),
            is_try: false,
            ..
        } => {
            format!("a cast to `{target}`")
        }
        ExprKind::Index { .. } => "a subscript".to_owned(),
        _ => return Ok(()),
    };
    Err(unsupported_in_view(option, &part))
}

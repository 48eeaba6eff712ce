//! Checks function calls, with their arguments, windows and sort keys.

use sqlparser::ast::{
    DuplicateTreatment, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList,
    FunctionArguments, ObjectName, ObjectNamePart, OrderByExpr, OrderByOptions, WindowFrame,
    WindowFrameBound, WindowFrameUnits, WindowSpec, WindowType,
};

use super::{Checked, refuse, refuse_if, suggest};

pub(super) fn check(call: &Function) -> Checked {
    let Function {
        name,
        uses_odbc_syntax: _,
        parameters: _,
        args,
        filter: _,
        null_treatment: _,
        over,
        within_group,
    } = call;
    check_name(name)?;
    check_sort_keys(within_group)?;
    match over {
        None | Some(WindowType::NamedWindow(_)) => {}
        Some(WindowType::WindowSpec(window)) => check_window(window)?,
    }
    match args {
        FunctionArguments::None => Ok(()),
        FunctionArguments::Subquery(_) => {
            suggest("a query as the list of arguments", "a scalar subquery, for example with `ARRAY_AGG`")
        }
        FunctionArguments::List(FunctionArgumentList { duplicate_treatment, args, clauses }) => {
            let (None | Some(DuplicateTreatment::All | DuplicateTreatment::Distinct)) = duplicate_treatment;
            args.iter().try_for_each(check_argument)?;
            clauses.iter().try_for_each(check_clause)
        }
    }
}

pub(super) fn check_name(ObjectName(parts): &ObjectName) -> Checked {
    parts.iter().try_for_each(|part| match part {
        ObjectNamePart::Identifier(_) => Ok(()),
        ObjectNamePart::Function(_) => refuse("a computed name"),
    })
}

pub(super) fn check_argument(argument: &FunctionArg) -> Checked {
    let (FunctionArg::Unnamed(arg)
    | FunctionArg::Named { name: _, arg, operator: _ }
    | FunctionArg::ExprNamed { name: _, arg, operator: _ }) = argument;
    match arg {
        FunctionArgExpr::Expr(_) | FunctionArgExpr::Wildcard | FunctionArgExpr::QualifiedWildcard(_) => {
            Ok(())
        }
        FunctionArgExpr::WildcardWithOptions(_) => {
            suggest("a clause after `*` in a call", "a list of columns")
        }
    }
}

fn check_clause(clause: &FunctionArgumentClause) -> Checked {
    match clause {
        FunctionArgumentClause::IgnoreOrRespectNulls(_) => Ok(()),
        FunctionArgumentClause::OrderBy(keys) => check_sort_keys(keys),
        FunctionArgumentClause::Separator(_) => suggest("`SEPARATOR`", "`LISTAGG(value, separator)`"),
        FunctionArgumentClause::Limit(_)
        | FunctionArgumentClause::OnOverflow(_)
        | FunctionArgumentClause::Having(_)
        | FunctionArgumentClause::JsonNullClause(_)
        | FunctionArgumentClause::JsonReturningClause(_) => refuse(&format!("`{clause}` in this call")),
    }
}

pub(super) fn check_window(window: &WindowSpec) -> Checked {
    let WindowSpec { window_name: _, partition_by: _, order_by, window_frame } = window;
    if let Some(WindowFrame { units, start_bound, end_bound: _ }) = window_frame {
        let (WindowFrameUnits::Rows | WindowFrameUnits::Range | WindowFrameUnits::Groups) = units;
        let (WindowFrameBound::CurrentRow | WindowFrameBound::Preceding(_) | WindowFrameBound::Following(_)) =
            start_bound;
    }
    check_sort_keys(order_by)
}

pub(super) fn check_sort_keys(keys: &[OrderByExpr]) -> Checked {
    for OrderByExpr { expr: _, options: OrderByOptions { asc: _, nulls_first: _ }, with_fill } in keys {
        refuse_if(with_fill.is_some(), "`WITH FILL`")?;
    }
    Ok(())
}

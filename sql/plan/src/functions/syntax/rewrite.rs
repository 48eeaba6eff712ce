//! The AST pass that runs before planning. It types literals, adapts casts and `LIKE` patterns, and turns
//! special syntax such as `EXTRACT(unit FROM x)` into plain function calls.

use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, CastKind, CeilFloorKind, DataType, DateTimeField, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArguments, GroupByExpr, Ident, LimitClause, NamedWindowDefinition,
    NamedWindowExpr, ObjectName, OrderByKind, Query, Select, TrimWhereField, UnaryOperator, Value,
    ValueWithSpan, VisitMut, VisitorMut, WindowType,
};

use super::{as_text, call, cast, interval, literal, text};
use crate::walk;

/// Rewrites every expression in a statement or query.
pub fn rewrite<T: VisitMut>(tree: &mut T) {
    Rewriter { is_legacy: false, widens_longs: true }.rewrite(tree);
}

/// Rewrites a standalone expression, such as the definition of a computed column.
pub fn rewrite_expr(expr: &mut Expr) {
    rewrite(expr);
}

/// Passes the name of the current database to each call of `CURRENT_DATABASE()`.
pub fn name_database(tree: &mut impl VisitMut, database: Option<&str>) {
    const NAME: &str = "current_database";
    let _: ControlFlow<()> = walk::expressions_mut(tree, |expr| {
        if let Expr::Function(function) = expr
            && has_no_arguments(function)
            && function.name.to_string().eq_ignore_ascii_case(NAME)
        {
            *expr = call(NAME, [database.map_or_else(|| Expr::value(Value::Null), text)]);
        }
        ControlFlow::Continue(())
    });
}

/// The name of DataFusion's `IFNULL`, whose result types are in legacy state.
pub const LEGACY_IF_NULL: &str = "legacy_ifnull";

/// Makes each `IFNULL` a call of [`LEGACY_IF_NULL`].
pub fn keep_legacy_if_null(tree: &mut impl VisitMut) {
    let _: ControlFlow<()> = walk::expressions_mut(tree, |expr| {
        if let Expr::Function(function) = expr
            && function.name.to_string().eq_ignore_ascii_case("IFNULL")
        {
            rename(function, LEGACY_IF_NULL);
        }
        ControlFlow::Continue(())
    });
}

/// The settings of [`rewrite`].
#[derive(Debug)]
pub struct Rewriter {
    /// Whether only `CAST`, `TRY_CAST` and literals of times enforce their type's parameters, as the state of a
    /// job with `table.exec.legacy-plan` needs.
    pub is_legacy: bool,
    /// Whether `1L` is a BIGINT in arithmetic.
    pub widens_longs: bool,
}

impl Rewriter {
    /// Rewrites every expression in a statement or query.
    pub fn rewrite<T: VisitMut>(mut self, tree: &mut T) {
        let _: ControlFlow<()> = walk::nodes_mut(tree, &mut self);
        let _: ControlFlow<()> = walk::nodes_mut(tree, &mut super::rows::RowRewriter);
        super::frames::add_markers(tree);
    }
}

impl VisitorMut for Rewriter {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Value(_) => literal::type_number(expr),
            Expr::UnaryOp { op: UnaryOperator::Minus, .. } => literal::type_min_integer(expr),
            Expr::BinaryOp {
                left,
                op: BinaryOperator::Plus | BinaryOperator::Minus | BinaryOperator::Multiply,
                right,
            } if self.widens_longs => {
                literal::widen_long(left);
                literal::widen_long(right);
            }
            Expr::TypedString(typed) => {
                let is_time = matches!(typed.data_type, DataType::Timestamp(..) | DataType::Time(..));
                if let Some(value) = literal::as_cast(typed).filter(|_| is_time || !self.is_legacy) {
                    *expr = value;
                    cast::enforce_limits(expr);
                }
            }
            Expr::Interval(written) => {
                literal::untype_number(&mut written.value);
                interval::rewrite(written);
            }
            Expr::Function(function) => {
                rewrite_function(function);
                if let Some(grouping) = as_grouping(function) {
                    *expr = grouping;
                }
            }
            Expr::Cast { kind: CastKind::DoubleColon | CastKind::SafeCast, .. } if self.is_legacy => {}
            Expr::Cast { .. } => cast::enforce_limits(expr),
            Expr::Like { pattern, escape_char, .. } => rewrite_like(pattern, escape_char, self.is_legacy),
            _ => {
                if let Some(replacement) = as_function(expr) {
                    *expr = replacement;
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        match &mut query.limit_clause {
            Some(LimitClause::LimitOffset { limit, offset, .. }) => {
                limit.iter_mut().for_each(literal::untype_number);
                offset.iter_mut().for_each(|offset| literal::untype_number(&mut offset.value));
            }
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => {
                literal::untype_number(offset);
                literal::untype_number(limit);
            }
            None => {}
        }
        let fetched = query.fetch.iter_mut().filter_map(|fetch| fetch.quantity.as_mut());
        fetched.for_each(literal::untype_number);
        if let Some(OrderByKind::Expressions(keys)) =
            query.order_by.as_mut().map(|order_by| &mut order_by.kind)
        {
            keys.iter_mut().for_each(|key| literal::untype_number(&mut key.expr));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for NamedWindowDefinition(_, window) in &mut select.named_window {
            if let NamedWindowExpr::WindowSpec(window) = window {
                window.window_frame.iter_mut().for_each(literal::untype_frame);
            }
        }
        if let GroupByExpr::Expressions(keys, _) = &mut select.group_by {
            keys.iter_mut().for_each(literal::untype_number);
            // `GROUP BY ()` puts all rows in one group.
            for key in keys.iter_mut().filter(|key| matches!(key, Expr::Tuple(list) if list.is_empty())) {
                *key = Expr::GroupingSets(vec![vec![]]);
            }
        }
        ControlFlow::Continue(())
    }
}

fn rewrite_function(function: &mut Function) {
    if let Some(WindowType::WindowSpec(window)) = &mut function.over
        && let Some(frame) = &mut window.window_frame
    {
        literal::untype_frame(frame);
    }
    let name = function.name.to_string().to_ascii_uppercase();
    match name.as_str() {
        "TIMESTAMPADD" | "TIMESTAMPDIFF" => quote_unit(function),
        "ROUND" | "TRUNCATE" => untype_digits(function),
        "UNIX_TIMESTAMP" if has_no_arguments(function) => rename(function, "current_unix_timestamp"),
        _ => {}
    }
}

/// Rewrites `GROUPING` and `GROUPING_ID` to DataFusion's `grouping`, and `GROUP_ID()` to 0, all as BIGINT.
fn as_grouping(function: &Function) -> Option<Expr> {
    let name = function.name.to_string().to_ascii_uppercase();
    let bits = match name.as_str() {
        "GROUPING" | "GROUPING_ID" => {
            let mut function = function.clone();
            rename(&mut function, "grouping");
            Expr::Function(function)
        }
        "GROUP_ID" if has_no_arguments(function) => Expr::value(Value::Number("0".to_owned(), false)),
        _ => return None,
    };
    Some(Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(bits),
        data_type: DataType::BigInt(None),
        array: false,
        format: None,
    })
}

/// Turns the unit in `TIMESTAMPADD(DAY, ...)`, which parses as a column, into a string.
///
/// Adding a unit shorter than a day to a DATE returns a TIMESTAMP, so those units use a separate function.
fn quote_unit(function: &mut Function) {
    let FunctionArguments::List(list) = &mut function.args else { return };
    let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(unit))) = list.args.first_mut() else { return };
    let Expr::Identifier(name) = unit else { return };
    let name = name.value.to_ascii_uppercase();
    let is_time_unit =
        ["HOUR", "MINUTE", "SECOND"].iter().any(|unit| name.trim_end_matches('S').ends_with(unit));
    *unit = text(name);
    if is_time_unit && function.name.to_string().eq_ignore_ascii_case("TIMESTAMPADD") {
        rename(function, "timestampadd_time");
    }
}

/// Removes the cast around the `digits` argument. The result type of a rounded decimal depends on it, so the
/// planner must see a literal.
fn untype_digits(function: &mut Function) {
    let FunctionArguments::List(list) = &mut function.args else { return };
    match list.args.get_mut(1) {
        Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::UnaryOp { expr, .. }))) => {
            literal::untype_number(expr)
        }
        Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(digits))) => literal::untype_number(digits),
        _ => {}
    }
}

fn has_no_arguments(function: &Function) -> bool {
    matches!(&function.args, FunctionArguments::List(list) if list.args.is_empty())
}

fn rename(function: &mut Function, name: &str) {
    function.name = ObjectName::from(vec![Ident::new(name)]);
}

/// Rewrites a `LIKE` pattern to use DataFusion's backslash escapes. A literal pattern has no escape character
/// unless `ESCAPE` specifies one.
fn rewrite_like(pattern: &mut Expr, escape: &mut Option<ValueWithSpan>, is_legacy: bool) {
    let escape = match is_legacy {
        true => escape.take().map(Expr::Value),
        false => escape.take().and_then(|escape| escape.value.into_string()).map(text),
    };
    if let Some(written) = as_text(pattern) {
        let escape = escape.as_ref().and_then(as_text).and_then(|escape| escape.chars().next());
        let mut rewritten = String::new();
        write_like_pattern(written, escape, &mut rewritten);
        *pattern = text(rewritten);
    } else if let Some(escape) = escape {
        *pattern = call("like_pattern", [pattern.clone(), escape]);
    }
}

/// Appends a `LIKE` pattern with the backslash as its escape character, which DataFusion requires.
pub fn write_like_pattern(pattern: &str, escape: Option<char>, out: &mut String) {
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        if Some(character) == escape {
            out.extend(['\\', rest.next().unwrap_or(character)]);
        } else if character == '\\' {
            out.push_str(r"\\");
        } else {
            out.push(character);
        }
    }
}

/// Converts syntax with keywords between the arguments, such as `SUBSTRING(s FROM 2)`, into a plain call.
fn as_function(expr: &Expr) -> Option<Expr> {
    let call = match expr {
        Expr::Ceil { expr, field: CeilFloorKind::DateTimeField(unit) }
            if *unit != DateTimeField::NoDateTime =>
        {
            call("ceil_time", [(**expr).clone(), text(unit.to_string())])
        }
        Expr::Floor { expr, field: CeilFloorKind::DateTimeField(unit) }
            if *unit != DateTimeField::NoDateTime =>
        {
            call("floor_time", [(**expr).clone(), text(unit.to_string())])
        }
        Expr::Extract { field, expr, .. } => call("extract", [text(field.to_string()), (**expr).clone()]),
        Expr::Substring { expr, substring_from: Some(from), substring_for, .. } => {
            let arguments = [Some(expr), Some(from), substring_for.as_ref()];
            call("substring", arguments.into_iter().flatten().map(|argument| (**argument).clone()))
        }
        Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
            let arguments = [Some(expr), Some(overlay_what), Some(overlay_from), overlay_for.as_ref()];
            call("overlay", arguments.into_iter().flatten().map(|argument| (**argument).clone()))
        }
        Expr::Position { expr, r#in } => call("position", [(**expr).clone(), (**r#in).clone()]),
        Expr::Trim { expr, trim_where, trim_what, trim_characters: None } => {
            let function = match trim_where {
                Some(TrimWhereField::Leading) => "ltrim",
                Some(TrimWhereField::Trailing) => "rtrim",
                Some(TrimWhereField::Both) | None => "btrim",
            };
            call(
                function,
                [Some(expr), trim_what.as_ref()].into_iter().flatten().map(|argument| (**argument).clone()),
            )
        }
        Expr::SimilarTo { negated, expr, pattern, escape_char } => {
            let escape = escape_char.clone().map(Expr::Value);
            let test = call("similar_to", [(**expr).clone(), (**pattern).clone()].into_iter().chain(escape));
            match negated {
                true => Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(test) },
                false => test,
            }
        }
        Expr::BinaryOp { left, op: BinaryOperator::Overlaps, right } => match (&**left, &**right) {
            (Expr::Tuple(first), Expr::Tuple(second)) if first.len() == 2 && second.len() == 2 => call(
                "overlaps",
                [first, second].into_iter().flat_map(|period| [period[0].clone(), end_of(period)]),
            ),
            _ => return None,
        },
        _ => return None,
    };
    Some(call)
}

/// Returns the end of an `OVERLAPS` period, which is written as `(start, end)` or `(start, interval)`.
fn end_of(period: &[Expr]) -> Expr {
    let [start, end] = period else { return Expr::value(Value::Null) };
    match end {
        Expr::Interval(_) => Expr::BinaryOp {
            left: Box::new(start.clone()),
            op: BinaryOperator::Plus,
            right: Box::new(end.clone()),
        },
        _ => end.clone(),
    }
}

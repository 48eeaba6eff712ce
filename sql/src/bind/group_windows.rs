//! Flink's legacy group windows: `GROUP BY TUMBLE(ts, INTERVAL '1' HOUR), k`, with auxiliary functions such
//! as `TUMBLE_START`.
//!
//! They are rewritten to window table functions on the syntax tree. The `FROM` and `WHERE` clauses become the
//! table argument, and the window columns (`window_start` etc.) replace the auxiliary calls. Over a join
//! or an input that has such columns, and for sessions with a volatile key, markers replace them instead, for
//! [`crate::window::add_group_windows`].

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr, Ident, OrderBy, Query,
    Select, SelectItem, SetExpr, Spanned as _, TableAlias, TableFactor, Value, VisitMut, VisitorMut,
    WildcardAdditionalOptions,
};
use thalweg_graph::{
    SqlError,
    sql_error::{Position, SqlErrorCode},
};
use thalweg_plan::{functions::window::time_attributes::GROUP_WINDOW, walk};

use crate::{
    parser::dialect::{self, TABLE_ARGUMENT},
    window::WINDOW_COLUMNS,
};

/// The group window functions, each with its number of interval arguments.
const FUNCTIONS: &[(&str, usize)] = &[("TUMBLE", 1), ("HOP", 2), ("SESSION", 1)];

/// The suffixes of the auxiliary functions, each with the window property that it returns.
const PROPERTIES: &[(&str, Property)] = &[
    ("_START", Property::Column(0)),
    ("_END", Property::Column(1)),
    ("_ROWTIME", Property::Column(2)),
    ("_PROCTIME", Property::ProcessingTime),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Property {
    /// `window_start`, `window_end` or `window_time`, as an index into [`WINDOW_COLUMNS`].
    Column(usize),
    /// The processing time of the result.
    ProcessingTime,
}

/// Tells by a function's name whether it is volatile.
type IsVolatile<'a> = &'a dyn Fn(&str) -> bool;

/// Rewrites the group windows of a query and its subqueries to window table functions.
pub fn rewrite(query: &mut Query, uses_markers: bool, is_volatile: IsVolatile<'_>) -> Result<(), SqlError> {
    match walk::nodes_mut(query, &mut Rewriter { uses_markers, is_volatile }) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(error) => Err(error),
    }
}

struct Rewriter<'a> {
    /// Whether all windows get markers.
    uses_markers: bool,
    is_volatile: IsVolatile<'a>,
}

impl VisitorMut for Rewriter<'_> {
    type Break = SqlError;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<SqlError> {
        match body(&mut query.body, query.order_by.as_mut(), self) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(error),
        }
    }
}

fn body(tree: &mut SetExpr, order_by: Option<&mut OrderBy>, rewriter: &Rewriter<'_>) -> Result<(), SqlError> {
    match tree {
        SetExpr::Select(tree) => select(tree, order_by, rewriter),
        SetExpr::SetOperation { left, right, .. } => {
            body(left, None, rewriter)?;
            body(right, None, rewriter)
        }
        _ => Ok(()),
    }
}

fn select(
    select: &mut Select,
    order_by: Option<&mut OrderBy>,
    rewriter: &Rewriter<'_>,
) -> Result<(), SqlError> {
    let GroupByExpr::Expressions(group_by, _) = &mut select.group_by else { return Ok(()) };
    let is_window = |expr: &Expr| GroupWindow::of(expr).is_some();
    let Some(at) = group_by.iter().position(is_window) else { return reject_unmatched_calls(select) };
    let call = group_by.remove(at);
    if let Some(second) = group_by.iter().find(|expr| is_window(expr)) {
        return Err(invalid("a query can group by only one window".to_owned(), second));
    }
    let Some(mut window) = GroupWindow::of(&call) else { return Ok(()) };
    window.uses_markers = match &select.from[..] {
        [from] if !rewriter.uses_markers => {
            !from.joins.is_empty() || matches!(from.relation, TableFactor::NestedJoin { .. })
        }
        _ => true,
    };
    window.uses_markers |=
        window.name == "SESSION" && group_by.iter().any(|key| calls(key, rewriter.is_volatile));
    window.check(&call)?;
    let is_set = |key: &Expr| matches!(key, Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_));
    if window.name == "SESSION" && group_by.iter().any(is_set) {
        let message = "`GROUP BY SESSION` cannot have `ROLLUP`, `CUBE` or `GROUPING SETS`, because each set \
                       would have other sessions: combine one query for each set with `UNION ALL`";
        return Err(invalid(message.to_owned(), &call));
    }
    let keys = group_by.clone();
    // Always group by `window_start` and `window_end`. `window_time` is added only if the query uses it.
    let mut window_columns = vec![0, 1];
    window.replace(&mut select.projection, &mut window_columns);
    window.replace(&mut select.having, &mut window_columns);
    window.replace(&mut select.qualify, &mut window_columns);
    if let Some(order_by) = order_by {
        window.replace(order_by, &mut window_columns);
    }
    if let GroupByExpr::Expressions(group_by, _) = &mut select.group_by {
        group_by.extend(window_columns.iter().map(|index| window.column(*index)));
    }
    if !window.uses_markers {
        wrap_input(select, &window, &keys);
    }
    reject_unmatched_calls(select)
}

fn calls(key: &Expr, is_volatile: IsVolatile<'_>) -> bool {
    // By now, the name of a user's function is quoted.
    let is_volatile_call = |call: &Function| match &call.name.0[..] {
        [part] => part.as_ident().is_some_and(|ident| is_volatile(&ident.value)),
        _ => false,
    };
    let search = walk::expressions(key, |expr| match expr {
        Expr::Function(call) if is_volatile_call(call) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    search.is_break()
}

/// Moves the `FROM` and `WHERE` clauses into the table argument of a window table function.
fn wrap_input(select: &mut Select, window: &GroupWindow<'_>, keys: &[Expr]) {
    let inner = select.clone();
    let from = &mut select.from[0];
    let name = match &from.relation {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::TableFunction { alias: Some(alias), .. }
        | TableFactor::Function { alias: Some(alias), .. } => alias.name.clone(),
        TableFactor::Table { name, .. } => match name.0.last().and_then(|part| part.as_ident()) {
            Some(ident) => ident.clone(),
            None => quoted("__grouped"),
        },
        _ => quoted("__grouped"),
    };
    let mut items = vec![SelectItem::Wildcard(WildcardAdditionalOptions::default())];
    let mut table = Vec::new();
    if window.name == "SESSION" {
        // Sessions are per key, so the other grouping keys become `PARTITION BY`.
        for (at, key) in keys.iter().enumerate() {
            let ident = match column_name(key) {
                Some(ident) => ident.clone(),
                None => {
                    let alias = quoted(&format!("__session_key_{at}"));
                    items.push(SelectItem::ExprWithAlias { expr: key.clone(), alias: alias.clone() });
                    alias
                }
            };
            table.push(Expr::Identifier(ident));
        }
    }
    let inner = Select {
        distinct: None,
        projection: items,
        group_by: GroupByExpr::Expressions(Vec::new(), Vec::new()),
        having: None,
        named_window: Vec::new(),
        qualify: None,
        ..inner
    };
    select.selection = None;
    table.insert(0, Expr::Subquery(Box::new(query_of(inner))));
    let descriptor = dialect::call("DESCRIPTOR", vec![Expr::Identifier(window.time.clone())]);
    let mut arguments = vec![dialect::call(TABLE_ARGUMENT, table), descriptor];
    arguments.extend(window.intervals.iter().map(|interval| (*interval).clone()));
    let alias = TableAlias { explicit: true, name, columns: Vec::new(), at: None };
    from.relation =
        TableFactor::TableFunction { expr: dialect::call(window.name, arguments), alias: Some(alias) };
}

fn query_of(select: Select) -> Query {
    Query {
        with: None,
        body: Box::new(SetExpr::Select(Box::new(select))),
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    }
}

/// A `TUMBLE`, `HOP` or `SESSION` call in `GROUP BY`.
struct GroupWindow<'e> {
    name: &'static str,
    expected_intervals: usize,
    time: Ident,
    qualified_time: &'e Expr,
    intervals: Vec<&'e Expr>,
    uses_markers: bool,
}

impl<'e> GroupWindow<'e> {
    fn of(expr: &'e Expr) -> Option<Self> {
        let Expr::Function(call) = expr else { return None };
        let name = simple_name(call)?;
        let (name, expected_intervals) =
            FUNCTIONS.iter().copied().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        let mut arguments = arguments_of(call);
        if arguments.is_empty() {
            return None;
        }
        let qualified_time = arguments.remove(0);
        let time = column_name(qualified_time).cloned().unwrap_or_else(|| Ident::new(""));
        Some(Self {
            name,
            expected_intervals,
            time,
            qualified_time,
            intervals: arguments,
            uses_markers: false,
        })
    }

    /// Returns the expression for the window column with this index in [`WINDOW_COLUMNS`].
    fn column(&self, index: usize) -> Expr {
        if !self.uses_markers {
            return Expr::Identifier(quoted(WINDOW_COLUMNS[index]));
        }
        let text = |text: &str| Expr::value(Value::SingleQuotedString(text.to_owned()));
        let mut arguments = vec![text(WINDOW_COLUMNS[index]), text(self.name), self.qualified_time.clone()];
        arguments.extend(self.intervals.iter().copied().cloned());
        dialect::call(GROUP_WINDOW, arguments)
    }

    fn check(&self, call: &Expr) -> Result<(), SqlError> {
        if self.time.value.is_empty() {
            let message = format!("`{}` needs a column as its time argument, not an expression", self.name);
            return Err(invalid(message, call));
        }
        if self.intervals.len() != self.expected_intervals {
            let message = format!(
                "`{}` takes a time column and {} interval{}, and was given {}",
                self.name,
                self.expected_intervals,
                if self.expected_intervals == 1 { "" } else { "s" },
                self.intervals.len()
            );
            return Err(invalid(message, call));
        }
        Ok(())
    }

    /// Returns the requested property if `call` is an auxiliary function with this window's arguments.
    fn part(&self, call: &Function) -> Option<Property> {
        let name = simple_name(call)?.to_ascii_uppercase();
        let (_, part) = PROPERTIES.iter().find(|(end, _)| name.strip_suffix(end) == Some(self.name))?;
        let mut arguments = arguments_of(call).into_iter();
        let time = arguments.next().and_then(column_name)?;
        (time.value == self.time.value && arguments.eq(self.intervals.iter().copied())).then_some(*part)
    }

    /// Replaces this window's auxiliary calls in `tree`, and adds the window columns that they use to
    /// `window_columns`.
    fn replace<T: VisitMut>(&self, tree: &mut T, window_columns: &mut Vec<usize>) {
        let _: ControlFlow<()> = walk::expressions_mut(tree, |expr| {
            let part = match expr {
                Expr::Function(call) => self.part(call),
                _ => None,
            };
            match part {
                Some(Property::Column(index)) => {
                    if !window_columns.contains(&index) {
                        window_columns.push(index);
                    }
                    *expr = self.column(index);
                }
                Some(Property::ProcessingTime) => *expr = dialect::call("PROCTIME", Vec::new()),
                None => {}
            }
            ControlFlow::Continue(())
        });
    }
}

/// Rejects window calls in the select list that match no window in `GROUP BY`.
fn reject_unmatched_calls(select: &Select) -> Result<(), SqlError> {
    let is_part = |name: &str| {
        let name = name.to_ascii_uppercase();
        FUNCTIONS.iter().any(|(function, _)| {
            name.strip_prefix(function)
                .is_some_and(|end| end.is_empty() || PROPERTIES.iter().any(|(known, _)| *known == end))
        })
    };
    let found = walk::expressions(&select.projection, |expr| match expr {
        Expr::Function(call) if simple_name(call).is_some_and(is_part) => ControlFlow::Break(call.clone()),
        _ => ControlFlow::Continue(()),
    });
    match found {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(call) => {
            let function = call.name.to_string();
            let group = function.split('_').next().unwrap_or_default().to_ascii_uppercase();
            let message = format!(
                "`{function}` needs a matching group window: write `GROUP BY {group}(...)` with the same \
                 arguments, or use the table function `{group}` and its columns `window_start`, \
                 `window_end`, `window_time`"
            );
            Err(invalid(message, &Expr::Function(call)))
        }
    }
}

fn invalid(message: String, expr: &Expr) -> SqlError {
    let start = expr.span().start;
    let error = SqlError::new(SqlErrorCode::Invalid, message);
    match start.line {
        0 => error,
        line => error.at(Position { line, column: start.column }),
    }
}

fn simple_name(call: &Function) -> Option<&str> {
    let [part] = &call.name.0[..] else { return None };
    part.as_ident().filter(|ident| ident.quote_style.is_none()).map(|ident| ident.value.as_str())
}

fn arguments_of(call: &Function) -> Vec<&Expr> {
    let FunctionArguments::List(list) = &call.args else { return Vec::new() };
    let plain = list.args.iter().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    plain.collect()
}

/// Returns the column name if the expression is a plain column reference.
fn column_name(expr: &Expr) -> Option<&Ident> {
    match expr {
        Expr::Identifier(ident) => Some(ident),
        Expr::CompoundIdentifier(idents) => idents.last(),
        _ => None,
    }
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('`', name)
}

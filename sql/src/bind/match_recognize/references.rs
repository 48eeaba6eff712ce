//! Replaces what an expression reads from the match with a column: `A.price`, `LAST(A.price, 1)`, `SUM(A.price)`.

use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, CaseWhen, CastKind, DataType, DuplicateTreatment, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArguments, Ident, Query, Spanned as _, Value, VisitorMut,
    helpers::attached_token::AttachedToken,
};
use thalweg_cep::recognize::{Aggregate, Navigation, Reference, Variables};
use thalweg_graph::sql_error::{Position, SqlErrorCode};
use thalweg_plan::{match_recognize::OPERAND, walk, words::NOT_YET};

use super::{
    identifiers::{column, hide_name},
    placeholders::{self, CLASSIFIER, MATCH_NUMBER},
    subqueries::{HiddenSubqueries, has_subquery, is_subquery},
};
use crate::{
    bind::subqueries::subquery_of,
    error::PlanError,
    parser::{
        dialect::call,
        match_recognize::{FINAL, RUNNING},
    },
};

/// With its index, the name of a column that the measures read.
pub const OUTPUT: &str = "$output";
/// A partial match keeps this many rows for one offset, and copies them for each row.
const OFFSET_MAX: u32 = 1000;

const AGGREGATES: [(&str, Aggregate); 7] = [
    ("COUNT", Aggregate::Count),
    ("SUM", Aggregate::Sum),
    ("AVG", Aggregate::Average),
    ("MIN", Aggregate::Min),
    ("MAX", Aggregate::Max),
    ("ARRAY_AGG", Aggregate::Collect),
    ("LISTAGG", Aggregate::Collect),
];
const OTHER_MATCH_FUNCTIONS: [&str; 8] =
    ["FIRST", "LAST", "PREV", "NEXT", "CLASSIFIER", "MATCH_NUMBER", "MATCH_ROWTIME", "MATCH_PROCTIME"];

/// The references of one clause.
pub struct References<'a> {
    /// The variables and subsets.
    pub sets: &'a [(String, Variables)],
    /// The variables alone.
    pub variables: &'a [String],
    pub is_aggregate: &'a dyn Fn(&Function) -> bool,
    /// The matcher's input columns, as expressions over the table.
    pub columns: Vec<Expr>,
    /// The subqueries of `columns`.
    pub subqueries: HiddenSubqueries,
    pub operands: Vec<Reference>,
    pub outputs: Vec<Reference>,
    /// The variable whose condition is being rewritten. `None` in a measure.
    pub defined: Option<Variables>,
}

type Result<T> = std::result::Result<T, PlanError>;

impl References<'_> {
    /// Rewrites a condition or a measure.
    pub fn rewrite(&mut self, mut expr: Expr) -> Result<Expr> {
        walk::expressions_mut(&mut expr, |part| match subquery_of(part) {
            Some(query) => self.hide_subquery(query).map_or_else(ControlFlow::Break, ControlFlow::Continue),
            None => ControlFlow::Continue(()),
        })
        .break_value()
        .map_or(Ok(()), Err)?;
        walk::expressions_mut(&mut expr, |part| {
            self.prepare(part).map_or_else(ControlFlow::Break, ControlFlow::Continue)
        })
        .break_value()
        .map_or(Ok(()), Err)?;
        walk::nodes_mut(&mut expr, &mut Rewriter { references: self, skipped: 0 })
            .break_value()
            .map_or(Ok(expr), |error| Err(self.subqueries.show_in_error(error)))
    }

    /// Returns the column that holds a reference.
    pub fn add(&mut self, reference: Reference) -> Expr {
        let (list, name) =
            if self.defined.is_some() { (&mut self.operands, OPERAND) } else { (&mut self.outputs, OUTPUT) };
        Expr::Identifier(Ident::with_quote('`', format!("{name}{}", index_in(list, reference))))
    }

    fn hide_subquery(&mut self, query: &mut Query) -> Result<()> {
        let flow = walk::expressions(&*query, |part| match part {
            Expr::CompoundIdentifier(names) if self.set(&names[0]).is_some() => {
                let message = format!(
                    "a subquery cannot read `{part}`, which names a variable of the pattern: qualify the \
                     column with the name of its table, which must differ from the variables"
                );
                ControlFlow::Break(invalid(message, part))
            }
            _ => ControlFlow::Continue(()),
        });
        flow.break_value().map_or_else(|| self.subqueries.hide(query), Err)
    }

    /// Refuses what cannot be in the clause, and leaves no identifier that is not a column.
    fn prepare(&self, expr: &mut Expr) -> Result<()> {
        match expr {
            Expr::Function(function) if let Some(navigation) = navigation_for(function) => {
                let message = format!("`MATCH_RECOGNIZE` has `{navigation}` instead of `{}`", function.name);
                return Err(invalid(message, expr));
            }
            Expr::Function(function) if function.over.is_some() => return Err(unsupported("`OVER`", expr)),
            _ => hide_name(expr),
        }
        Ok(())
    }

    /// Returns what replaces the expression, unless only its operands change.
    fn replacement(&mut self, expr: &Expr) -> Result<Option<Expr>> {
        if let Expr::Function(function) = expr
            && self.reads_match(function)
        {
            return self.function(expr, function, false).map(Some);
        }
        if is_subquery(expr) {
            return self.subquery(expr).map(Some);
        }
        let Some((Some(variables), of_row)) = self.of_one_row(expr) else { return Ok(None) };
        let is_column = matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
        // In a condition, all that needs only one row is computed for whole batches. Another row than the
        // current one may be missing, so the expression must then be NULL.
        let is_whole = self.defined.is_some() && (self.is_current(variables) || propagates_null(expr));
        Ok((is_column || is_whole).then(|| self.navigation(of_row, last_of(variables))))
    }

    /// Replaces a subquery that is in no navigation or aggregate.
    fn subquery(&mut self, expr: &Expr) -> Result<Expr> {
        let Some((_, value)) =
            self.of_one_row(expr).filter(|(set, _)| set.is_none_or(|set| self.is_current(set)))
        else {
            let message = "`IN`, `ANY` and `ALL` with a subquery test one input row: put the whole test into \
                           a navigation, as in `LAST(A.x IN (SELECT ...))`";
            return Err(invalid(message.to_owned(), expr));
        };
        let last = last_of(Variables::ALL);
        let of_last_row = self.navigation(value.clone(), last);
        if self.defined.is_some() {
            return Ok(of_last_row);
        }
        // An empty match has no last row, so it reads the row at which it starts.
        let mut choice = when(self.navigation(Expr::value(Value::Boolean(true)), last), of_last_row);
        if let Expr::Case { else_result, .. } = &mut choice {
            let column = index_in(&mut self.columns, value);
            *else_result = Some(Box::new(self.add(Reference::Current { column, shift: 0 })));
        }
        Ok(choice)
    }

    fn function(&mut self, expr: &Expr, function: &Function, is_final: bool) -> Result<Expr> {
        if (self.is_aggregate)(function) && !is_plain_aggregate(expr, function) {
            return self.collected_aggregate(expr, function, is_final);
        }
        let (name, arguments) = (match_function(function).unwrap_or_default(), arguments_of(expr, function)?);
        let only_in_measures = is_final || ["ARRAY_AGG", "LISTAGG", "MATCH_ROWTIME"].contains(&name);
        if self.defined.is_some() && only_in_measures {
            let what = if is_final { "FINAL" } else { name };
            return Err(invalid(format!("`{what}` can be in `MEASURES`, but not in `DEFINE`"), expr));
        }
        Ok(match (name, &arguments[..]) {
            (RUNNING | FINAL, [inner @ Expr::Function(function)]) if self.reads_match(function) => {
                self.function(inner, function, name == FINAL)?
            }
            ("FIRST" | "LAST" | "PREV" | "NEXT", [_] | [_, _]) | ("CLASSIFIER", [] | [_]) => {
                let (value, row) = self.navigate(expr, is_final)?;
                self.read(value, row)
                    .ok_or_else(|| unsupported("this use of `CLASSIFIER` in `DEFINE`", expr))?
            }
            ("MATCH_NUMBER", []) => self.add(Reference::MatchNumber),
            ("MATCH_ROWTIME", [] | [Expr::Identifier(_)]) => self.add(Reference::MatchTime),
            ("MATCH_PROCTIME", []) => call("PROCTIME", Vec::new()),
            ("LISTAGG", [value] | [value, Expr::Value(_)]) => {
                let separator = arguments.get(1).cloned().unwrap_or_else(|| text(","));
                let joined =
                    call("ARRAY_JOIN", vec![self.aggregate(Aggregate::Collect, value, is_final)?, separator]);
                let (count, zero) =
                    (self.aggregate(Aggregate::Count, value, is_final)?, Value::Number("0".into(), false));
                when(
                    Expr::BinaryOp {
                        left: count.into(),
                        op: BinaryOperator::Gt,
                        right: Expr::value(zero).into(),
                    },
                    joined,
                )
            }
            (_, [value]) if let Some((_, function)) = AGGREGATES.iter().find(|(known, _)| *known == name) => {
                self.aggregate(*function, value, is_final)?
            }
            (RUNNING | FINAL, _) => {
                return Err(invalid(
                    "`RUNNING` and `FINAL` need an aggregate, `FIRST` or `LAST`".to_owned(),
                    expr,
                ));
            }
            _ => return Err(invalid(format!("`{name}` cannot have these arguments"), expr)),
        })
    }

    /// Returns the row that a navigation selects, and what it reads there.
    fn navigate(&self, expr: &Expr, is_final: bool) -> Result<(Expr, Navigation)> {
        let Expr::Function(function) = expr else { return self.row_value(expr) };
        let Some(name) = match_function(function) else { return self.row_value(expr) };
        let arguments = arguments_of(expr, function)?;
        let nested = |inner: &Expr, allowed: &[&str]| match inner {
            Expr::Function(inner) => match_function(inner).is_none_or(|name| allowed.contains(&name)),
            _ => true,
        };
        match (name, &arguments[..]) {
            (RUNNING | FINAL, [inner]) if self.defined.is_none() || name == RUNNING => {
                self.navigate(inner, name == FINAL)
            }
            ("CLASSIFIER" | "MATCH_NUMBER", _) => self.row_value(expr),
            ("FIRST" | "LAST", [inner, offset @ ..]) if nested(inner, &["CLASSIFIER", "MATCH_NUMBER"]) => {
                let (value, row) = self.navigate(inner, false)?;
                Ok((
                    value,
                    Navigation { is_first: name == "FIRST", offset: offset_of(offset, 0)?, is_final, ..row },
                ))
            }
            ("PREV" | "NEXT", [inner, offset @ ..])
                if nested(inner, &["CLASSIFIER", "MATCH_NUMBER", "FIRST", "LAST", RUNNING, FINAL]) =>
            {
                let ((value, row), offset) = (self.navigate(inner, false)?, offset_of(offset, 1)?);
                Ok((value, Navigation { shift: offset as i32 * if name == "PREV" { -1 } else { 1 }, ..row }))
            }
            _ => Err(invalid(
                format!(
                    "`{name}` cannot be used like this: only `PREV` and `NEXT` may have `FIRST` or `LAST` within them"
                ),
                expr,
            )),
        }
    }

    fn row_value(&self, expr: &Expr) -> Result<(Expr, Navigation)> {
        let (variables, value) = self.operand(expr)?;
        Ok((value, last_of(variables.unwrap_or(Variables::ALL))))
    }

    /// Returns the variable that an operand of a navigation or an aggregate names, and the operand without it.
    /// `CLASSIFIER` and `MATCH_NUMBER` become [`placeholders`].
    pub fn operand(&self, expr: &Expr) -> Result<(Option<Variables>, Expr)> {
        let mut value = expr.clone();
        let mut sets = Vec::new();
        let _: ControlFlow<()> = walk::expressions_mut(&mut value, |part| {
            let Expr::Function(function) = &*part else { return ControlFlow::Continue(()) };
            let name = match (match_function(function), arguments_of(part, function).as_deref()) {
                (Some("MATCH_NUMBER"), Ok([])) => MATCH_NUMBER,
                (Some("CLASSIFIER"), Ok([])) => CLASSIFIER,
                (Some("CLASSIFIER"), Ok([Expr::Identifier(name)])) if let Some(set) = self.set(name) => {
                    sets.push(set);
                    CLASSIFIER
                }
                _ => return ControlFlow::Continue(()),
            };
            *part = placeholders::named(name);
            ControlFlow::Continue(())
        });
        if has_subquery(&value)
            && [CLASSIFIER, MATCH_NUMBER].iter().any(|name| placeholders::has(&value, name))
        {
            return Err(unsupported(
                "an argument with both a subquery and `CLASSIFIER` or `MATCH_NUMBER`",
                expr,
            ));
        }
        let (variables, value) = self.of_one_row(&value).ok_or_else(|| several_rows(expr))?;
        sets.extend(variables);
        sets.dedup();
        if sets.len() > 1 { Err(several_rows(expr)) } else { Ok((sets.pop(), value)) }
    }

    /// Like [`Self::operand`], but also takes the `*` and `A.*` of `COUNT`.
    pub fn counted_operand(&self, expr: &Expr) -> Result<(Option<Variables>, Expr)> {
        let variables = match expr {
            Expr::Wildcard(_) => None,
            Expr::QualifiedWildcard(name, _) => {
                let set =
                    name.0.first().and_then(|part| self.set(part.as_ident()?)).filter(|_| name.0.len() == 1);
                Some(set.ok_or_else(|| invalid(format!("`{name}` is no variable of the pattern"), expr))?)
            }
            _ => return self.operand(expr),
        };
        Ok((variables, Expr::value(Value::Boolean(true))))
    }

    /// Returns an operand's value in a row. `None` if a condition cannot know that row's variable.
    fn read(&mut self, mut value: Expr, row: Navigation) -> Option<Expr> {
        if value == placeholders::named(CLASSIFIER) {
            return self.classifier(row);
        }
        if !placeholders::has(&value, CLASSIFIER) && !placeholders::has(&value, MATCH_NUMBER) {
            return Some(self.navigation(value, row));
        }
        let _: ControlFlow<()> = walk::expressions_mut(&mut value, |part| {
            if matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) {
                *part = self.navigation(part.clone(), row);
            }
            ControlFlow::Continue(())
        });
        if placeholders::has(&value, CLASSIFIER) {
            value = placeholders::replace(value, CLASSIFIER, &self.classifier(row)?);
        }
        let has_row = self.navigation(Expr::value(Value::Boolean(true)), row);
        Some(when(has_row, self.with_match_number(value)))
    }

    /// Replaces the placeholders of `MATCH_NUMBER` with its column.
    pub fn with_match_number(&mut self, value: Expr) -> Expr {
        match placeholders::has(&value, MATCH_NUMBER) {
            true => placeholders::replace(value, MATCH_NUMBER, &self.add(Reference::MatchNumber)),
            false => value,
        }
    }

    fn classifier(&mut self, mut row: Navigation) -> Option<Expr> {
        // The rows of a match are consecutive.
        if row.variables == Variables::ALL && !row.is_first && row.shift < 0 {
            row = Navigation { offset: row.offset + row.shift.unsigned_abs(), shift: 0, ..row };
        }
        (row.shift == 0 || self.defined.is_none()).then(|| self.add(Reference::Classifier(row)))
    }

    fn navigation(&mut self, value: Expr, row: Navigation) -> Expr {
        let column = index_in(&mut self.columns, value);
        self.add(match !row.is_first && row.offset == 0 && self.is_current(row.variables) {
            true => Reference::Current { column, shift: row.shift },
            false => Reference::Column { column, row },
        })
    }

    fn aggregate(&mut self, function: Aggregate, value: &Expr, is_final: bool) -> Result<Expr> {
        let (variables, value) =
            if function == Aggregate::Count { self.counted_operand(value)? } else { self.operand(value)? };
        Ok(self.add_aggregate(function, value, variables.unwrap_or(Variables::ALL), is_final))
    }

    /// Returns the column that holds an aggregate of an operand, which must not read `MATCH_NUMBER`.
    pub fn add_aggregate(
        &mut self,
        function: Aggregate,
        value: Expr,
        variables: Variables,
        is_final: bool,
    ) -> Expr {
        if !placeholders::has(&value, CLASSIFIER) {
            let column = index_in(&mut self.columns, value);
            return self.add(Reference::Aggregate { function, column, variables, is_final });
        }
        // A bare literal would be a CHAR with the length of that one name.
        let of_variable =
            |name: &String| placeholders::replace(value.clone(), CLASSIFIER, &as_string(text(name)));
        let column = self.columns.len();
        self.columns.extend(self.variables.iter().map(of_variable));
        self.add(Reference::AggregateByVariable { function, column, variables, is_final })
    }

    /// If the expression reads at most one row, returns that row's variable and the expression without it.
    fn of_one_row(&self, expr: &Expr) -> Option<(Option<Variables>, Expr)> {
        let (mut found, mut expr) = (None, expr.clone());
        let flow = walk::expressions_mut(&mut expr, |part| {
            let variables = match part {
                Expr::Function(function) if self.reads_match(function) => {
                    return ControlFlow::Break(());
                }
                Expr::Wildcard(_) | Expr::QualifiedWildcard(..) => return ControlFlow::Break(()),
                Expr::CompoundIdentifier(names) if let Some(set) = self.set(&names[0]) => {
                    *part = column(names[1..].to_vec());
                    set
                }
                Expr::Identifier(_) | Expr::CompoundIdentifier(_) => Variables::ALL,
                _ => return ControlFlow::Continue(()),
            };
            if *found.get_or_insert(variables) == variables {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        flow.is_continue().then_some((found, expr))
    }

    /// Returns whether the last row of these variables is the one that is being tested.
    fn is_current(&self, variables: Variables) -> bool {
        self.defined.is_some_and(|defined| defined.0 & variables.0 != 0)
    }

    fn reads_match(&self, function: &Function) -> bool {
        match_function(function).is_some() || (self.is_aggregate)(function)
    }

    fn set(&self, name: &Ident) -> Option<Variables> {
        self.sets.iter().find(|(known, _)| *known == name.value).map(|(_, set)| *set)
    }
}

struct Rewriter<'r, 'a> {
    references: &'r mut References<'a>,
    /// How deep the visitor is in a replacement.
    skipped: usize,
}

impl VisitorMut for Rewriter<'_, '_> {
    type Break = PlanError;

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<PlanError> {
        if self.skipped > 0 {
            self.skipped += 1;
            return ControlFlow::Continue(());
        }
        match self.references.replacement(expr) {
            Ok(Some(replacement)) => (*expr, self.skipped) = (replacement, 1),
            Ok(None) => {}
            Err(error) => return ControlFlow::Break(error),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<PlanError> {
        self.skipped = self.skipped.saturating_sub(1);
        ControlFlow::Continue(())
    }
}

/// Builds `CASE WHEN condition THEN result END`.
pub fn when(condition: Expr, result: Expr) -> Expr {
    let (case_token, end_token) = (AttachedToken::empty(), AttachedToken::empty());
    Expr::Case {
        case_token,
        end_token,
        operand: None,
        conditions: vec![CaseWhen { condition, result }],
        else_result: None,
    }
}

/// Returns an error at the expression.
pub fn invalid(message: String, expr: &Expr) -> PlanError {
    let (error, start) = (PlanError::new(SqlErrorCode::Invalid, message), expr.span().start);
    if start.line == 0 {
        error.about("MATCH_RECOGNIZE")
    } else {
        error.at(Position { line: start.line, column: start.column })
    }
}

/// Returns the error for an operand that reads more than one row.
pub fn several_rows(expr: &Expr) -> PlanError {
    invalid(
        format!("`{expr}` must read the columns of one variable, without further navigation or aggregates"),
        expr,
    )
}

/// Returns the error for something that the clause cannot have yet.
pub fn unsupported(what: &str, expr: &Expr) -> PlanError {
    let mut error = invalid(format!("{what} {NOT_YET} in `MATCH_RECOGNIZE`"), expr);
    error.sql.code = SqlErrorCode::Unsupported;
    error
}

fn match_function(function: &Function) -> Option<&'static str> {
    let (name, names) = (function.name.to_string(), AGGREGATES.iter().map(|(name, _)| *name));
    names.chain(OTHER_MATCH_FUNCTIONS).chain([RUNNING, FINAL]).find(|known| known.eq_ignore_ascii_case(&name))
}

/// Returns whether the matcher computes this call of an aggregate itself.
fn is_plain_aggregate(expr: &Expr, function: &Function) -> bool {
    let number = walk::expressions(expr, |part| match part {
        Expr::Function(call) if match_function(call) == Some("MATCH_NUMBER") => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    let Ok(arguments) = arguments_of(expr, function) else { return false };
    number.is_continue()
        && match_function(function).is_some_and(|name| name == "LISTAGG" || arguments.len() < 2)
}

/// Returns the navigation that does what a window function does.
fn navigation_for(function: &Function) -> Option<&'static str> {
    match function.name.to_string().to_uppercase().as_str() {
        "LAG" => Some("PREV"),
        "LEAD" => Some("NEXT"),
        // Without `OVER`, these two are aggregates.
        "FIRST_VALUE" if function.over.is_some() => Some("FIRST"),
        "LAST_VALUE" if function.over.is_some() => Some("LAST"),
        _ => None,
    }
}

fn arguments_of(expr: &Expr, function: &Function) -> Result<Vec<Expr>> {
    let FunctionArguments::List(list) = &function.args else { return Ok(Vec::new()) };
    if list.duplicate_treatment == Some(DuplicateTreatment::Distinct) {
        return Err(unsupported("`DISTINCT`", expr));
    }
    if function.filter.is_some()
        || function.null_treatment.is_some()
        || !function.within_group.is_empty()
        || !list.clauses.is_empty()
    {
        return Err(unsupported(&format!("a clause of `{}`", function.name), expr));
    }
    positional_arguments(expr, function)
}

/// Returns the arguments of a call, whatever its clauses.
pub fn positional_arguments(expr: &Expr, function: &Function) -> Result<Vec<Expr>> {
    let FunctionArguments::List(list) = &function.args else { return Ok(Vec::new()) };
    let argument = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)) => Ok(argument.clone()),
        FunctionArg::Unnamed(FunctionArgExpr::Wildcard) => Ok(Expr::Wildcard(AttachedToken::empty())),
        FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) => {
            Ok(Expr::QualifiedWildcard(name.clone(), AttachedToken::empty()))
        }
        other => Err(invalid(format!("`{other}` cannot be an argument of `{}`", function.name), expr)),
    };
    list.args.iter().map(argument).collect()
}

fn offset_of(given: &[Expr], default: u32) -> Result<u32> {
    let Some(first) = given.first() else { return Ok(default) };
    let offset = first.to_string().parse().ok().filter(|offset| *offset <= OFFSET_MAX && given.len() == 1);
    offset.ok_or_else(|| {
        invalid(format!("an offset must be a number from 0 to {OFFSET_MAX}, not `{first}`"), first)
    })
}

fn last_of(variables: Variables) -> Navigation {
    Navigation { variables, is_first: false, offset: 0, is_final: false, shift: 0 }
}

/// Returns whether the expression is NULL if its columns are.
fn propagates_null(expr: &Expr) -> bool {
    use BinaryOperator::{Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Modulo, Multiply, NotEq, Plus};
    let flow = walk::expressions(expr, |part| match part {
        Expr::BinaryOp {
            op: Plus | Minus | Multiply | Divide | Modulo | Eq | NotEq | Lt | LtEq | Gt | GtEq,
            ..
        }
        | Expr::UnaryOp { .. }
        | Expr::Nested(_)
        | Expr::Cast { .. }
        | Expr::Interval(_)
        | Expr::Value(_)
        | Expr::Identifier(_)
        | Expr::CompoundIdentifier(_) => ControlFlow::Continue(()),
        _ => ControlFlow::Break(()),
    });
    flow.is_continue()
}

fn as_string(value: Expr) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: value.into(),
        data_type: DataType::String(None),
        array: false,
        format: None,
    }
}

/// Builds a string literal.
pub fn text(value: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(value.to_owned()))
}

fn index_in<T: PartialEq>(list: &mut Vec<T>, item: T) -> usize {
    list.iter().position(|known| *known == item).unwrap_or_else(|| {
        list.push(item);
        list.len() - 1
    })
}

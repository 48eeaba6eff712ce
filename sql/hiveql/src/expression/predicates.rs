//! Conditions other than plain comparisons: `IS`, `BETWEEN`, `IN`, `LIKE`, and the tests of `CASE`.
//!
//! Each keeps its form if the operand is converted in one way for all its comparisons. Else it is expanded.

use super::{Scope, ansi, boolean, condition, repeated_hour, translate, translate_all};
use crate::{
    ast::{BinaryOp, Expr, ExprKind, LikeOp, Query},
    coercion::{cast, comparable, equal, greater, less, may_be_nan, unify},
    dialect::Dialect,
    error::{Error, Result},
    functions,
    types::{Type, quote_name, quote_text},
    value::{Value, list, with_column_type},
};

pub(super) fn connect(
    operands: &[Expr],
    operator: &str,
    is_filter: bool,
    scope: &dyn Scope,
) -> Result<Value> {
    let translate = if is_filter { condition } else { boolean };
    let conditions = operands.iter().map(|operand| translate(operand, scope));
    Ok(Value::connect(&conditions.collect::<Result<Vec<_>>>()?, operator))
}

pub(super) fn is(operand: &Expr, truth: Option<bool>, negated: bool, scope: &dyn Scope) -> Result<Value> {
    Ok(match truth {
        None => translate(operand, scope)?.is(&format!("{}NULL", not(negated))),
        Some(truth) => boolean(operand, scope)?.is(&format!("{}{}", not(negated), Value::boolean(truth).sql)),
    })
}

fn not(negated: bool) -> &'static str {
    if negated { "NOT " } else { "" }
}

pub(super) fn between(
    operand: &Expr,
    low: &Expr,
    high: &Expr,
    negated: bool,
    is_filter: bool,
    scope: &dyn Scope,
) -> Result<Value> {
    let dialect = scope.settings().dialect;
    let mut values = [translate(operand, scope)?, translate(low, scope)?, translate(high, scope)?];
    ansi::convert_literals(&mut values, scope.settings())?;
    let [mut value, low, high] = values;
    if repeated_hour::needs_expansion(&value, &[low.clone(), high.clone()], scope.settings()) {
        let above =
            repeated_hour::single(BinaryOp::GreaterOrEqual, ">=", [value.clone(), low], scope.settings())?;
        let below = repeated_hour::single(BinaryOp::LessOrEqual, "<=", [value, high], scope.settings())?;
        return Ok(Value::connect(&[above, below], "AND").negated(negated));
    }
    let low = repeated_hour::checked(low, &value, scope.settings())?;
    let high = repeated_hour::checked(high, &value, scope.settings())?;
    if dialect.compares_text_as_double()
        && value.data_type.is_text()
        && (low.data_type.is_numeric() || high.data_type.is_numeric())
    {
        value = cast(value, &Type::Double, dialect)?;
    }
    let (above, from) = comparable(value.clone(), low.clone(), dialect)?;
    let (below, to) = comparable(value.clone(), high.clone(), dialect)?;
    let mut guards = Vec::new();
    // A filter takes NULL for FALSE, and keeps the plain form that range joins and scans recognize.
    for (bound, converted, matters) in [(&low, &from, negated || !is_filter), (&high, &to, negated)] {
        if matters && dialect.between_needs_bounds() && bound.literal.is_none() {
            converted.check_repeats(2)?;
            guards.push(converted.is("NOT NULL"));
        }
    }
    let may_end_at_nan = to.data_type.is_floating() && may_be_nan(&high) && !value.is_random();
    let test = if above == below && !may_end_at_nan {
        Value::new(format!("({} BETWEEN {} AND {})", above.sql, from.sql, to.sql), Type::Boolean)
    } else {
        value.check_repeats(2)?;
        Value::connect(
            &[greater(value.clone(), low, true, dialect)?, less(value, high, true, dialect)?],
            "AND",
        )
    };
    if guards.is_empty() {
        return Ok(test.negated(negated));
    }
    functions::case(None, &[Value::connect(&guards, "AND")], vec![test.negated(negated)], dialect)
}

pub(super) fn in_list(operand: &Expr, members: &[Expr], negated: bool, scope: &dyn Scope) -> Result<Value> {
    let dialect = scope.settings().dialect;
    if matches!(operand.kind, ExprKind::Tuple(_)) && !dialect.unifies_in_lists() {
        return Ok(tuple_in_list(operand, members, scope)?.negated(negated));
    }
    let mut values = translate_all([operand].into_iter().chain(members), scope)?;
    ansi::convert_literals(&mut values, scope.settings())?;
    let mut members = members_of_in(values, dialect)?;
    let value = members.remove(0);
    if repeated_hour::needs_expansion(&value, &members, scope.settings()) {
        value.check_repeats(members.len())?;
        let test =
            |member| repeated_hour::single(BinaryOp::Equal, "=", [value.clone(), member], scope.settings());
        let tests = members.into_iter().map(test).collect::<Result<Vec<_>>>()?;
        return Ok(Value::connect(&tests, "OR").negated(negated));
    }
    let mut guard = None;
    if dialect.looks_up_in_lists() {
        members.retain(|member| may_fit(member, &value.data_type));
        if members.is_empty() {
            // The operand stays in the query, which it may make an aggregation.
            return Ok(Value::connect(&[value.is("NULL"), Value::boolean(false)], "AND").negated(negated));
        }
        let is_set =
            members.len() > 1 && members.iter().all(|member| member.literal.is_some() && !member.is_null());
        let has_zero = members.iter().any(|member| member.as_double() == Some(0.0));
        if is_set && has_zero && value.data_type.is_floating() {
            value.check_repeats(2)?;
            let text = value.clone().plain_cast(&Type::String);
            guard = Some(Value::infix(&text, "<>", &Value::text("-0.0"), Type::Boolean));
        }
    }
    let mut groups: Vec<(Value, Vec<Value>)> = Vec::new();
    for member in members {
        let member = repeated_hour::checked(member, &value, scope.settings())?;
        let (converted, member) = comparable(value.clone(), member, dialect)?;
        match groups.iter_mut().find(|(known, _)| *known == converted) {
            Some((_, group)) => group.push(member),
            None => groups.push((converted, vec![member])),
        }
        value.check_repeats(groups.len())?;
    }
    let tests = groups.iter().map(|(value, group)| {
        Value::new(format!("({} {}IN ({}))", value.sql, not(negated), list(group)), Type::Boolean)
    });
    let test = Value::connect(&tests.collect::<Vec<_>>(), if negated { "AND" } else { "OR" });
    Ok(match guard {
        Some(guard) => Value::connect(&[test, guard.negated(negated)], if negated { "OR" } else { "AND" }),
        None => test,
    })
}

/// Returns false for a literal that no value of the type can equal.
fn may_fit(member: &Value, data_type: &Type) -> bool {
    let number = match (member.as_text(), data_type) {
        (Some(text), Type::Char(length) | Type::Varchar(length)) => {
            return text.trim_end_matches(' ').chars().count() <= *length as usize;
        }
        (Some(text), _) if data_type.is_numeric() => match text.trim().parse::<f64>() {
            Ok(number) => Some(number),
            Err(_) => return false,
        },
        _ => member.as_double(),
    };
    let fits = |number: f64| number.fract() == 0.0 && Value::integer_of(number as i64, data_type).is_some();
    !data_type.is_integer() || number.is_none_or(fits)
}

/// Gives the operand and the members of `IN` one type, if the dialect does and it matters.
fn members_of_in(values: Vec<Value>, dialect: Dialect) -> Result<Vec<Value>> {
    let all = |test: fn(&Type) -> bool| {
        values.iter().all(|value| test(&value.data_type) || value.data_type == Type::Null)
    };
    // The padding of a CHAR is ignored only in a list of literals.
    let keeps_padding = matches!(values[0].data_type, Type::Char(_))
        && values.iter().any(|value| value.literal.is_none() && !matches!(value.data_type, Type::Char(_)));
    if !dialect.unifies_in_lists() || all(Type::is_text) && !keeps_padding || all(Type::is_exact) {
        return Ok(values);
    }
    Ok(unify(values, dialect)?.0)
}

fn tuple_in_list(operand: &Expr, members: &[Expr], scope: &dyn Scope) -> Result<Value> {
    let values = fields(operand, scope)?;
    values.iter().try_for_each(|value| value.check_repeats(members.len()))?;
    let mut tests = Vec::new();
    for member in members {
        let member = fields(member, scope)?;
        check_widths(values.len(), member.len())?;
        let pairs = values
            .iter()
            .zip(member)
            .map(|(value, field)| equal(value.clone(), field, scope.settings().dialect));
        tests.push(Value::connect(&pairs.collect::<Result<Vec<_>>>()?, "AND"));
    }
    Ok(Value::connect(&tests, "OR"))
}

fn fields(expr: &Expr, scope: &dyn Scope) -> Result<Vec<Value>> {
    match &expr.kind {
        ExprKind::Tuple(fields) => translate_all(fields, scope),
        _ => translate_all([expr], scope),
    }
}

fn check_widths(left: usize, right: usize) -> Result<()> {
    if left == right {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "both sides of IN need the same number of columns, but have {left} and {right}"
    )))
}

pub(super) fn in_query(operand: &Expr, query: &Query, negated: bool, scope: &dyn Scope) -> Result<Value> {
    let dialect = scope.settings().dialect;
    let mut values = fields(operand, scope)?;
    let (mut sql, types) = scope.subquery(query)?;
    check_widths(values.len(), types.len())?;
    let columns = types
        .into_iter()
        .enumerate()
        .map(|(index, given)| Value::new(quote_name(&format!("$in{index}")), given));
    let columns: Vec<Value> = columns.collect();
    let mut converted = columns.clone();
    for (value, column) in values.iter_mut().zip(&mut converted) {
        let pair = members_of_in(vec![value.clone(), column.clone()], dialect)?;
        (*value, *column) = comparable(pair[0].clone(), pair[1].clone(), dialect)?;
        if !value.is_midnight {
            *column = repeated_hour::unambiguous(column.clone(), scope.settings());
        }
    }
    if converted != columns {
        sql = format!("SELECT {} FROM ({sql}) AS `$in` ({})", list(&converted), list(&columns));
    }
    let operand = if values.len() == 1 { list(&values) } else { format!("({})", list(&values)) };
    Ok(Value::new(format!("({operand} {}IN ({sql}))", not(negated)), Type::Boolean))
}

pub(super) fn like(
    text: Value,
    op: LikeOp,
    pattern: &Expr,
    escape: Option<char>,
    scope: &dyn Scope,
) -> Result<Value> {
    let dialect = scope.settings().dialect;
    let pattern = translate(pattern, scope)?;
    if op == LikeOp::Rlike {
        return functions::call("rlike", vec![text, pattern], scope.settings());
    }
    let mut text =
        if matches!(text.data_type, Type::Varchar(_)) { text } else { cast(text, &Type::String, dialect)? };
    let mut pattern = cast(pattern, &Type::String, dialect)?;
    if escape.is_none() && dialect.escapes_only_wildcards() {
        for (from, to) in [(r"\", r"\\"), (r"\\%", r"\%"), (r"\\_", r"\_")] {
            pattern = match pattern.as_text() {
                Some(literal) => Value::text(&literal.replace(from, to)),
                None => Value::call("REPLACE", &[pattern, Value::text(from), Value::text(to)], Type::String),
            };
        }
    }
    if op == LikeOp::Ilike {
        text = Value::call("LOWER", [&text], Type::String);
        pattern = Value::call("LOWER", [&pattern], Type::String);
    }
    // In the default SQL, the backslash is the default only for a pattern that is not a literal.
    let escape = escape.or(pattern.as_text().is_some_and(|literal| literal.contains('\\')).then_some('\\'));
    let clause =
        escape.map(|escape| format!(" ESCAPE {}", quote_text(&escape.to_string()))).unwrap_or_default();
    Ok(Value::new(format!("({} LIKE {}{clause})", text.sql, pattern.sql), Type::Boolean))
}

pub(super) fn like_list(
    operand: &Expr,
    op: LikeOp,
    patterns: &[Expr],
    all: bool,
    negated: bool,
    scope: &dyn Scope,
) -> Result<Value> {
    let text = translate(operand, scope)?;
    text.check_repeats(patterns.len())?;
    let negates_each = scope.settings().dialect.negates_each_pattern();
    let tests = patterns
        .iter()
        .map(|pattern| Ok(like(text.clone(), op, pattern, None, scope)?.negated(negated && negates_each)));
    let test = Value::connect(&tests.collect::<Result<Vec<_>>>()?, if all { "AND" } else { "OR" });
    Ok(test.negated(negated && !negates_each))
}

pub(super) fn case(
    operand: Option<&Expr>,
    branches: &[(Expr, Expr)],
    otherwise: Option<&Expr>,
    scope: &dyn Scope,
) -> Result<Value> {
    let (operand, tests) = match operand {
        Some(operand) => simple_tests(translate(operand, scope)?, branches, scope)?,
        None => (None, branches.iter().map(|(test, _)| condition(test, scope)).collect::<Result<_>>()?),
    };
    let mut results = translate_all(branches.iter().map(|(_, result)| result).chain(otherwise), scope)?;
    ansi::convert_literals(&mut results, scope.settings())?;
    with_column_type(results, |results| {
        functions::case(operand.as_ref(), &tests, results, scope.settings().dialect)
    })
}

/// Returns the operand and the values after `WHEN`, or else a whole condition for each branch.
fn simple_tests(
    value: Value,
    branches: &[(Expr, Expr)],
    scope: &dyn Scope,
) -> Result<(Option<Value>, Vec<Value>)> {
    let dialect = scope.settings().dialect;
    let mut tests = translate_all(branches.iter().map(|(test, _)| test), scope)?;
    tests.insert(0, value);
    ansi::convert_literals(&mut tests, scope.settings())?;
    let value = tests.remove(0);
    if dialect.matches_cases_as_text() && value.data_type.is_text() {
        for number in tests.iter_mut().filter(|test| test.data_type.is_numeric()) {
            *number = cast(number.clone(), &Type::String, dialect)?;
        }
    }
    let mut operand = None;
    let mut converted = Vec::new();
    for test in &tests {
        let (left, right) = comparable(value.clone(), test.clone(), dialect)?;
        if *operand.get_or_insert_with(|| left.clone()) != left
            || repeated_hour::needs_check(&value, test, scope.settings())
        {
            value.check_repeats(tests.len())?;
            let is_equal =
                |test| repeated_hour::single(BinaryOp::Equal, "=", [value.clone(), test], scope.settings());
            return Ok((None, tests.into_iter().map(is_equal).collect::<Result<_>>()?));
        }
        converted.push(right);
    }
    Ok((operand, converted))
}

//! Warns where a clause gets a rule of Flink that its author may not expect.

use std::{cmp::Ordering, ops::ControlFlow};

use sqlparser::ast::{BinaryOperator, Expr, Value};
use thalweg_cep::{Pattern, recognize::Definition};
use thalweg_graph::options::{QUANTIFIERS, Quantifiers};
use thalweg_plan::walk;

use super::identifiers::column;
use crate::parser::match_recognize::MatchRecognize;

/// Logs the warnings of a clause. A user who has set the option knows Flink's quantifiers.
pub fn log(definition: &Definition, clause: &MatchRecognize, exprs: &[Expr], wanted: Quantifiers) {
    let pattern = &clause.pattern;
    if !clause.has_skip && !matches!(definition.pattern, Pattern::Variable(_)) {
        tracing::warn!(
            "`PATTERN ({pattern})` gets Flink's default `AFTER MATCH SKIP TO NEXT ROW`, so its matches can \
             overlap: write that, or the standard's `AFTER MATCH SKIP PAST LAST ROW`"
        );
    }
    let (Pattern::Sequence(parts), true) = (&definition.pattern, definition.follows_flink) else { return };
    let advice = format!("for the standard's meaning, set `{}` to `STANDARD`", QUANTIFIERS.name);
    // In a pattern of Flink, each part has its own variable.
    let trailing = parts.iter().zip(&definition.variables).rev();
    for (part, name) in trailing.take_while(|(part, _)| matches!(part, Pattern::Repetition { min: 0, .. })) {
        if matches!(part, Pattern::Repetition { is_greedy: true, .. }) {
            tracing::warn!(
                "`{name}?` never takes a row, because as in Flink the match that ends first wins: {advice}"
            );
        }
    }
    let condition = |name: &String| {
        let defined = clause.conditions.iter().find(|(defined, _)| defined == name);
        defined.map(|(_, at)| of_current_row(exprs[*at].clone(), name))
    };
    for (variable, (name, next)) in (0..).zip(definition.variables.iter().zip(&definition.variables[1..])) {
        if !definition.possessive().contains(variable) {
            continue;
        }
        match (condition(name), condition(next)) {
            (None, _) => tracing::warn!(
                "`{name}` is greedy and has no definition, so it takes every row and the pattern never \
                 matches: put `?` after its quantifier"
            ),
            (Some(own), Some(other)) if are_disjoint(&own, &other) => {}
            _ if matches!(wanted, Quantifiers::Auto) => tracing::warn!(
                "as in Flink, the greedy `{name}` never leaves a row that fits it to `{next}`, even if the match \
                 then fails: {advice}, or to `FLINK` to keep this one"
            ),
            _ => {}
        }
    }
}

/// Writes `A.x` as `x` in the condition of `A`.
fn of_current_row(mut condition: Expr, variable: &str) -> Expr {
    let _: ControlFlow<()> = walk::expressions_mut(&mut condition, |part| {
        if let Expr::CompoundIdentifier(names) = part
            && names[0].value == variable
        {
            *part = column(names[1..].to_vec());
        }
        ControlFlow::Continue(())
    });
    condition
}

/// Returns whether comparisons of one column show that no row fits both conditions.
fn are_disjoint(one: &Expr, other: &Expr) -> bool {
    match (one, other) {
        (Expr::Nested(inner), rest) | (rest, Expr::Nested(inner)) => are_disjoint(inner, rest),
        (Expr::BinaryOp { left, op: BinaryOperator::And, right }, rest)
        | (rest, Expr::BinaryOp { left, op: BinaryOperator::And, right }) => {
            are_disjoint(left, rest) || are_disjoint(right, rest)
        }
        (
            Expr::BinaryOp { left, op, right },
            Expr::BinaryOp { left: same, op: other_op, right: other_right },
        ) if left == same && matches!(**left, Expr::Identifier(_)) => {
            // The first bound is at 0, and the second at -2, 0 or 2. The odd numbers lie between and around them.
            compare(right, other_right).is_some_and(|order| {
                !(-3..=3_i8).any(|value| {
                    may_hold(op, value.cmp(&0)) && may_hold(other_op, value.cmp(&(-2 * order as i8)))
                })
            })
        }
        _ => false,
    }
}

fn compare(one: &Expr, other: &Expr) -> Option<Ordering> {
    if let (Expr::Value(one), Expr::Value(other)) = (one, other)
        && let (Value::SingleQuotedString(one), Value::SingleQuotedString(other)) = (&one.value, &other.value)
    {
        return Some(one.cmp(other));
    }
    if matches!(one, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) {
        return (one == other).then_some(Ordering::Equal);
    }
    one.to_string().parse::<f64>().ok()?.partial_cmp(&other.to_string().parse::<f64>().ok()?)
}

fn may_hold(operator: &BinaryOperator, order: Ordering) -> bool {
    match operator {
        BinaryOperator::Eq => order.is_eq(),
        BinaryOperator::NotEq => order.is_ne(),
        BinaryOperator::Lt => order.is_lt(),
        BinaryOperator::LtEq => order.is_le(),
        BinaryOperator::Gt => order.is_gt(),
        BinaryOperator::GtEq => order.is_ge(),
        _ => true,
    }
}

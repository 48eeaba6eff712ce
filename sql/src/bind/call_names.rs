//! Keeps apart the aggregate and `OVER` calls of a `SELECT` that DataFusion would give one name and refuse.
//!
//! A call's name omits the text of subqueries, and the parentheses of `a - (b - c)`. In the n-th such call,
//! those parts are put into `CASE WHEN n = n THEN .. END`, which shows in the name and is optimized away.

use std::{collections::HashMap, ops::ControlFlow};

use datafusion::execution::SessionState;
use sqlparser::ast::{
    BinaryOperator, CaseWhen, Expr, Query, Select, Value, VisitorMut, helpers::attached_token::AttachedToken,
};
use thalweg_plan::walk;

use super::{
    functions::UserFunctions,
    subqueries::{own_expressions, subquery_of},
};

/// Rewrites every `SELECT` of the query.
pub fn separate(query: &mut Query, state: &SessionState, functions: &UserFunctions) {
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Separator(state, functions));
}

struct Separator<'a>(&'a SessionState, &'a UserFunctions);

impl VisitorMut for Separator<'_> {
    type Break = ();

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let mut has_omitted_part = false;
        own_expressions(select, |part| {
            has_omitted_part |= subquery_of(part).is_some() || regrouped_operand(part).is_some();
        });
        if !has_omitted_part {
            return ControlFlow::Continue(());
        }
        let mut calls: HashMap<String, Vec<Expr>> = HashMap::new();

        own_expressions(select, |expr| {
            if self.is_aggregate(expr) {
                let namesakes = calls.entry(name_of(expr.clone())).or_default();
                if !namesakes.contains(expr) {
                    namesakes.push(expr.clone());
                }
            }
        });
        calls.retain(|_, namesakes| namesakes.len() > 1);
        if !calls.is_empty() {
            own_expressions(select, |expr| {
                if let Some(number) =
                    calls.values().find_map(|calls| calls.iter().position(|call| call == expr))
                {
                    mark_omitted(expr, number);
                }
            });
        }
        ControlFlow::Continue(())
    }
}

impl Separator<'_> {
    fn is_aggregate(&self, expr: &Expr) -> bool {
        let Expr::Function(call) = expr else { return false };
        call.over.is_some()
            || self.1.is_aggregate(call)
            || self.0.aggregate_functions().contains_key(&call.name.to_string().to_lowercase())
    }
}

/// Returns the call's text without the parts that its name omits.
fn name_of(mut call: Expr) -> String {
    own_expressions(&mut call, |part| {
        if subquery_of(part).is_some() {
            *part = Expr::value(Value::Placeholder("?".to_owned()));
        } else if let Some(operand) = regrouped_operand(part)
            && let Expr::Nested(inner) = operand
        {
            *operand = Expr::clone(inner);
        }
    });
    call.to_string()
}

fn mark_omitted(call: &mut Expr, number: usize) {
    // The walk goes on into a new `CASE`, and meets the marked part again.
    let mut marked = Vec::new();
    own_expressions(call, |part| {
        if let Some(operand) = regrouped_operand(part) {
            mark(operand, number);
        } else if !marked.contains(part) {
            if let Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } = part {
                // This subquery is no value by itself.
                marked.push(Expr::clone(right));
            } else if subquery_of(part).is_none() {
                return;
            }
            marked.push(part.clone());
            mark(part, number);
        }
    });
}

/// Returns the right operand if it is an operation of the same precedence, in parentheses.
fn regrouped_operand(expr: &mut Expr) -> Option<&mut Expr> {
    use BinaryOperator::{Divide, Minus, Modulo, Multiply, Plus};
    let Expr::BinaryOp { op: outer, right, .. } = expr else { return None };
    let Expr::Nested(operand) = &**right else { return None };
    let Expr::BinaryOp { op: inner, .. } = &**operand else { return None };
    let is_same = matches!(
        (outer, inner),
        (Plus | Minus, Plus | Minus) | (Multiply | Divide | Modulo, Multiply | Divide | Modulo)
    );
    is_same.then_some(&mut **right)
}

fn mark(part: &mut Expr, number: usize) {
    let number = Box::new(Expr::value(Value::Number(number.to_string(), false)));
    let condition = Expr::BinaryOp { left: number.clone(), op: BinaryOperator::Eq, right: number };
    *part = Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: None,
        conditions: vec![CaseWhen { condition, result: part.clone() }],
        else_result: None,
    };
}

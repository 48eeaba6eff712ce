//! Turns a long chain of unions into a balanced tree.
//!
//! Planner passes look at all inputs of each union, so a chain takes quadratic time.

use std::{mem::replace, ops::ControlFlow};

use sqlparser::ast::{Query, SetExpr, SetOperator, SetQuantifier, Values, VisitorMut};
use thalweg_plan::walk;

/// Shorter chains keep the shape in which they are written.
const OPERANDS_MIN: usize = 64;

/// Balances the unions of a query and of those within it.
pub(super) fn balance(query: &mut Query) {
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Balancer);
}

struct Balancer;

impl VisitorMut for Balancer {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let SetExpr::SetOperation { set_quantifier: quantifier, .. } = *query.body else {
            return ControlFlow::Continue(());
        };
        let is_link = |node: &SetExpr| {
            matches!(node, SetExpr::SetOperation { op: SetOperator::Union, set_quantifier, .. }
                if *set_quantifier == quantifier)
                && matches!(quantifier, SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None)
        };
        let chain = std::iter::successors(Some(&*query.body), |node| match node {
            SetExpr::SetOperation { left, .. } if is_link(node) => Some(left),
            _ => None,
        });
        let count = chain.count();
        if count >= OPERANDS_MIN {
            let nothing =
                SetExpr::Values(Values { explicit_row: false, value_keyword: false, rows: Vec::new() });
            let (mut rest, mut operands) = (replace(&mut *query.body, nothing), Vec::new());
            for _ in 1..count {
                if let SetExpr::SetOperation { left, right, .. } = rest {
                    operands.push(*right);
                    rest = *left;
                }
            }
            operands.push(rest);
            *query.body = tree(operands, quantifier);
        }
        ControlFlow::Continue(())
    }
}

/// `operands` has the last one first, and is not empty.
fn tree(mut operands: Vec<SetExpr>, set_quantifier: SetQuantifier) -> SetExpr {
    if operands.len() == 1 {
        return operands.remove(0);
    }
    let left = Box::new(tree(operands.split_off(operands.len() / 2), set_quantifier));
    SetExpr::SetOperation {
        left,
        op: SetOperator::Union,
        set_quantifier,
        right: Box::new(tree(operands, set_quantifier)),
    }
}

//! Splits a condition of a join's filter into simpler ones, for each of which an index may exist.

use std::sync::Arc;

use datafusion::{
    common::ScalarValue,
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef,
        expressions::{BinaryExpr, CaseExpr, InListExpr, IsNullExpr, Literal, lit},
    },
};
use thalweg_plan::fallible::has_user_call;

/// Returns conditions of which one holds wherever `condition` does.
pub fn disjuncts(
    condition: &PhysicalExprRef,
    splits_not_equal: bool,
    reads_one_side: &dyn Fn(&PhysicalExprRef) -> bool,
) -> Vec<PhysicalExprRef> {
    if reads_one_side(condition) {
        return vec![Arc::clone(condition)];
    }
    let condition = without_truth_test(condition);
    // `ANY`, `ALL` and `NOT IN` with several columns ask whether a comparison is unknown.
    if let Some(nulls) = condition.downcast_ref::<IsNullExpr>().and_then(|test| null_operands(test.arg())) {
        return nulls;
    }
    if let Some(list) = condition.downcast_ref::<InListExpr>().filter(|list| !list.negated()) {
        return list.list().iter().map(|item| combine(list.expr(), Operator::Eq, item)).collect();
    }
    let split = binary(&condition).and_then(|(left, operator, right)| match operator {
        Operator::Or => {
            Some([left, right].map(|it| disjuncts(it, splits_not_equal, reads_one_side)).concat())
        }
        Operator::IsDistinctFrom if literal(right) == Some(&false.into()) => {
            Some([vec![Arc::clone(left)], null_operands(left)?].concat())
        }
        Operator::NotEq if splits_not_equal => {
            Some(vec![combine(left, Operator::Lt, right), combine(left, Operator::Gt, right)])
        }
        _ if !reads_one_side(right) => by_branch(left, operator, right),
        _ if !reads_one_side(left) => by_branch(right, operator.swap()?, left),
        _ => None,
    });
    split.unwrap_or_else(|| vec![condition])
}

/// Replaces `IS TRUE` or `IS FALSE` of a comparison with a comparison that is true for the same rows.
pub fn without_truth_test(condition: &PhysicalExprRef) -> PhysicalExprRef {
    let plain = binary(condition).and_then(|(tested, test, truth)| {
        let (left, operator, right) = comparison(tested)?;
        match (test, literal(truth)?) {
            (Operator::IsNotDistinctFrom, ScalarValue::Boolean(Some(true))) => Some(Arc::clone(tested)),
            (Operator::IsNotDistinctFrom, ScalarValue::Boolean(Some(false))) => {
                Some(combine(left, operator.negate()?, right))
            }
            _ => None,
        }
    });
    plain.unwrap_or_else(|| Arc::clone(condition))
}

/// Returns the parts of a binary expression.
pub fn binary(expression: &PhysicalExprRef) -> Option<(&PhysicalExprRef, Operator, &PhysicalExprRef)> {
    expression.downcast_ref::<BinaryExpr>().map(|binary| (binary.left(), *binary.op(), binary.right()))
}

/// Returns the value of a literal.
pub fn literal(expression: &PhysicalExprRef) -> Option<&ScalarValue> {
    expression.downcast_ref::<Literal>().map(Literal::value)
}

fn comparison(expression: &PhysicalExprRef) -> Option<(&PhysicalExprRef, Operator, &PhysicalExprRef)> {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    binary(expression).filter(|(_, operator, _)| matches!(operator, Eq | NotEq | Lt | LtEq | Gt | GtEq))
}

/// Returns the conditions under which a comparison is unknown.
fn null_operands(expression: &PhysicalExprRef) -> Option<Vec<PhysicalExprRef>> {
    let (left, _, right) = comparison(expression)?;
    Some([left, right].map(|value| Arc::new(IsNullExpr::new(Arc::clone(value))) as PhysicalExprRef).into())
}

/// Splits a comparison with a `CASE` of two branches, as in `a.ts <= COALESCE(b.valid_to, a.ts)`.
fn by_branch(
    value: &PhysicalExprRef,
    operator: Operator,
    case: &PhysicalExprRef,
) -> Option<Vec<PhysicalExprRef>> {
    // An index computes each branch for all rows.
    if has_user_call(case) {
        return None;
    }
    let case = case.downcast_ref::<CaseExpr>().filter(|case| case.expr().is_none())?;
    let [(when, then)] = case.when_then_expr() else { return None };
    let unless = combine(when, Operator::IsDistinctFrom, &lit(true));
    let branch = |(condition, result)| combine(condition, Operator::And, &combine(value, operator, result));
    Some([(when, then), (&unless, case.else_expr()?)].map(branch).into())
}

fn combine(left: &PhysicalExprRef, operator: Operator, right: &PhysicalExprRef) -> PhysicalExprRef {
    Arc::new(BinaryExpr::new(Arc::clone(left), operator, Arc::clone(right)))
}

//! Takes apart the `IN` lists that DataFusion gets wrong.
//!
//! It intersects or subtracts two lists over one value by comparing the items as expressions, which is only
//! right for literals other than NULL. If no item is left, it returns TRUE or FALSE even for a NULL value.
//!
//! It also takes an item for a constant if an empty batch gives it one value, as happens with `CASE`.

use datafusion::{
    common::{Result, tree_node::Transformed},
    logical_expr::{
        BinaryExpr, Expr, LogicalPlan, Operator, expr::InList, expr_rewriter::NamePreserver, lit,
    },
    optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule},
};

use crate::{
    functions::relational::opaque,
    tree::{LogicalTree as _, Tree as _},
};

/// Hides the second of two such lists, and turns the items that read columns into comparisons. Must run right
/// before `simplify_expressions`.
#[derive(Debug)]
pub struct SeparateInLists;

impl OptimizerRule for SeparateInLists {
    fn name(&self) -> &str {
        "separate_in_lists"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let names = NamePreserver::new(&plan);
        plan.rewrite_expressions(|expr| {
            if !expr.exists(|part| {
                Ok(merges_wrongly(part) || matches!(part, Expr::InList(test) if reads_columns(test)))
            })? {
                return Ok(Transformed::no(expr));
            }
            let name = names.save(&expr);
            Ok(expr.transform_up(|part| Ok(separate(part)))?.update_data(|expr| name.restore(expr)))
        })
    }
}

fn separate(expr: Expr) -> Transformed<Expr> {
    match (merges_wrongly(&expr), expr) {
        (true, Expr::BinaryExpr(both)) => {
            Transformed::yes(Expr::BinaryExpr(BinaryExpr { right: Box::new(opaque(*both.right)), ..both }))
        }
        (_, Expr::InList(test)) if reads_columns(&test) => Transformed::yes(as_comparisons(test)),
        (_, expr) => Transformed::no(expr),
    }
}

fn reads_columns(test: &InList) -> bool {
    test.list.iter().any(Expr::any_column_refs)
}

fn as_comparisons(InList { expr: value, list, negated }: InList) -> Expr {
    let (varying, constant): (Vec<Expr>, Vec<Expr>) = list.into_iter().partition(Expr::any_column_refs);
    let listed =
        if constant.is_empty() { lit(false) } else { Expr::in_list(*value.clone(), constant, false) };
    let found = varying.into_iter().map(|item| Expr::eq(*value.clone(), item)).fold(listed, Expr::or);
    if negated { !found } else { found }
}

fn merges_wrongly(expr: &Expr) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else { return false };
    // An equality only joins a list under `OR`, which is a union.
    let is_equality = |side: &Expr| matches!(side, Expr::BinaryExpr(test) if test.op == Operator::Eq);
    if !matches!(op, Operator::And | Operator::Or) || is_equality(left) || is_equality(right) || left == right
    {
        return false;
    }
    let Some((right, left)) = List::of(right).and_then(|right| Some((right, List::of(left)?))) else {
        return false;
    };
    let is_known = |item: &&Expr| item.as_literal().is_some_and(|value| !value.is_null());
    let is_exact = left.is_union_with(*op, &right) || left.items.iter().chain(&right.items).all(is_known);
    left.merge(*op, right).is_some_and(|merged| !is_exact || merged.items.is_empty())
}

/// An expression that is, or that DataFusion simplifies to, `value [NOT] IN (items)`.
struct List<'a> {
    value: &'a Expr,
    items: Vec<&'a Expr>,
    negated: bool,
}

impl<'a> List<'a> {
    fn of(expr: &'a Expr) -> Option<Self> {
        match expr {
            Expr::InList(test) => {
                Some(Self { value: &test.expr, items: test.list.iter().collect(), negated: test.negated })
            }
            Expr::Not(inner) => Self::of(inner).map(|list| Self { negated: !list.negated, ..list }),
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
                let (value, item) = if left.any_column_refs() { (left, right) } else { (right, left) };
                Some(Self { value, items: vec![item], negated: false })
            }
            Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
                Self::of(right)?.merge(*op, Self::of(left)?)
            }
            _ => None,
        }
    }

    fn is_union_with(&self, op: Operator, other: &Self) -> bool {
        self.negated == other.negated && self.negated == (op == Operator::And)
    }

    fn merge(mut self, op: Operator, mut other: Self) -> Option<Self> {
        if self.value != other.value {
            return None;
        }
        if self.is_union_with(op, &other) {
            self.items.append(&mut other.items);
            return Some(self);
        }
        let (mut kept, other) =
            if self.negated == (op == Operator::Or) { (self, other) } else { (other, self) };
        kept.items.retain(|item| other.items.contains(item) == (kept.negated == other.negated));
        Some(kept)
    }
}

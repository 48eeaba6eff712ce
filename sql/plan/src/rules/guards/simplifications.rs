//! Rewrites the expressions that DataFusion would simplify wrongly, into forms that it leaves alone.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        DFSchema, Result,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{
        Between, BinaryExpr, Case, Expr, ExprSchemable as _, LogicalPlan, Operator, Projection, binary_expr,
        expr_rewriter::NamePreserver, lit, utils::merge_schema,
    },
    optimizer::{OptimizerConfig, OptimizerRule},
};

use crate::{
    functions::relational::{between_once, coalesce_once, opaque},
    tree::{LogicalTree as _, Tree as _},
};

/// Must run before `simplify_expressions`.
#[derive(Debug)]
pub enum SoundSimplifications {
    /// Rewrites expressions whose simplified form has other values.
    Values,
    /// Rewrites expressions whose simplified form is wrong only for some rows. Streams skip this rule, because
    /// savepoints describe their state by the simplified form.
    Batch,
}

impl OptimizerRule for SoundSimplifications {
    fn name(&self) -> &str {
        match self {
            Self::Values => "sound_simplifications",
            Self::Batch => "sound_batch_simplifications",
        }
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let mut is_changed = false;
        plan.rewrite_plans_up(|node| {
            let node = self.rewrite_node(node)?;
            is_changed |= node.transformed;
            // A column may have become nullable.
            if is_changed { node.data.recompute_schema().map(Transformed::yes) } else { Ok(node) }
        })
    }
}

impl SoundSimplifications {
    fn rewrite_node(&self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let mut has_candidate = false;
        node.visit_expressions(|expr| {
            has_candidate |= expr.exists(|part| Ok(is_candidate(part)))?;
            Ok(TreeNodeRecursion::Continue)
        })?;
        if !has_candidate {
            return Ok(Transformed::no(node));
        }
        let (schema, names) = (merge_schema(&node.inputs()), NamePreserver::new(&node));
        node.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            let rewritten = expr.transform_up(|part| {
                Ok(match self {
                    Self::Values => keep_values(part, &schema),
                    Self::Batch => keep_branches_and_nulls(part, &schema),
                })
            })?;
            Ok(rewritten.update_data(|expr| name.restore(expr)))
        })
    }
}

fn is_candidate(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarSubquery(_))
        || matches!(expr, Expr::Case(_)) && expr.exists(may_fail).unwrap_or(true)
        || matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Operator::Modulo | Operator::BitwiseXor, .. }))
        || expr.is_volatile_node()
}

fn keep_values(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let is_decimal = |value: &Expr| value.get_type(schema).is_ok_and(|found| found.is_decimal());
    Transformed::yes(match expr {
        // `x % 1` would become 0.
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Modulo, right })
            if left.any_column_refs() && is_decimal(&left) && is_never_null(&left, schema) =>
        {
            binary_expr(opaque(*left), Operator::Modulo, *right)
        }
        // `x ^ x` would become 0, also for NULL.
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::BitwiseXor, right })
            if !matches!(&*left, Expr::ScalarFunction(call) if call.name() == "opaque")
                && !left.column_refs().is_disjoint(&right.column_refs()) =>
        {
            binary_expr(opaque(*left), Operator::BitwiseXor, *right)
        }
        // These two would evaluate a random value twice.
        Expr::Between(Between { expr: value, negated, low, high }) if value.is_volatile() => {
            let is_between = between_once(*value, *low, *high);
            if negated { !is_between } else { is_between }
        }
        Expr::ScalarFunction(call)
            if matches!(call.name(), "coalesce" | "ifnull")
                && call.args.iter().rev().skip(1).any(Expr::is_volatile) =>
        {
            coalesce_once(call.args)
        }
        other => return Transformed::no(other),
    })
}

fn keep_branches_and_nulls(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    match expr {
        // A `CASE` of booleans would become `AND` and `OR`, which evaluate each branch for all rows.
        Expr::Case(case) if case.expr.is_none() && has_fallible_boolean_branch(&case, schema) => {
            Transformed::yes(Expr::Case(Case { expr: Some(Box::new(lit(true))), ..case }))
        }
        // A subquery without a row is NULL, even if its column cannot be.
        Expr::ScalarSubquery(mut scalar)
            if scalar.outer_ref_columns.is_empty() && !scalar.subquery.schema().field(0).is_nullable() =>
        {
            let rows = Arc::clone(&scalar.subquery);
            let column = rows.schema().columns().swap_remove(0);
            let value = opaque(Expr::Column(column.clone())).alias_qualified(column.relation, column.name);
            let Ok(nullable) = Projection::try_new(vec![value], rows) else {
                return Transformed::no(Expr::ScalarSubquery(scalar));
            };
            scalar.subquery = Arc::new(LogicalPlan::Projection(nullable));
            Transformed::yes(Expr::ScalarSubquery(scalar))
        }
        other => Transformed::no(other),
    }
}

fn may_fail(part: &Expr) -> Result<bool> {
    Ok(matches!(
        part,
        Expr::ScalarFunction(_)
            | Expr::BinaryExpr(BinaryExpr { op: Operator::Divide | Operator::Modulo, .. })
    ))
}

fn has_fallible_boolean_branch(case: &Case, schema: &DFSchema) -> bool {
    let is_boolean =
        |(_, then): &(_, Box<Expr>)| then.get_type(schema).is_ok_and(|found| found == DataType::Boolean);
    // The first condition is evaluated for all rows in any case.
    let mut branches =
        case.when_then_expr.iter().flat_map(|(when, then)| [when, then]).skip(1).chain(&case.else_expr);
    case.when_then_expr.first().is_some_and(is_boolean)
        && branches.any(|branch| branch.exists(may_fail).unwrap_or(true))
}

fn is_never_null(value: &Expr, schema: &DFSchema) -> bool {
    value.nullable(schema).is_ok_and(|nullable| !nullable)
}

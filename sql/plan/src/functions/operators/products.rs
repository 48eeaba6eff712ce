//! Makes a decimal product NULL if it has more than 38 digits. DataFusion's operator fails only beyond 128
//! bits, and returns values that do not fit their type before that.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::{
    common::{
        DFSchema, Result,
        config::ConfigOptions,
        plan_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        BinaryExpr, Expr, LogicalPlan, Operator, expr_rewriter::NamePreserver, utils::merge_schema,
    },
    optimizer::AnalyzerRule,
};

use super::{decimal, floats::type_of};
use crate::{
    functions::{argument::Kind, builtin::Builtin},
    tree::{LogicalTree as _, Tree as _},
};

/// The name of the function that replaces the operator. Unlike `decimal_multiply`, it keeps all of the scale.
pub const CHECKED_MULTIPLY: &str = "checked_multiply";

pub(super) fn function() -> Builtin {
    Builtin::internal(CHECKED_MULTIPLY, decimal::multiply).takes(&[Kind::Any, Kind::Any]).returns_by(
        |types| match types {
            [DataType::Decimal128(_, left), DataType::Decimal128(_, right)] => {
                Ok(DataType::Decimal128(DECIMAL128_MAX_PRECISION, left + right))
            }
            _ => plan_err!("two decimals are needed"),
        },
    )
}

/// The analyzer rule that replaces the operator. It runs after type coercion, which settles the operands' types.
#[derive(Debug)]
pub struct CheckedProducts;

impl AnalyzerRule for CheckedProducts {
    fn name(&self) -> &str {
        "checked_products"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut is_changed = false;
        let checked = plan.rewrite_plans_up(|plan| {
            let (schema, names) = (merge_schema(&plan.inputs()), NamePreserver::new(&plan));
            let plan = plan.rewrite_expressions(|expr| {
                let name = names.save(&expr);
                Ok(expr.transform_up(|expr| Ok(check(expr, &schema)))?.update_data(|expr| name.restore(expr)))
            })?;
            // The product is nullable now, which changes the schemas from here up.
            is_changed |= plan.transformed;
            if is_changed { plan.data.recompute_schema().map(Transformed::yes) } else { Ok(plan) }
        });
        checked.data()
    }
}

fn check(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let precision = |operand: &Expr| match type_of(operand, schema) {
        DataType::Decimal128(precision, _) => precision,
        _ => 0,
    };
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Multiply, right })
            if precision(&left) + precision(&right) > DECIMAL128_MAX_PRECISION =>
        {
            Transformed::yes(function().into_udf().call(vec![*left, *right]))
        }
        other => Transformed::no(other),
    }
}

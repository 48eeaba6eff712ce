//! `AND`, `OR` and `COALESCE` that evaluate their right operand only for the rows that the left leaves undecided.
//! DataFusion does so only for some batches. Plans keep its operators, which are replaced just before they run.

use std::{fmt, sync::Arc};

use arrow::{
    array::{Array as _, BooleanArray, RecordBatch},
    compute::{and_kleene, is_null, kernels::zip::zip, or_kleene},
    datatypes::{DataType, Schema},
};
use datafusion::{
    common::{
        Result, ScalarValue,
        cast::as_boolean_array,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{ColumnarValue, Operator},
    physical_expr::{
        PhysicalExpr, PhysicalExprRef, ScalarFunctionExpr,
        expressions::{BinaryExpr, CaseExpr, Literal},
    },
};

use crate::{fallible::may_fail, tree::Tree as _};

/// Replaces each `AND`, `OR` and `coalesce_once` whose right operand may fail. The result cannot be encoded.
pub fn short_circuit(expr: PhysicalExprRef, input: &Schema) -> Result<PhysicalExprRef> {
    expr.transform_up(|node| {
        if let Some(binary) = node.downcast_ref::<BinaryExpr>()
            && binary.op().is_logic_operator()
            && (binary.left().is::<ShortCircuit>() || may_fail(binary.right(), input))
        {
            let operands = vec![Arc::clone(binary.left()), Arc::clone(binary.right())];
            let replacement = ShortCircuit { operands, operator: *binary.op(), is_condition: false };
            return Ok(Transformed::yes(Arc::new(replacement) as PhysicalExprRef));
        }
        if let Some(case) = node.downcast_ref::<CaseExpr>()
            && case.expr().is_none_or(is_true)
            && case.when_then_expr().iter().any(|(when, _)| when.is::<ShortCircuit>())
        {
            let branches =
                case.when_then_expr().iter().map(|(when, then)| (as_condition(when), Arc::clone(then)));
            let replacement =
                CaseExpr::try_new(case.expr().cloned(), branches.collect(), case.else_expr().cloned())?;
            return Ok(Transformed::yes(Arc::new(replacement) as PhysicalExprRef));
        }
        if let Some(call) = node.downcast_ref::<ScalarFunctionExpr>()
            && let ("coalesce_once", [_, replacement]) = (call.name(), call.args())
            && may_fail(replacement, input)
        {
            return Ok(Transformed::yes(Arc::new(Coalesce(call.args().to_vec())) as PhysicalExprRef));
        }
        Ok(Transformed::no(node))
    })
    .data()
}

fn is_true(expr: &PhysicalExprRef) -> bool {
    expr.downcast_ref::<Literal>().is_some_and(|literal| *literal.value() == ScalarValue::Boolean(Some(true)))
}

/// Makes a result of [`short_circuit`] also stop at `NULL AND ...`, for a caller that treats NULL as FALSE.
pub fn as_condition(expr: &PhysicalExprRef) -> PhysicalExprRef {
    let Some(ShortCircuit { operands, operator, is_condition: false }) = expr.downcast_ref::<ShortCircuit>()
    else {
        return Arc::clone(expr);
    };
    let operands = operands.iter().map(as_condition).collect();
    Arc::new(ShortCircuit { operands, operator: *operator, is_condition: true })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ShortCircuit {
    /// The left and the right one.
    operands: Vec<PhysicalExprRef>,
    operator: Operator,
    is_condition: bool,
}

impl PhysicalExpr for ShortCircuit {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, input: &Schema) -> Result<bool> {
        Ok(self.operands[0].nullable(input)? || self.operands[1].nullable(input)?)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let is_and = self.operator == Operator::And;
        let left = self.operands[0].evaluate(batch)?.into_array(batch.num_rows())?;
        let left = as_boolean_array(&left)?;
        let undecided = if is_and { left.values().clone() } else { !left.values() };
        let undecided = match left.nulls() {
            None => undecided,
            Some(valid) if is_and && self.is_condition => &undecided & valid.inner(),
            Some(valid) => &undecided | &!valid.inner(),
        };
        let right = self.operands[1].evaluate_selection(batch, &BooleanArray::new(undecided, None))?;
        let right = right.into_array(batch.num_rows())?;
        let combine = if is_and { and_kleene } else { or_kleene };
        Ok(ColumnarValue::Array(Arc::new(combine(left, as_boolean_array(&right)?)?)))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.operands.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, operands: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { operands, operator: self.operator, is_condition: self.is_condition }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for ShortCircuit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({} {} {})", self.operands[0], self.operator, self.operands[1])
    }
}

/// Has a volatile value, which a `CASE` would evaluate twice, and its replacement.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Coalesce(Vec<PhysicalExprRef>);

impl PhysicalExpr for Coalesce {
    fn data_type(&self, input: &Schema) -> Result<DataType> {
        self.0[0].data_type(input)
    }

    fn nullable(&self, _: &Schema) -> Result<bool> {
        Ok(true)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let value = self.0[0].evaluate(batch)?.into_array(batch.num_rows())?;
        let missing = is_null(&value)?;
        if missing.true_count() == 0 {
            return Ok(ColumnarValue::Array(value));
        }
        let replacement = self.0[1].evaluate_selection(batch, &missing)?.into_array(batch.num_rows())?;
        Ok(ColumnarValue::Array(zip(&missing, &replacement, &value)?))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.0.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, operands: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self(operands)))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Coalesce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "coalesce_once({}, {})", self.0[0], self.0[1])
    }
}

//! The calls of an aggregate, and whether they may be computed before a join.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{DataType, Schema},
    common::{Result, ScalarValue, internal_datafusion_err},
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr,
        aggregate::AggregateFunctionExpr,
        expressions::{
            BinaryExpr, CaseExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, Literal, NotExpr,
        },
        utils::collect_columns,
    },
    physical_plan::aggregates::AggregateExec,
};

use crate::{
    functions::{operators::CHECKED_MULTIPLY, user::ExternalFunction},
    tree::Tree as _,
};

/// Their states are small, cannot fail, and may be merged in any order and any number of times.
const FUNCTIONS: [&str; 4] = ["count", "sum", "min", "max"];

/// The functions of an aggregate, each with its `FILTER`.
#[derive(Clone)]
pub struct Calls {
    pub functions: Vec<Arc<AggregateFunctionExpr>>,
    pub filters: Vec<Option<PhysicalExprRef>>,
}

impl Calls {
    /// Returns `None` if a function must see the joined rows.
    pub fn of(aggregate: &AggregateExec) -> Option<Self> {
        let can_move = |function: &Arc<AggregateFunctionExpr>| {
            FUNCTIONS.contains(&function.fun().name())
                && ExternalFunction::of_aggregate(function.fun()).is_none()
                && !function.is_distinct()
                && function.order_bys().is_empty()
        };
        let (functions, filters) = (aggregate.aggr_expr().to_vec(), aggregate.filter_expr().to_vec());
        functions.iter().all(can_move).then_some(Self { functions, filters })
    }

    /// Returns the columns that the calls read, in ascending order.
    pub fn columns(&self) -> Vec<usize> {
        columns_of(self.expressions())
    }

    /// Rewrites each argument and filter.
    pub fn map(&self, rewrite: impl Fn(PhysicalExprRef) -> Result<PhysicalExprRef>) -> Result<Self> {
        let functions = self.functions.iter().map(|function| {
            let arguments = function.expressions().into_iter().map(&rewrite).collect::<Result<_>>()?;
            let function = function.with_new_expressions(arguments, Vec::new());
            function
                .map(Arc::new)
                .ok_or_else(|| internal_datafusion_err!("an aggregate refused its own arguments"))
        });
        let filters = self.filters.iter().map(|filter| filter.clone().map(&rewrite).transpose());
        Ok(Self { functions: functions.collect::<Result<_>>()?, filters: filters.collect::<Result<_>>()? })
    }

    /// Returns whether no row can make an argument fail. Below a join, they also get the rows that it drops.
    pub fn cannot_fail(&self, input: &Schema) -> bool {
        self.expressions()
            .all(|whole| whole.exists(|part| Ok(!is_safe(part, input))).is_ok_and(|may_fail| !may_fail))
    }

    fn expressions(&self) -> impl Iterator<Item = PhysicalExprRef> {
        let arguments = self.functions.iter().flat_map(|function| function.expressions());
        arguments.chain(self.filters.iter().flatten().cloned())
    }
}

/// Returns the columns that the expressions read, in ascending order.
pub fn columns_of(expressions: impl IntoIterator<Item = PhysicalExprRef>) -> Vec<usize> {
    let columns = expressions.into_iter().flat_map(|expression| collect_columns(&expression));
    let mut columns: Vec<_> = columns.map(|column| column.index()).collect();
    columns.sort_unstable();
    columns.dedup();
    columns
}

/// Judges one node of an expression. Integers wrap around, and decimals that may overflow become NULL.
fn is_safe(node: &PhysicalExprRef, input: &Schema) -> bool {
    use Operator::*;
    if let Some(binary) = node.downcast_ref::<BinaryExpr>() {
        return match binary.op() {
            Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom | And | Or => true,
            Plus | Minus | Multiply => {
                binary.left().data_type(input).is_ok_and(|operand| operand.is_numeric())
                    && node.data_type(input).is_ok_and(|result| result.is_numeric())
            }
            _ => false,
        };
    }
    if let Some(cast) = node.downcast_ref::<CastExpr>() {
        return cast.expr().data_type(input).is_ok_and(|from| widens(&from, cast.cast_type()));
    }
    if let Some(call) = node.downcast_ref::<ScalarFunctionExpr>() {
        return match (call.name(), call.args()) {
            ("decimal_divide", [_, divisor]) => divisor.downcast_ref::<Literal>().is_some_and(|divisor| {
                ScalarValue::new_zero(&divisor.value().data_type()).is_ok_and(|zero| zero != *divisor.value())
            }),
            (name, _) => {
                ["decimal_plus", "decimal_minus", "decimal_multiply", CHECKED_MULTIPLY].contains(&name)
            }
        };
    }
    node.is::<Column>()
        || node.is::<Literal>()
        || node.is::<CaseExpr>()
        || node.is::<InListExpr>()
        || node.is::<NotExpr>()
        || node.is::<IsNullExpr>()
        || node.is::<IsNotNullExpr>()
}

fn widens(from: &DataType, to: &DataType) -> bool {
    // The digits before and after the point.
    let digits = |data_type: &DataType| match *data_type {
        DataType::Int8 => Some((3, 0)),
        DataType::Int16 => Some((5, 0)),
        DataType::Int32 => Some((10, 0)),
        DataType::Int64 => Some((19, 0)),
        DataType::Decimal128(precision, scale) => Some((i16::from(precision) - i16::from(scale), scale)),
        _ => None,
    };
    let fits = digits(from).zip(digits(to)).is_some_and(|(from, to)| from.0 <= to.0 && from.1 <= to.1);
    (fits && (to.is_decimal() || from.is_integer())) || (from.is_numeric() && *to == DataType::Float64)
}

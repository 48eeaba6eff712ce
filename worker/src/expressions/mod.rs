//! Faster kernels for some of DataFusion's expressions, with the same results. Batch plans and the calcs of
//! streams both use them.

mod decimal;
mod integer_to_decimal;
mod like;
mod like_by_row;
mod short_ascii;
mod time;
mod path;
mod pick;

use arrow::datatypes::Schema;
use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    error::Result,
    physical_expr::PhysicalExprRef,
};
use thalweg_plan::{short_circuit::short_circuit, tree::Tree as _};

pub use self::path::{evaluate_to_array, is_path};
use self::{
    decimal::DecimalArithmetic, integer_to_decimal::IntegerToDecimal, like::PiecesInOrder,
    like_by_row::LikeByRow, pick::Pick, short_ascii::ShortAscii, time::TimeArithmetic,
};

/// Returns an expression with the same value for rows of `input`.
pub fn lower(expression: PhysicalExprRef, input: &Schema) -> Result<PhysicalExprRef> {
    let kernels = [
        DecimalArithmetic::of,
        IntegerToDecimal::of,
        PiecesInOrder::of,
        LikeByRow::of,
        ShortAscii::of,
        TimeArithmetic::of,
        Pick::of,
    ];
    short_circuit(expression, input)?
        .transform_up(|node| {
            let faster = kernels.iter().find_map(|of| of(&node, input));
            Ok(faster.map_or(Transformed::no(node), Transformed::yes))
        })
        .data()
}

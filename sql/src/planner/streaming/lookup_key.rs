//! Traces an expression in a lookup join's condition back to a column of the table.

use datafusion::{
    arrow::datatypes::{DataType, TimeUnit},
    logical_expr::{Cast, Expr, ExprSchemable as _, LogicalPlan},
};
use thalweg_plan::bare_expr::unaliased;

/// Returns the name of the table column that `expr` refers to. Lossless casts are allowed, because a lookup
/// by the column still finds every matching row.
pub(super) fn column_of(expr: &Expr, plan: &LogicalPlan) -> Option<String> {
    match unaliased(expr) {
        Expr::Column(column) => trace_column(plan, plan.schema().maybe_index_of_column(column)?),
        Expr::Cast(Cast { expr, field }) => {
            let source = expr.get_type(plan.schema()).ok()?;
            if is_lossless_cast(&source, field.data_type()) { column_of(expr, plan) } else { None }
        }
        _ => None,
    }
}

fn trace_column(plan: &LogicalPlan, position: usize) -> Option<String> {
    match plan {
        LogicalPlan::TableScan(scan) => Some(scan.projected_schema.field(position).name().clone()),
        LogicalPlan::Projection(projection) => column_of(projection.expr.get(position)?, &projection.input),
        // Filters, aliases and similar nodes keep their input's columns.
        other => match &other.inputs()[..] {
            [input] if input.schema().fields().len() == other.schema().fields().len() => {
                trace_column(input, position)
            }
            _ => None,
        },
    }
}

/// Returns whether the cast keeps distinct values distinct and can be reversed.
fn is_lossless_cast(source: &DataType, wide: &DataType) -> bool {
    let digits = |data_type: &DataType| match data_type {
        DataType::Int8 => Some(3),
        DataType::Int16 => Some(5),
        DataType::Int32 => Some(10),
        DataType::Int64 => Some(19),
        _ => None,
    };
    match (source, wide) {
        _ if source == wide => true,
        (DataType::Float32, DataType::Float64) => true,
        (DataType::Int8 | DataType::Int16 | DataType::Int32, DataType::Float64) => true,
        (_, DataType::Utf8 | DataType::Utf8View) => digits(source).is_some() || is_string(source),
        (DataType::Date32, DataType::Timestamp(..)) => true,
        (DataType::Timestamp(unit, zone), DataType::Timestamp(wide, wide_zone)) => {
            zone == wide_zone && precision_rank(*unit) <= precision_rank(*wide)
        }
        (DataType::Decimal128(precision, scale), DataType::Decimal128(wide, wide_scale)) => {
            scale <= wide_scale
                && i16::from(*precision) - i16::from(*scale) <= i16::from(*wide) - i16::from(*wide_scale)
        }
        (_, DataType::Decimal128(precision, scale)) => {
            digits(source).is_some_and(|digits| digits <= i16::from(*precision) - i16::from(*scale))
        }
        _ => digits(source).zip(digits(wide)).is_some_and(|(source, wide)| source <= wide),
    }
}

fn is_string(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Utf8 | DataType::Utf8View | DataType::LargeUtf8)
}

fn precision_rank(unit: TimeUnit) -> u8 {
    match unit {
        TimeUnit::Second => 0,
        TimeUnit::Millisecond => 1,
        TimeUnit::Microsecond => 2,
        TimeUnit::Nanosecond => 3,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_may_be_compared_as_a_wider_type() {
        assert!(
            is_lossless_cast(&DataType::Int32, &DataType::Int64)
                && !is_lossless_cast(&DataType::Int64, &DataType::Int32)
        );
        assert!(
            is_lossless_cast(&DataType::Int32, &DataType::Float64)
                && !is_lossless_cast(&DataType::Int64, &DataType::Float64)
        );
        assert!(is_lossless_cast(&DataType::Int64, &DataType::Decimal128(20, 0)));
        assert!(!is_lossless_cast(&DataType::Decimal128(10, 2), &DataType::Decimal128(10, 4)));
        assert!(
            is_lossless_cast(&DataType::Int32, &DataType::Utf8View)
                && !is_lossless_cast(&DataType::Float64, &DataType::Utf8)
        );
    }
}

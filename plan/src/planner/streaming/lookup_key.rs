//! Traces an expression in a lookup join's condition back to a column of the table.

use datafusion::{
    arrow::datatypes::{DataType, TimeUnit},
    logical_expr::{Cast, Expr, ExprSchemable as _, LogicalPlan},
};

use crate::bare_expr::unaliased;

/// Returns the name of the table column that `expr` refers to. Lossless casts are allowed, because a lookup
/// by the column still finds every matching row.
pub(super) fn column_of(expr: &Expr, plan: &LogicalPlan) -> Option<String> {
    match unaliased(expr) {
        Expr::Column(column) => below(plan, plan.schema().maybe_index_of_column(column)?),
        Expr::Cast(Cast { expr, field }) => {
            let own = expr.get_type(plan.schema()).ok()?;
            if keeps_apart(&own, field.data_type()) { column_of(expr, plan) } else { None }
        }
        _ => None,
    }
}

fn below(plan: &LogicalPlan, position: usize) -> Option<String> {
    match plan {
        LogicalPlan::TableScan(scan) => Some(scan.projected_schema.field(position).name().clone()),
        LogicalPlan::Projection(projection) => column_of(projection.expr.get(position)?, &projection.input),
        // Filters, aliases and similar nodes keep their input's columns.
        other => match &other.inputs()[..] {
            [input] if input.schema().fields().len() == other.schema().fields().len() => {
                below(input, position)
            }
            _ => None,
        },
    }
}

/// Returns whether the cast keeps distinct values distinct and can be reversed.
fn keeps_apart(own: &DataType, wide: &DataType) -> bool {
    let digits = |data_type: &DataType| match data_type {
        DataType::Int8 => Some(3),
        DataType::Int16 => Some(5),
        DataType::Int32 => Some(10),
        DataType::Int64 => Some(19),
        _ => None,
    };
    match (own, wide) {
        _ if own == wide => true,
        (DataType::Float32, DataType::Float64) => true,
        (DataType::Int8 | DataType::Int16 | DataType::Int32, DataType::Float64) => true,
        (_, DataType::Utf8 | DataType::Utf8View) => digits(own).is_some() || is_text(own),
        (DataType::Date32, DataType::Timestamp(..)) => true,
        (DataType::Timestamp(unit, zone), DataType::Timestamp(wide, wide_zone)) => {
            zone == wide_zone && fineness(*unit) <= fineness(*wide)
        }
        (DataType::Decimal128(precision, scale), DataType::Decimal128(wide, wide_scale)) => {
            scale <= wide_scale
                && i16::from(*precision) - i16::from(*scale) <= i16::from(*wide) - i16::from(*wide_scale)
        }
        (_, DataType::Decimal128(precision, scale)) => {
            digits(own).is_some_and(|digits| digits <= i16::from(*precision) - i16::from(*scale))
        }
        _ => digits(own).zip(digits(wide)).is_some_and(|(own, wide)| own <= wide),
    }
}

fn is_text(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Utf8 | DataType::Utf8View | DataType::LargeUtf8)
}

fn fineness(unit: TimeUnit) -> u8 {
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
            keeps_apart(&DataType::Int32, &DataType::Int64)
                && !keeps_apart(&DataType::Int64, &DataType::Int32)
        );
        assert!(
            keeps_apart(&DataType::Int32, &DataType::Float64)
                && !keeps_apart(&DataType::Int64, &DataType::Float64)
        );
        assert!(keeps_apart(&DataType::Int64, &DataType::Decimal128(20, 0)));
        assert!(!keeps_apart(&DataType::Decimal128(10, 2), &DataType::Decimal128(10, 4)));
        assert!(
            keeps_apart(&DataType::Int32, &DataType::Utf8View)
                && !keeps_apart(&DataType::Float64, &DataType::Utf8)
        );
    }
}

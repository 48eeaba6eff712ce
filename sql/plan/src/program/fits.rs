//! The rule by which a program's row types read SQL's values.

use arrow::datatypes::DataType;

use crate::sql_type::SqlType;

/// Returns whether every value of the type `from` has the same meaning in the type `to`.
pub fn fits(from: &DataType, to: &DataType) -> bool {
    use DataType::{Decimal128, Float32, Float64, List, Map, Null, Struct, Timestamp};
    match (from, to) {
        (Null, _) | (Float32, Float64) => true,
        _ if from.is_signed_integer() && to.is_signed_integer() => {
            from.primitive_width() <= to.primitive_width()
        }
        (Decimal128(digits, scale), Decimal128(to_digits, to_scale)) => {
            scale <= to_scale && *digits as i8 - scale <= *to_digits as i8 - to_scale
        }
        (Timestamp(unit, zone), Timestamp(to_unit, to_zone)) => {
            unit <= to_unit && zone.is_some() == to_zone.is_some()
        }
        (List(from), List(to)) => fits(from.data_type(), to.data_type()),
        (Map(from, _), Map(to, _)) => match (from.data_type(), to.data_type()) {
            (Struct(from), Struct(to)) => {
                from.iter().zip(to).all(|(from, to)| fits(from.data_type(), to.data_type()))
            }
            _ => false,
        },
        (Struct(from), Struct(to)) => to.iter().enumerate().all(|(position, to)| {
            // The fields of a tuple go by position.
            let by_position = from.get(position).filter(|_| *to.name() == format!("f{position}"));
            let from = by_position.or(from.find(to.name()).map(|(_, field)| field));
            from.is_some_and(|from| fits(from.data_type(), to.data_type()))
        }),
        _ => SqlType::from_arrow(from) == SqlType::from_arrow(to),
    }
}

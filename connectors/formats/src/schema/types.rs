//! Decides which file types can be read as which table types.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, Schema};

use super::names::{has_unmatched, match_fields};

/// Returns whether the type `file` can be read as `table`. Numbers may widen but never narrow, and a date
/// may become a `TIMESTAMP`. Strings, times and lists may change their representation or unit. Rows may gain
/// and lose fields, but must keep one unless their fields were matched by id.
pub fn can_read(file: &DataType, table: &DataType) -> bool {
    use DataType::*;
    if file == table {
        return true;
    }
    match (file, table) {
        (Dictionary(_, value), table) => can_read(value, table),
        (Null, _) => true,
        (file, table) if is_text(file) && is_text(table) => true,
        // Arrow has no such cast.
        (FixedSizeBinary(_), table) if is_text(table) => false,
        (file, table) if is_binary(file) && (is_binary(table) || is_text(table)) => true,
        (Date32 | Date64, Date32 | Date64) => true,
        (Time32(_) | Time64(_), Time32(_) | Time64(_)) => true,
        (Timestamp(..), Timestamp(..)) | (Date32, Timestamp(_, None)) => true,
        (Duration(_), Duration(_) | Interval(IntervalUnit::MonthDayNano)) => true,
        (Float16 | Float32, Float32 | Float64) => true,
        (file, Float64) => integer_digits(file).is_some_and(|(digits, _)| digits <= 10),
        (file, Float32) => integer_digits(file).is_some_and(|(digits, _)| digits <= 5),
        (Decimal32(p1, s1) | Decimal64(p1, s1) | Decimal128(p1, s1) | Decimal256(p1, s1), table) => {
            decimal(table)
                .is_some_and(|(p2, s2)| s2 >= *s1 && p2 as i16 - s2 as i16 >= *p1 as i16 - *s1 as i16)
        }
        (file, Decimal128(p, s) | Decimal256(p, s)) => {
            integer_digits(file).is_some_and(|(digits, _)| i16::from(*p) - i16::from(*s) >= i16::from(digits))
        }
        (List(file) | LargeList(file) | FixedSizeList(file, _), List(table) | LargeList(table)) => {
            can_read(file.data_type(), table.data_type())
        }
        (Map(..), Map(..)) => children(file)
            .iter()
            .zip(children(table))
            .all(|(file, table)| can_read(file.data_type(), table.data_type())),
        (Struct(file), Struct(table)) => {
            let positions = match_fields(file, table);
            let is_mapped = has_unmatched(file) || has_unmatched(table);
            (is_mapped || positions.iter().any(Option::is_some))
                && table.iter().zip(positions).all(|(field, found)| match found {
                    Some(position) => can_read(file[position].data_type(), field.data_type()),
                    None => field.is_nullable(),
                })
        }
        (file, table) => match (integer_digits(file), integer_digits(table)) {
            (Some((_, from)), Some((_, to))) => from.fits(to),
            _ => false,
        },
    }
}

fn is_text(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
}

fn is_binary(data_type: &DataType) -> bool {
    matches!(
        data_type,
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_)
    )
}

fn decimal(data_type: &DataType) -> Option<(u8, i8)> {
    match data_type {
        DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
            Some((*precision, *scale))
        }
        _ => None,
    }
}

#[derive(Clone, Copy)]
struct Bits {
    bits: u8,
    signed: bool,
}

impl Bits {
    fn fits(self, other: Bits) -> bool {
        match (self.signed, other.signed) {
            (false, true) => self.bits < other.bits,
            (true, false) => false,
            _ => self.bits <= other.bits,
        }
    }
}

/// Returns the maximum number of decimal digits of an integer type, and its width and signedness.
fn integer_digits(data_type: &DataType) -> Option<(u8, Bits)> {
    let (digits, bits, signed) = match data_type {
        DataType::Int8 => (3, 8, true),
        DataType::Int16 => (5, 16, true),
        DataType::Int32 => (10, 32, true),
        DataType::Int64 => (19, 64, true),
        DataType::UInt8 => (3, 8, false),
        DataType::UInt16 => (5, 16, false),
        DataType::UInt32 => (10, 32, false),
        DataType::UInt64 => (20, 64, false),
        _ => return None,
    };
    Some((digits, Bits { bits, signed }))
}

/// Returns a type's SQL name, or its Arrow name if SQL has no such type.
pub fn type_text(data_type: &DataType) -> String {
    let schema = Schema::new(vec![Field::new("c", data_type.clone(), true)]);
    match thalweg_plan::sql_type::columns(&schema) {
        Ok(columns) => columns.into_iter().map(|column| column.data_type).collect(),
        Err(_) => data_type.to_string(),
    }
}

/// Returns the fields of a row, the element of a list, or the key and value of a map.
pub fn children(data_type: &DataType) -> &[FieldRef] {
    use DataType::*;
    match data_type {
        Struct(fields) => fields,
        List(item) | LargeList(item) | FixedSizeList(item, _) => std::slice::from_ref(item),
        Map(entries, _) => children(entries.data_type()),
        _ => &[],
    }
}

/// Replaces what [`children`] returns.
pub fn with_children(data_type: &DataType, mut children: Vec<FieldRef>) -> DataType {
    use DataType::*;
    match data_type {
        Struct(_) => Struct(children.into()),
        List(_) | LargeList(_) | FixedSizeList(..) => List(children.swap_remove(0)),
        Map(entries, sorted) => Map(Arc::new(Field::new_struct(entries.name(), children, false)), *sorted),
        other => other.clone(),
    }
}

/// Replaces the types within a field that are not nested.
pub fn map_leaves(field: &Field, leaf: &dyn Fn(&DataType) -> DataType) -> FieldRef {
    let data_type = match children(field.data_type()) {
        [] => leaf(field.data_type()),
        children => {
            with_children(field.data_type(), children.iter().map(|child| map_leaves(child, leaf)).collect())
        }
    };
    Arc::new(field.clone().with_data_type(data_type))
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::TimeUnit;

    use super::*;

    #[test]
    fn types_widen_and_never_narrow() {
        use DataType::*;
        for (file, table) in [
            (Int32, Int64),
            (UInt32, Int64),
            (Int32, Float64),
            (Float32, Float64),
            (Decimal128(10, 2), Decimal128(12, 2)),
            (Int32, Decimal128(10, 0)),
            (Utf8, Utf8View),
            (Date32, Timestamp(TimeUnit::Microsecond, None)),
            (Timestamp(TimeUnit::Nanosecond, Some("UTC".into())), Timestamp(TimeUnit::Millisecond, None)),
        ] {
            assert!(can_read(&file, &table), "{file} as {table}");
        }
        for (file, table) in [
            (Int64, Int32),
            (UInt64, Int64),
            (Int64, Float64),
            (Float64, Float32),
            (Decimal128(12, 2), Decimal128(10, 2)),
            (Decimal128(10, 4), Decimal128(20, 2)),
            (Date32, Timestamp(TimeUnit::Microsecond, Some("UTC".into()))),
            (Utf8, Int32),
            (Int32, Utf8),
            (FixedSizeBinary(2), Utf8View),
        ] {
            assert!(!can_read(&file, &table), "{file} as {table}");
        }
    }
}

//! Finds the values that an implicit cast would lose: a number that becomes NULL, and a string that is cut.
//!
//! The check wraps the cast's operand and returns it unchanged, so stored state keeps its meaning.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef},
    compute::{filter, is_not_null},
    datatypes::DataType,
    util::display::array_value_to_string,
};
use datafusion::common::{Result, ScalarValue, exec_err};

use crate::{
    functions::{
        argument::{Bytes, Text},
        characters::split_after,
        conversion::{Session, cast, map_children, needs_own},
        zone::Zone,
    },
    guarantees::{ON_DATA_LOSS, warn},
    sql_type::SqlType,
};

/// Returns whether a cast from `source` to `target` needs the check.
pub(super) fn may_lose(source: &SqlType, target: &SqlType) -> bool {
    use SqlType::{Binary, Char, Decimal, Varbinary, Varchar};
    match (source, target) {
        // Rounding adds at most one digit before the point.
        (Decimal(digits, scale), Decimal(limit, kept))
            if i64::from(*digits) - i64::from(*scale) < i64::from(*limit) - i64::from(*kept) =>
        {
            false
        }
        (_, Decimal(..)) => needs_own(&source.to_arrow(), &target.to_arrow()),
        (_, Char(_) | Varchar(_) | Binary(_) | Varbinary(_)) => {
            source.without_lengths() == target.without_lengths() && !target.admits(source)
        }
        _ => {
            let mut children = source.children().into_iter().zip(target.children());
            children.any(|(from, to)| may_lose(&from.sql_type, &to.sql_type))
        }
    }
}

/// Reports the values of `column` that `target` cannot hold. A warning has no value in it, so that the log can
/// leave out its repeats.
pub(super) fn check(column: &ArrayRef, target: &SqlType, place: &ScalarValue, refuses: bool) -> Result<()> {
    let mut rows = 0..column.len();
    let is_cut = match (target, column.data_type()) {
        (SqlType::Decimal(..), stored) if stored.is_numeric() => {
            return check_numbers(column, target, place, refuses);
        }
        (SqlType::Char(length) | SqlType::Varchar(length), stored) if stored.is_string() => {
            let texts = Text::of(column)?;
            let length = *length as usize;
            let mut long = rows.filter_map(|row| texts.get(row)).filter(|text| text.len() > length);
            long.any(|text| split_after(text, length).1.bytes().any(|byte| byte != b' '))
        }
        (SqlType::Binary(length) | SqlType::Varbinary(length), DataType::Binary | DataType::BinaryView) => {
            let values = Bytes::of(column)?;
            rows.any(|row| values.get(row).is_some_and(|bytes| bytes.len() > *length as usize))
        }
        (_, stored @ (DataType::List(_) | DataType::Map(..) | DataType::Struct(_))) => {
            // The children of a NULL may hold anything.
            let present = filter(column, &is_not_null(column)?)?;
            map_children(&present, stored, &|position, child, _| {
                check(child, target.child(position).unwrap_or(&SqlType::Null), place, refuses)?;
                Ok(Arc::clone(child))
            })?;
            false
        }
        _ => false,
    };
    if is_cut {
        warn(&format!("{place} has {target}, so longer values are cut; widen it, or cut them with CAST"));
    }
    Ok(())
}

fn check_numbers(column: &ArrayRef, target: &SqlType, place: &ScalarValue, refuses: bool) -> Result<()> {
    let converted = cast(column, &target.to_arrow(), &Session { zone: Zone::UTC, lenient: true })?;
    if converted.null_count() == column.null_count() {
        return Ok(());
    }
    if refuses
        && let Some(row) = (0..column.len()).find(|row| converted.is_null(*row) && column.is_valid(*row))
    {
        let value = array_value_to_string(column, row)?;
        return exec_err!(
            "{place} has {target}, which cannot hold {value}; widen it, or use CAST to get NULL; a column also \
             takes NULL if its table's option `{ON_DATA_LOSS}` is `warn`"
        );
    }
    warn(&format!("{place} has {target}, so larger numbers become NULL; widen it, or use CAST"));
    Ok(())
}

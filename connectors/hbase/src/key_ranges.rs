//! Translates the filters on the row key into ranges of its bytes.
//!
//! Text and bytes sort as HBase sorts them. A signed number does not: negative numbers have their highest bit
//! set, so HBase puts them after all others.

use arrow::{
    compute::cast,
    datatypes::{DataType, Field},
};
use datafusion::common::ScalarValue;
use thalweg_database::predicate::{Comparison, Predicate};
use thalweg_hbase_client::{KeyRange, cell::ROW_BYTES_MAX};

use crate::encoder::{Encoder, fixed_width};

/// Sorted and disjoint.
type Ranges = Vec<KeyRange>;

const FIRST_NEGATIVE: &[u8] = &[0x80];

/// Returns ranges that have at least the rows that match.
pub fn of(filter: &Predicate, key: &Field) -> Ranges {
    let all = |parts: Vec<Ranges>| parts.into_iter().reduce(|a, b| intersection(&a, &b)).unwrap_or_default();
    let any = |parts: Vec<Ranges>| union(parts.concat());
    filter.translate(&|leaf| of_leaf(leaf, key), &all, &any).unwrap_or_else(|| vec![KeyRange::default()])
}

fn of_leaf(leaf: &Predicate, key: &Field) -> Option<Ranges> {
    match leaf {
        Predicate::Compare { column, comparison, value } if column == key.name() => {
            compared(*comparison, &encoded(value, key)?, fixed_width(key.data_type()).is_some())
        }
        Predicate::In { column, values, negated: false } if column == key.name() => {
            let point = |value| encoded(value, key).map(|bytes| KeyRange::new(&bytes, &after(&bytes)));
            values.iter().map(point).collect::<Option<_>>().map(union)
        }
        Predicate::StartsWith { column, prefix }
            if column == key.name() && *key.data_type() == DataType::Utf8View =>
        {
            // No byte of UTF-8 is 0xFF.
            let end = [prefix.as_bytes(), &[0xFF]].concat();
            (end.len() <= ROW_BYTES_MAX).then(|| vec![KeyRange::new(prefix.as_bytes(), &end)])
        }
        _ => None,
    }
}

fn compared(comparison: Comparison, value: &[u8], is_signed: bool) -> Option<Ranges> {
    let next = after(value);
    let (range, is_upper_bound) = match comparison {
        Comparison::NotEq => return None,
        Comparison::Eq => return Some(vec![KeyRange::new(value, &next)]),
        Comparison::Lt => (KeyRange::new(&[], value), true),
        Comparison::LtEq => (KeyRange::new(&[], &next), true),
        Comparison::Gt => (KeyRange::new(&next, &[]), false),
        Comparison::GtEq => (KeyRange::new(value, &[]), false),
    };
    if !is_signed {
        return Some(vec![range]);
    }
    let (negatives, others) = (KeyRange::new(FIRST_NEGATIVE, &[]), KeyRange::new(&[], FIRST_NEGATIVE));
    let is_negative = negatives.contains(value);
    let (same_sign, other_sign) = if is_negative { (negatives, others) } else { (others, negatives) };
    let other_sign = (is_upper_bound != is_negative).then_some(other_sign);
    Some(union(same_sign.intersection(&range).into_iter().chain(other_sign).collect()))
}

/// Returns `None` for a type in which equal values may have different bytes, and for bytes that are no key.
fn encoded(value: &ScalarValue, key: &Field) -> Option<Vec<u8>> {
    let is_ordered = match key.data_type() {
        DataType::Utf8View | DataType::Binary => true,
        other => fixed_width(other).is_some() && !other.is_floating(),
    };
    let array = cast(&value.to_array().ok().filter(|_| is_ordered)?, key.data_type()).ok()?;
    let bytes = Encoder::new(&array).filter(|_| array.null_count() == 0)?.encode(0, &mut Vec::new()).to_vec();
    Some(bytes).filter(|bytes| bytes.len() < ROW_BYTES_MAX)
}

/// Returns the smallest key after this one.
pub fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

fn union(mut ranges: Ranges) -> Ranges {
    ranges.sort_by(|a, b| a.start.cmp(&b.start));
    ranges.dedup_by(|next, merged| {
        let touches = merged.ends_after(&next.start) || merged.end == next.start;
        if touches && !merged.end.is_empty() && next.ends_after(&merged.end) {
            merged.end = next.end.clone();
        }
        touches
    });
    ranges
}

/// Returns the parts of sorted and disjoint `ranges` that lie within `bounds`.
pub fn within(ranges: &[KeyRange], bounds: &KeyRange) -> Ranges {
    let first = ranges.partition_point(|range| !range.ends_after(&bounds.start));
    ranges[first..].iter().map_while(|range| range.intersection(bounds)).collect()
}

fn intersection(a: &[KeyRange], b: &[KeyRange]) -> Ranges {
    b.iter().flat_map(|bounds| within(a, bounds)).collect()
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::{Expr, col, lit};

    use super::*;

    fn ranges(filter: &Expr, data_type: DataType) -> Ranges {
        of(&Predicate::of(filter).unwrap(), &Field::new("k", data_type, false))
    }

    #[test]
    fn the_ranges_of_signed_keys_have_exactly_the_matching_keys() {
        type Case = (fn(Expr, Expr) -> Expr, fn(&i8, &i8) -> bool);
        let comparisons: [Case; 5] = [
            (Expr::eq, i8::eq),
            (Expr::lt, i8::lt),
            (Expr::lt_eq, i8::le),
            (Expr::gt, i8::gt),
            (Expr::gt_eq, i8::ge),
        ];
        let leaves =
            comparisons.iter().flat_map(|case| [-128, -2, -1, 0, 1, 127].map(|value: i8| (case, value)));
        for ((a, test_a), x) in leaves.clone() {
            for ((b, test_b), y) in leaves.clone() {
                let (a, b) = (a(col("k"), lit(x)), b(col("k"), lit(y)));
                let [both, either] =
                    [a.clone().and(b.clone()), a.or(b)].map(|filter| ranges(&filter, DataType::Int8));
                assert!([&both, &either].iter().all(|all| all.is_sorted_by(|a, b| !a.ends_after(&b.start))));
                for key in i8::MIN..=i8::MAX {
                    let found = [&both, &either]
                        .map(|all| all.iter().any(|range| range.contains(&key.to_be_bytes())));
                    let (a, b) = (test_a(&key, &x), test_b(&key, &y));
                    assert_eq!(found, [a && b, a || b], "{key} with {x} and {y}");
                }
            }
        }
    }

    #[test]
    fn text_is_selected_by_prefix_and_by_list() {
        let filter = col("k").like(lit("b%")).or(col("k").in_list(vec![lit("a"), lit("bc")], false));
        let expected = [KeyRange::new(b"a", b"a\0"), KeyRange::new(b"b", b"b\xff")];
        assert_eq!(ranges(&filter, DataType::Utf8View), expected);
    }

    #[test]
    fn other_filters_read_all_keys() {
        let other_column = col("k").eq(lit("a")).or(col("v").eq(lit("a")));
        let too_long = col("k").eq(lit("a".repeat(ROW_BYTES_MAX)));
        assert_eq!(ranges(&other_column, DataType::Utf8View), [KeyRange::default()]);
        assert_eq!(ranges(&too_long, DataType::Utf8View), [KeyRange::default()]);
        assert_eq!(ranges(&col("k").eq(lit(0.0)), DataType::Float64), [KeyRange::default()]);
    }
}

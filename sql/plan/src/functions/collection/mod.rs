//! Arrays, maps and rows: their functions, which are listed here, and their constructors, subscripts and
//! comparisons.

mod common_type;
mod type_size;
pub mod typing;
mod map_order;
pub mod keys;
pub mod lists;
mod access;
mod choice;
pub mod edit;
pub mod elements;
pub mod map;
mod order;
mod row;
mod set;
mod subscript;
mod planner;
mod rewrite;
mod map_keys;

use arrow::datatypes::DataType;
use datafusion::functions_nested as df;

use super::{builtin::Builtin, reuse::Reused};
use typing::{
    array, array_and_booleans, array_and_integers, array_and_item, array_and_texts, arrays, collection,
    first, item, maps, two_arrays,
};

pub use choice::by_position;
pub use common_type::common_type;
pub use keys::Comparable;
pub use map_keys::{sort_map_keys, sort_map_values};
pub(crate) use planner::NestedSyntax;
pub use rewrite::{MapEquality, NestedRewrite};
pub use row::{field_of, with_names_of};
pub use type_size::with_limited_type;
pub use typing::entry_of;

/// Returns DataFusion's collection functions that already behave like Flink's.
pub fn reused() -> Vec<Reused> {
    vec![
        Reused::new(
            "array_reverse",
            "ARRAY_REVERSE(array)",
            "The elements in reverse order.",
            df::reverse::array_reverse_udf(),
        ),
        Reused::new("array_max", "ARRAY_MAX(array)", "The largest element.", df::min_max::array_max_udf()),
        Reused::new("array_min", "ARRAY_MIN(array)", "The smallest element.", df::min_max::array_min_udf()),
        Reused::new("map_keys", "MAP_KEYS(map)", "The keys, as an array.", df::map_keys::map_keys_udf()),
        Reused::new(
            "map_values",
            "MAP_VALUES(map)",
            "The values, as an array.",
            df::map_values::map_values_udf(),
        ),
        Reused::new(
            "map_entries",
            "MAP_ENTRIES(map)",
            "The entries, as an array of (key, value) rows.",
            df::map_entries::map_entries_udf(),
        ),
    ]
}

/// Returns the collection functions implemented here.
pub fn functions() -> Vec<Builtin> {
    [accessors(), transformations(), sets(), internal()].concat()
}

/// Returns `MAP_UNION` with the result type that legacy state holds: that of its first argument.
pub fn legacy_map_union() -> Builtin {
    Builtin::internal("map_union", map::union)
        .takes_checked(|given| maps(&vec![first(given)?; given.len()]))
        .returns_by(first)
}

fn accessors() -> Vec<Builtin> {
    vec![
        Builtin::new(
            "cardinality",
            "CARDINALITY(array | map)",
            "The number of elements or entries.",
            access::cardinality,
        )
        .takes_checked(collection)
        .returns(DataType::Int32),
        Builtin::new(
            "element",
            "ELEMENT(array)",
            "The only element, or NULL for an empty array. Fails if there are several.",
            access::element,
        )
        .takes_checked(array)
        .returns_by(item),
        Builtin::new(
            "array_contains",
            "ARRAY_CONTAINS(array, element)",
            "Whether the array contains the element, which may be NULL.",
            access::contains,
        )
        .takes_checked(array_and_item)
        .returns(DataType::Boolean),
        Builtin::new(
            "array_position",
            "ARRAY_POSITION(array, element)",
            "The 1-based position of the element, or 0 if not found.",
            access::position,
        )
        .takes_checked(array_and_item)
        .returns(DataType::Int32),
        Builtin::new(
            "array_join",
            "ARRAY_JOIN(array, delimiter [, null_replacement])",
            "Joins the elements into a string. NULLs are skipped unless a replacement is given.",
            access::join,
        )
        .takes_checked(array_and_texts),
    ]
}

fn transformations() -> Vec<Builtin> {
    vec![
        Builtin::new(
            "array_slice",
            "ARRAY_SLICE(array, start [, end])",
            "The elements from `start` through `end`, 1-based. Negative positions count from the end.",
            edit::slice,
        )
        .takes_checked(array_and_integers)
        .returns_by(first),
        Builtin::new(
            "array_append",
            "ARRAY_APPEND(array, element)",
            "Adds the element to the end of the array.",
            edit::append,
        )
        .takes_checked(array_and_item)
        .returns_by(first),
        Builtin::new(
            "array_prepend",
            "ARRAY_PREPEND(array, element)",
            "Adds the element to the start of the array.",
            edit::prepend,
        )
        .takes_checked(array_and_item)
        .returns_by(first),
        Builtin::new(
            "array_remove",
            "ARRAY_REMOVE(array, element)",
            "Removes every occurrence of the element.",
            edit::remove,
        )
        .takes_checked(array_and_item)
        .returns_by(first),
        Builtin::new(
            "array_concat",
            "ARRAY_CONCAT(array, ...)",
            "Concatenates the arrays. NULL if any array is NULL.",
            edit::concat,
        )
        .takes_checked(arrays)
        .returns_by(first),
        Builtin::new(
            "array_sort",
            "ARRAY_SORT(array [, ascending [, null_first]])",
            "Sorts the array. By default, NULLs come first if ascending and last if descending.",
            order::sort,
        )
        .takes_checked(array_and_booleans)
        .returns_by(first),
        Builtin::new(
            "map_union",
            "MAP_UNION(map, ...)",
            "Merges the maps. The last value of a duplicate key wins.",
            map::union,
        )
        .takes_checked(maps)
        .returns_by(first),
        map::from_arrays(),
    ]
}

fn sets() -> Vec<Builtin> {
    vec![
        Builtin::new(
            "array_distinct",
            "ARRAY_DISTINCT(array)",
            "The distinct elements, in order of first occurrence.",
            set::distinct,
        )
        .takes_checked(array)
        .returns_by(first),
        Builtin::new(
            "array_union",
            "ARRAY_UNION(array1, array2)",
            "The distinct elements that are in either array.",
            set::union,
        )
        .takes_checked(two_arrays)
        .returns_by(first),
        Builtin::new(
            "array_except",
            "ARRAY_EXCEPT(array1, array2)",
            "The distinct elements of `array1` that are not in `array2`.",
            set::except,
        )
        .takes_checked(two_arrays)
        .returns_by(first),
        Builtin::new(
            "array_intersect",
            "ARRAY_INTERSECT(array1, array2)",
            "The distinct elements that are in both arrays.",
            set::intersect,
        )
        .takes_checked(two_arrays)
        .returns_by(first),
    ]
}

fn internal() -> Vec<Builtin> {
    vec![
        elements::array_of(),
        elements::multiset_elements(),
        elements::with_ordinality(),
        elements::without_nulls(),
        map_order::sort_maps(),
        row::null_fields(),
        row::rename_fields(),
        subscript::array_item(),
        subscript::map_value(),
    ]
}

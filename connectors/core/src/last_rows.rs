//! Compacts a changelog batch to one change per key, for the upsert sinks.

use std::{collections::HashMap, hash::Hash};

use arrow::array::Int64Array;

/// Returns `(row index, exists)` for each key, in order of first appearance. `exists` is `false` for a
/// deletion.
///
/// With weights, equal rows cancel out first, so order within the batch does not matter: `+(k, 2), -(k, 1)`
/// is an upsert of `(k, 2)`. A key whose changes all cancel is omitted. Without weights, the last row wins.
pub fn last_of_each_key<K: Hash + Eq, V: PartialEq>(
    keys: &[K],
    values: &[V],
    weights: Option<&Int64Array>,
) -> Vec<(usize, bool)> {
    let mut rows_by_key: HashMap<&K, Vec<(usize, i64)>> = HashMap::with_capacity(keys.len());
    let mut order = Vec::new();
    for (row, key) in keys.iter().enumerate() {
        let rows = rows_by_key.entry(key).or_insert_with(|| {
            order.push(key);
            Vec::new()
        });
        let Some(weights) = weights else {
            *rows = vec![(row, 1)];
            continue;
        };
        match rows.iter_mut().find(|(other, _)| values[*other] == values[row]) {
            Some((_, weight)) => *weight += weights.value(row),
            None => rows.push((row, weights.value(row))),
        }
    }
    let mut last = Vec::with_capacity(order.len());
    for key in order {
        let rows = &rows_by_key[key];
        let inserted = rows.iter().rfind(|(_, weight)| *weight > 0);
        let retracted = rows.iter().rfind(|(_, weight)| *weight < 0);
        match (inserted, retracted) {
            (Some((row, _)), _) => last.push((*row, true)),
            (None, Some((row, _))) => last.push((*row, false)),
            (None, None) => {}
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_is_one_row_whatever_the_order() {
        let keys = ["a", "b", "a", "c", "c", "d"];
        let values = ["a2", "b1", "a1", "c1", "c1", "d1"];
        let weights = Int64Array::from(vec![1, -1, -1, 1, -1, 1]);
        assert_eq!(last_of_each_key(&keys, &values, Some(&weights)), [(0, true), (1, false), (5, true)]);
    }

    #[test]
    fn without_weights_the_last_row_wins() {
        let last = last_of_each_key(&["a", "b", "a", "a"], &["1", "1", "2", "1"], None);
        assert_eq!(last, [(3, true), (1, true)]);
    }
}

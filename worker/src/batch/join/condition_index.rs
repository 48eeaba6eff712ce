//! Indexes a join's build rows by one alternative of its filter.
//!
//! The rows are grouped by their keys, and sorted within each group by one bounded column, so that a probe row's
//! candidates are adjacent. The running maximum of a second column, such as the end of an interval, cuts off the
//! first candidates that fail its bound. A tree skips the others that do, and those that need no further match.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch, UInt32Array},
    compute::take,
};
use datafusion::{common::JoinSide, error::Result, physical_expr::PhysicalExprRef};
use thalweg_plan::canonical_floats::canonical_keys;

use super::{
    bounded_column::BoundedColumn,
    condition::{Alternative, Bound},
    index::Index,
    key_set::KeySet,
    max_tree::MaxTree,
};
use crate::batch::keys;

/// The smallest value in a tree, so that removed rows are below every minimum.
const VALUE_MIN: i64 = i64::MIN + 1;

/// The build rows that can satisfy an alternative.
pub struct ConditionIndex {
    alternative: Alternative,
    keys: Option<Arc<KeySet>>,
    /// Where the group of each key's slot starts in `rows`, and where the last one ends.
    starts: Vec<u32>,
    rows: Vec<u32>,
    /// The column by which each group is sorted, and its ordinal for each of `rows`.
    sorted: Option<(BoundedColumn, Vec<i64>)>,
    second: Option<SecondColumn>,
    tree: Option<MaxTree>,
}

/// A column with one bound. If that is an upper one, the index has the complements of the ordinals.
struct SecondColumn {
    column: BoundedColumn,
    is_upper: bool,
    /// For each of `rows`, the largest value in its group so far.
    running_max: Vec<i64>,
}

/// The remaining candidates of one probe row.
pub struct Cursor {
    pub probe_row: u32,
    positions: Range<usize>,
    tree_min: i64,
}

impl ConditionIndex {
    /// `by_keys` is an index by the alternative's keys, if one exists. `skips_matched` says that each build row
    /// needs only one match.
    pub fn new(
        alternative: Alternative,
        build: &RecordBatch,
        by_keys: Option<&Index>,
        skips_matched: bool,
    ) -> Result<Self> {
        let mut may_match = passing(&alternative.build_conditions, build);
        let (first, second) = choose(alternative.bounds());
        let mut column = |bounds| BoundedColumn::new(bounds, build, &mut may_match);
        let first = Some(first).filter(|bounds| !bounds.is_empty()).map(&mut column).transpose()?;
        let is_upper = second.is_some_and(|bound| bound.is_upper);
        let second = second.map(|bound| column(vec![bound.clone()])).transpose()?;

        let (mut starts, mut rows) = (vec![0], Vec::with_capacity(build.num_rows()));
        let (key_columns, key_rows) = keys_with_rows(&alternative, JoinSide::Left, build)?;
        let mut add_group = |group: &[u32]| {
            let start = rows.len();
            rows.extend(
                group.iter().map(|key| key_rows[*key as usize]).filter(|row| may_match[*row as usize]),
            );
            if let Some((_, ordinals)) = &first {
                rows[start..].sort_unstable_by_key(|row: &u32| ordinals[*row as usize]);
            }
            starts.push(rows.len() as u32);
        };
        let keys = if alternative.build_keys.is_empty() {
            add_group(&key_rows);
            None
        } else {
            let index = match by_keys {
                Some(index) => index,
                None => &Index::new(&key_columns, alternative.nulls_match, 0)?,
            };
            (0..index.keys.slots() as u32).for_each(|slot| add_group(index.rows_of(slot)));
            Some(Arc::clone(&index.keys))
        };

        let in_order = |ordinals: &[i64]| rows.iter().map(|row| ordinals[*row as usize]).collect::<Vec<_>>();
        let sorted = first.map(|(column, ordinals)| (column, in_order(&ordinals)));
        let (second, tree) = match second {
            Some((column, ordinals)) => {
                let mut values = in_order(&ordinals);
                values
                    .iter_mut()
                    .for_each(|value| *value = VALUE_MIN.max(if is_upper { !*value } else { *value }));
                let running_max = running_max(&values, &starts);
                // The ends of bands, and of ranges that do not overlap, ascend with their starts.
                let tree = (skips_matched || running_max != values).then(|| MaxTree::new(values.into_iter()));
                (Some(SecondColumn { column, is_upper, running_max }), tree)
            }
            None => (None, skips_matched.then(|| MaxTree::new(rows.iter().map(|_| VALUE_MIN)))),
        };
        Ok(Self { alternative, keys, starts, rows, sorted, second, tree })
    }

    /// Returns the size of the index.
    pub fn bytes(&self) -> usize {
        (self.starts.len() + self.rows.len()) * size_of::<u32>()
            + self.keys.as_ref().map_or(0, |keys| keys.bytes())
            + self.sorted.as_ref().map_or(0, |(column, ordinals)| column.bytes() + size_of_val(&ordinals[..]))
            + self
                .second
                .as_ref()
                .map_or(0, |second| second.column.bytes() + size_of_val(&second.running_max[..]))
            + self.tree.as_ref().map_or(0, MaxTree::bytes)
    }

    /// Returns a cursor for each key of a probe row that has candidates.
    pub fn find(&self, probe: &RecordBatch) -> Vec<Cursor> {
        let mut cursors = match self.groups(probe) {
            Ok(groups) => self.within_bounds(groups, probe),
            // A key may fail for a row that the filter never gets to. If it does, the filter fails too.
            Err(_) => self.all_rows(probe),
        };
        let passes = passing(&self.alternative.probe_conditions, probe);
        cursors.retain(|cursor| !cursor.positions.is_empty() && passes[cursor.probe_row as usize]);
        cursors
    }

    /// Returns the cursor's next build row. Rows that are `matched` are skipped, and leave the tree.
    #[inline]
    pub fn next(&self, cursor: &mut Cursor, matched: &[AtomicBool]) -> Option<u32> {
        let Some(tree) = &self.tree else {
            return cursor.positions.next().map(|position| self.rows[position]);
        };
        loop {
            cursor.positions.end = tree.last_at_least(cursor.positions.clone(), cursor.tree_min)?;
            let row = self.rows[cursor.positions.end];
            if !matched.get(row as usize).is_some_and(|matched| matched.load(Relaxed)) {
                return Some(row);
            }
            tree.remove(cursor.positions.end);
        }
    }

    /// Returns whether one cursor can have a build row twice.
    pub fn repeats_rows(&self) -> bool {
        matches!(self.alternative.array_key, Some((JoinSide::Left, _)))
    }

    /// Appends all of the cursor's build rows.
    pub fn extend(&self, mut cursor: Cursor, rows: &mut Vec<u32>) {
        match self.tree {
            Some(_) => rows.extend(std::iter::from_fn(|| self.next(&mut cursor, &[]))),
            None => rows.extend_from_slice(&self.rows[cursor.positions]),
        }
    }

    fn all_rows(&self, probe: &RecordBatch) -> Vec<Cursor> {
        cursors(std::iter::repeat_n(0..self.rows.len(), probe.num_rows()).zip(0..))
    }

    fn groups(&self, probe: &RecordBatch) -> Result<Vec<Cursor>> {
        let Some(keys) = &self.keys else { return Ok(self.all_rows(probe)) };
        let group = |position: u32| match keys.has(position).then(|| keys.slot(position) as usize) {
            Some(slot) => self.starts[slot] as usize..self.starts[slot + 1] as usize,
            None => 0..0,
        };
        let (key_columns, key_rows) = keys_with_rows(&self.alternative, JoinSide::Right, probe)?;
        Ok(cursors(keys.positions(&key_columns)?.into_iter().map(group).zip(key_rows)))
    }

    fn within_bounds(&self, mut cursors: Vec<Cursor>, probe: &RecordBatch) -> Vec<Cursor> {
        if let Some((column, ordinals)) = &self.sorted {
            let ranges = column.ranges(probe);
            for Cursor { probe_row, positions, .. } in &mut cursors {
                let allowed = &ranges[*probe_row as usize];
                if *allowed.start() > i64::MIN {
                    positions.start += ordinals[positions.clone()].partition_point(|at| at < allowed.start());
                }
                if *allowed.end() < i64::MAX {
                    let count = ordinals[positions.clone()].partition_point(|at| at <= allowed.end());
                    positions.end = positions.start + count;
                }
            }
        }
        if let Some(SecondColumn { column, is_upper, running_max }) = &self.second {
            let ranges = column.ranges(probe);
            for Cursor { probe_row, positions, tree_min } in &mut cursors {
                let allowed = &ranges[*probe_row as usize];
                *tree_min = VALUE_MIN.max(if *is_upper { !allowed.end() } else { *allowed.start() });
                positions.start = positions.end - count_at_least(&running_max[positions.clone()], *tree_min);
            }
        }
        cursors
    }
}

/// Returns the keys of one side, and the row of each key. A row has a key for each element of an array key.
fn keys_with_rows(
    alternative: &Alternative,
    side: JoinSide,
    batch: &RecordBatch,
) -> Result<(Vec<ArrayRef>, Vec<u32>)> {
    let expressions = if side == JoinSide::Left { &alternative.build_keys } else { &alternative.probe_keys };
    let Some((_, array_key)) = alternative.array_key.filter(|(array_side, _)| *array_side == side) else {
        return Ok((keys::evaluate(expressions, batch)?, (0..batch.num_rows() as u32).collect()));
    };
    let columns = keys::columns(expressions, batch)?;
    let (arrays, mut rows, mut elements) = (columns[array_key].as_list::<i32>(), Vec::new(), Vec::new());
    for (row, ends) in arrays.offsets().windows(2).enumerate().filter(|(row, _)| arrays.is_valid(*row)) {
        elements.extend(ends[0] as u32..ends[1] as u32);
        rows.resize(elements.len(), row as u32);
    }
    let (rows, elements) = (UInt32Array::from(rows), UInt32Array::from(elements));
    let unnested = columns.iter().enumerate().map(|(key, column)| match key == array_key {
        true => take(arrays.values(), &elements, None),
        false => take(column, &rows, None),
    });
    Ok((canonical_keys(&unnested.collect::<Result<Vec<_>, _>>()?)?, rows.values().to_vec()))
}

fn running_max(values: &[i64], group_starts: &[u32]) -> Vec<i64> {
    let mut maxima = values.to_vec();
    for group in group_starts.windows(2) {
        (group[0] as usize + 1..group[1] as usize).for_each(|at| maxima[at] = maxima[at].max(maxima[at - 1]));
    }
    maxima
}

/// Searches from the end, because few values usually reach the minimum.
#[inline]
fn count_at_least(ascending: &[i64], min: i64) -> usize {
    let mut width = 1;
    while width <= ascending.len() && ascending[ascending.len() - width] >= min {
        width *= 2;
    }
    let last = &ascending[ascending.len().saturating_sub(width - 1)..];
    last.len() - last.partition_point(|value| *value < min)
}

fn cursors(groups: impl Iterator<Item = (Range<usize>, u32)>) -> Vec<Cursor> {
    groups.map(|(positions, probe_row)| Cursor { probe_row, positions, tree_min: VALUE_MIN }).collect()
}

/// Returns the bounds on the column to sort by, and one on another column. A column with bounds at both ends is
/// the best. Else the second bound is best if it is at the other end of an interval.
fn choose(bounds: &[Bound]) -> (Vec<Bound>, Option<&Bound>) {
    let is_closed = |one: &&Bound| {
        bounds.iter().any(|other| *other.build == *one.build && other.is_upper != one.is_upper)
    };
    let Some(first) = bounds.iter().find(is_closed).or(bounds.first()) else { return (Vec::new(), None) };
    let (same, others): (Vec<_>, Vec<_>) = bounds.iter().partition(|bound| *bound.build == *first.build);
    let second = others
        .into_iter()
        .min_by_key(|other| (*other.probe != *first.probe, other.is_upper == first.is_upper));
    (same.into_iter().cloned().collect(), second)
}

/// Returns whether each row passes the conditions. One that fails to evaluate is left to the filter.
fn passing(conditions: &[PhysicalExprRef], batch: &RecordBatch) -> Vec<bool> {
    let mut passes = vec![true; batch.num_rows()];
    let evaluate =
        |condition: &PhysicalExprRef| condition.evaluate(batch).ok()?.into_array(batch.num_rows()).ok();
    for results in conditions.iter().filter_map(evaluate) {
        for (passes, result) in passes.iter_mut().zip(results.as_boolean_opt().into_iter().flatten()) {
            *passes &= result == Some(true);
        }
    }
    passes
}

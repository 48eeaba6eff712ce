//! `MIN` and `MAX` over updating input. All values are kept, because retracting the minimum or maximum
//! exposes the next one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, LargeBinaryBuilder, UInt32Array, new_empty_array},
    compute::take,
    datatypes::DataType,
    row::{RowConverter, SortField},
};
use datafusion::{common::internal_err, error::Result};

use super::{
    accumulators::{Accumulators, Rows},
    entries::{Changes, Entries},
};
use crate::state::{heap::heap_bytes, key_table::KeyTable};

/// A summary has up to this many of a group's best values. The others are read when all of these are retracted.
const SUMMARY_VALUES_MAX: usize = if cfg!(test) { 2 } else { 128 };

/// The distinct values of each group, in sorted order.
pub struct RetractableMinMax {
    /// Counts how often each value occurs in each group.
    entries: Entries,
    data_type: DataType,
    is_max: bool,
    converter: RowConverter,
    /// Pairs of a group id and a value in Arrow's order-preserving row format.
    values: BTreeSet<(u32, Box<[u8]>)>,
    value_bytes: usize,
    /// For each group whose summary left values out, the worst value that it had. `values` may lack worse ones.
    bounds: BTreeMap<u32, Box<[u8]>>,
}

impl RetractableMinMax {
    /// Creates empty state for `MAX` if `is_max`, otherwise for `MIN`.
    pub fn new(entries: Entries, data_type: DataType, is_max: bool) -> Result<Self> {
        let converter = RowConverter::new(vec![SortField::new(data_type.clone())])?;
        Ok(Self {
            entries,
            data_type,
            is_max,
            converter,
            values: BTreeSet::new(),
            value_bytes: 0,
            bounds: BTreeMap::new(),
        })
    }

    fn apply(&mut self, changes: &Changes) -> Result<()> {
        let rows = self.converter.convert_columns(&changes.columns[..1])?;
        for (row, group) in changes.groups.iter().enumerate() {
            let value: Box<[u8]> = rows.row(row).as_ref().into();
            let bytes = heap_bytes(value.len());
            if changes.weights.value(row) > 0 {
                self.insert(*group as u32, value);
            } else if self.values.remove(&(*group as u32, value)) {
                self.value_bytes = self.value_bytes.saturating_sub(bytes);
            }
        }
        Ok(())
    }

    fn insert(&mut self, group: u32, value: Box<[u8]>) {
        let bytes = heap_bytes(value.len());
        if self.values.insert((group, value)) {
            self.value_bytes += bytes;
        }
    }

    /// Returns the values of a group from the best one on, as far as none is missing.
    fn best_values(&self, group: u32) -> impl Iterator<Item = &[u8]> {
        let least = (group, Box::default());
        let mut all = match group.checked_add(1) {
            Some(next) => self.values.range(least..(next, Box::default())),
            None => self.values.range(least..),
        };
        let bound = self.bounds.get(&group);
        std::iter::from_fn(move || {
            let (_, value) = if self.is_max { all.next_back() } else { all.next() }?;
            let is_known =
                bound.is_none_or(|bound| if self.is_max { value >= bound } else { value <= bound });
            is_known.then_some(&value[..])
        })
    }
}

impl Accumulators for RetractableMinMax {
    fn resize(&mut self, _: usize) {}

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let changes = self.entries.update(rows)?;
        self.apply(&changes)
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        let parser = self.converter.parser();
        let mut found = Vec::with_capacity(groups.len());
        let mut positions = Vec::with_capacity(groups.len());
        for group in groups {
            let best = self.best_values(*group).next();
            positions.push(best.map(|_| found.len() as u32));
            found.extend(best.map(|bytes| parser.parse(bytes)));
        }
        let values = match found.is_empty() {
            true => new_empty_array(&self.data_type),
            false => self.converter.convert_rows(found)?.swap_remove(0),
        };
        Ok(take(&values, &UInt32Array::from(positions), None)?)
    }

    fn state_types(&self) -> Vec<DataType> {
        // The state is rebuilt from the entries.
        Vec::new()
    }

    fn states(&mut self, _: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(Vec::new())
    }

    fn merge(&mut self, _: &[usize], _: &[ArrayRef]) -> Result<()> {
        internal_err!("an aggregate that counts individual values cannot merge partial states")
    }

    fn set(&mut self, _: &[usize], _: &[ArrayRef]) -> Result<()> {
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        let changes = self.entries.clear_groups(groups)?;
        changes.iter().try_for_each(|part| self.apply(part))?;
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        let mut kept = BTreeSet::new();
        for (new, old) in groups.iter().enumerate() {
            let least = (*old, Box::default());
            let all = self.values.range(least..).take_while(|(group, _)| group == old);
            kept.extend(all.map(|(_, value)| (new as u32, value.clone())));
        }
        self.value_bytes = kept.iter().map(|(_, value)| heap_bytes(value.len())).sum();
        self.values = kept;
        self.bounds =
            groups.iter().zip(0..).filter_map(|(old, new)| Some((new, self.bounds.remove(old)?))).collect();
        Ok(())
    }

    fn bytes(&self) -> usize {
        // A B-tree node uses about twice the size of its elements.
        let nodes = self.values.len() * 2 * size_of::<(u32, Arc<[u8]>)>();
        self.entries.bytes() + nodes + self.value_bytes
    }

    fn entries(&mut self) -> Option<&mut Entries> {
        Some(&mut self.entries)
    }

    /// The best values, each after its length, and whether there may be others.
    fn summary_types(&self) -> Vec<DataType> {
        vec![DataType::LargeBinary, DataType::Boolean]
    }

    fn summaries(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        let mut lists = LargeBinaryBuilder::new();
        let mut has_more = Vec::with_capacity(groups.len());
        let mut list: Vec<u8> = Vec::new();
        for group in groups {
            let mut values = self.best_values(*group);
            list.clear();
            for value in values.by_ref().take(SUMMARY_VALUES_MAX) {
                list.extend((value.len() as u32).to_le_bytes());
                list.extend_from_slice(value);
            }
            lists.append_value(&list);
            has_more.push(self.bounds.contains_key(group) || values.next().is_some());
        }
        Ok(vec![Arc::new(lists.finish()), Arc::new(BooleanArray::from(has_more))])
    }

    fn set_summaries(&mut self, groups: &[usize], summaries: &[ArrayRef]) -> Result<()> {
        for (row, group) in groups.iter().enumerate() {
            let mut list = summaries[0].as_binary::<i64>().value(row);
            let mut value: &[u8] = &[];
            while let Some((length, rest)) = list.split_first_chunk() {
                (value, list) = rest.split_at(u32::from_le_bytes(*length) as usize);
                self.insert(*group as u32, value.into());
            }
            if summaries[1].as_boolean().value(row) {
                self.bounds.insert(*group as u32, value.into());
            }
        }
        Ok(())
    }

    fn refill(&mut self, groups: &[usize], keys: &KeyTable) -> Result<()> {
        let mut exhausted = Vec::new();
        for group in groups.iter().map(|group| *group as u32) {
            if self.bounds.contains_key(&group) && self.best_values(group).next().is_none() {
                self.bounds.remove(&group);
                exhausted.push(group);
            }
        }
        self.entries.load_groups(&exhausted, keys)?.map_or(Ok(()), |changes| self.apply(&changes))
    }

    fn entries_changed(&mut self, changes: &Changes) -> Result<()> {
        self.apply(changes)
    }

    fn rebuild(&mut self) -> Result<()> {
        self.entries.all()?.iter().try_for_each(|part| self.apply(part))
    }
}

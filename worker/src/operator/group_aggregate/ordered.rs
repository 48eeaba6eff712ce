//! `MIN` and `MAX` over updating input. All values are kept, because retracting the minimum or maximum
//! exposes the next one.

use std::{collections::BTreeSet, sync::Arc};

use arrow::{
    array::{ArrayRef, UInt32Array, new_empty_array},
    compute::take,
    datatypes::DataType,
    row::{RowConverter, SortField},
};
use datafusion::{common::internal_err, error::Result};

use super::{
    accumulators::{Accumulators, Rows},
    entries::{Changes, Entries},
};
use crate::state::heap::heap_bytes;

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
}

impl RetractableMinMax {
    /// Creates empty state for `MAX` if `is_max`, otherwise for `MIN`.
    pub fn new(entries: Entries, data_type: DataType, is_max: bool) -> Result<Self> {
        let converter = RowConverter::new(vec![SortField::new(data_type.clone())])?;
        Ok(Self { entries, data_type, is_max, converter, values: BTreeSet::new(), value_bytes: 0 })
    }

    fn apply(&mut self, changes: &Changes) -> Result<()> {
        let rows = self.converter.convert_columns(&changes.columns[..1])?;
        for (row, group) in changes.groups.iter().enumerate() {
            let value: Box<[u8]> = rows.row(row).as_ref().into();
            let bytes = heap_bytes(value.len());
            if changes.weights.value(row) > 0 {
                self.values.insert((*group as u32, value));
                self.value_bytes += bytes;
            } else {
                self.values.remove(&(*group as u32, value));
                self.value_bytes = self.value_bytes.saturating_sub(bytes);
            }
        }
        Ok(())
    }

    fn best(&self, group: u32) -> Option<&[u8]> {
        let least = (group, Box::default());
        let mut all = match group.checked_add(1) {
            Some(next) => self.values.range(least..(next, Box::default())),
            None => self.values.range(least..),
        };
        let best = if self.is_max { all.next_back() } else { all.next() };
        best.map(|(_, value)| value.as_ref())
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
            let best = self.best(*group);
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

    fn entries_changed(&mut self, changes: &Changes) -> Result<()> {
        self.apply(changes)
    }

    fn rebuild(&mut self) -> Result<()> {
        self.entries.all()?.iter().try_for_each(|part| self.apply(part))
    }
}

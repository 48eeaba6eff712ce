//! Interns keys, so that operators can keep per-key state in vectors indexed by a key id.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, UInt32Array},
    compute::take,
    datatypes::SchemaRef,
};
use datafusion::{
    error::Result,
    physical_plan::aggregates::{
        group_values::{GroupValues, new_group_values},
        order::GroupOrdering,
    },
};
use thalweg_plan::canonical_floats::canonical_keys;

use super::{
    integer_keys::{IntegerKeys, integer_keys},
    row_store::RowStore,
};
use crate::packed_keys::PackedKeys;

/// A two-way mapping between keys and dense ids that start at zero.
pub struct KeyTable {
    kind: Kind,
    schema: SchemaRef,
    /// The ids from the last call to `intern`.
    numbers: Vec<usize>,
    len: usize,
}

/// The implementation, chosen by the key's columns.
enum Kind {
    /// No key columns, so all rows share one key.
    Keyless,
    /// A single integer or temporal column.
    Integers(Box<dyn IntegerKeys>),
    /// Columns whose values can be compared as words.
    Packed(PackedKeys),
    /// DataFusion's table for any other key, plus a copy of the keys if they are read back by id.
    Any(Box<dyn GroupValues>, Option<RowStore>),
}

impl KeyTable {
    /// Creates an empty table for keys of `schema`.
    pub fn new(schema: SchemaRef) -> Result<Self> {
        Self::of(schema, true)
    }

    /// Creates a one-way table, which saves a copy of the keys. Do not call [`Self::take`] or [`Self::keep`]
    /// on it.
    pub fn numbering(schema: SchemaRef) -> Result<Self> {
        Self::of(schema, false)
    }

    /// Creates a table whose keys are a group and a value. Values that are close, as recent ids are, share
    /// cache lines.
    pub fn of_group_values(schema: SchemaRef) -> Result<Self> {
        let mut table = Self::new(schema)?;
        if let Kind::Packed(keys) = &mut table.kind {
            keys.cluster_by_last_word();
        }
        Ok(table)
    }

    fn of(schema: SchemaRef, stores_keys: bool) -> Result<Self> {
        let integers = match schema.fields().as_ref() {
            [only] => integer_keys(only.data_type()),
            _ => None,
        };
        // Packed keys would take a second table for a long string by itself.
        let is_one_string = matches!(schema.fields().as_ref(), [only] if only.data_type().is_string());
        let kind = match integers {
            _ if schema.fields().is_empty() => Kind::Keyless,
            Some(integers) => Kind::Integers(integers),
            None if !is_one_string && let Some(packed) = PackedKeys::new(&schema) => Kind::Packed(packed),
            None => {
                let keys = stores_keys.then(|| RowStore::new(Arc::clone(&schema)));
                Kind::Any(new_group_values(Arc::clone(&schema), &GroupOrdering::None)?, keys)
            }
        };
        Ok(Self { kind, schema, numbers: Vec::new(), len: 0 })
    }

    /// Returns the number of distinct keys.
    pub fn count(&self) -> usize {
        self.len
    }

    /// Returns the schema of the key columns.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Returns the result of the last call to [`Self::intern`].
    pub fn numbers(&self) -> &[usize] {
        &self.numbers
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        match &self.kind {
            Kind::Keyless => 0,
            Kind::Integers(keys) => keys.bytes(),
            Kind::Packed(keys) => keys.bytes(),
            Kind::Any(values, keys) => values.size() + keys.as_ref().map_or(0, RowStore::bytes),
        }
    }

    /// Returns the id of each row's key. Unseen keys get the next free ids, not necessarily in row order.
    pub fn intern(&mut self, columns: &[ArrayRef], rows: usize) -> Result<&[usize]> {
        self.numbers.clear();
        match &mut self.kind {
            Kind::Keyless => {
                self.numbers.resize(rows, 0);
                self.len = self.len.max(usize::from(rows > 0));
            }
            Kind::Integers(keys) => {
                keys.intern(&columns[0], &mut self.numbers)?;
                self.len = keys.count();
            }
            Kind::Packed(keys) => {
                keys.intern(columns, &mut self.numbers);
                self.len = keys.len();
            }
            Kind::Any(values, keys) => {
                let columns = &canonical_keys(columns)?;
                values.intern(columns, &mut self.numbers)?;
                let before = std::mem::replace(&mut self.len, values.len());
                if let Some(keys) = keys.as_mut().filter(|_| self.len > before) {
                    push_new(keys, columns, &self.numbers, before..self.len)?;
                }
            }
        }
        Ok(&self.numbers)
    }

    /// Returns the keys that have the given ids.
    pub fn take(&self, numbers: &[u32]) -> Result<Vec<ArrayRef>> {
        match &self.kind {
            Kind::Integers(keys) => Ok(vec![keys.take(numbers)]),
            Kind::Packed(keys) => keys.take(numbers),
            Kind::Any(_, Some(keys)) => keys.take(numbers),
            Kind::Keyless | Kind::Any(_, None) => Ok(Vec::new()),
        }
    }

    /// Reorders ids so that inserting their keys into another table causes few cache misses.
    pub fn in_order(&self, numbers: Vec<u32>) -> Result<Vec<u32>> {
        match &self.kind {
            Kind::Integers(keys) => keys.by_position(numbers),
            Kind::Keyless | Kind::Packed(_) | Kind::Any(..) => Ok(numbers),
        }
    }

    /// Keeps only the given keys and renumbers them. Returns the old id for each new id.
    pub fn keep(&mut self, numbers: &[u32]) -> Result<Vec<u32>> {
        if let Kind::Keyless = self.kind {
            return Ok((0..self.len as u32).collect());
        }
        let mut kept = Self::new(Arc::clone(&self.schema))?;
        let mut old = vec![0; numbers.len()];
        for part in numbers.chunks(8 << 10) {
            let columns = self.take(part)?;
            let given = kept.intern(&columns, part.len())?;
            given.iter().zip(part).for_each(|(new, number)| old[*new] = *number);
        }
        *self = kept;
        Ok(old)
    }
}

/// Appends the keys whose ids are in `new` to the store, in id order.
fn push_new(keys: &mut RowStore, columns: &[ArrayRef], numbers: &[usize], new: Range<usize>) -> Result<()> {
    // DataFusion does not always assign ids in row order.
    let mut first = vec![u32::MAX; new.len()];
    for (row, number) in numbers.iter().enumerate() {
        if *number >= new.start && first[number - new.start] == u32::MAX {
            first[number - new.start] = row as u32;
        }
    }
    let rows = UInt32Array::from(first);
    let new = columns.iter().map(|column| Ok(take(column, &rows, None)?)).collect::<Result<_>>()?;
    keys.push(new, rows.len())
}

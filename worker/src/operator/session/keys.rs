//! A one-way key interner over DataFusion's `GroupValues`, used by sessions and `OVER` aggregates.

use arrow::{array::ArrayRef, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    physical_plan::aggregates::{
        group_values::{GroupValues, new_group_values},
        order::GroupOrdering,
    },
};
use thalweg_plan::canonical_floats::canonical_keys;

/// Maps keys to dense ids that start at zero. Without key columns, all rows have id 0.
pub struct Keys {
    schema: SchemaRef,
    values: Option<Box<dyn GroupValues>>,
}

impl Keys {
    /// Creates an empty table for keys of `schema`.
    pub fn new(schema: SchemaRef) -> Result<Self> {
        let values = match schema.fields().is_empty() {
            true => None,
            false => Some(new_group_values(schema.clone(), &GroupOrdering::None)?),
        };
        Ok(Self { schema, values })
    }

    /// Returns the id of each row's key. Unseen keys get the next free ids.
    pub fn number(&mut self, keys: &[ArrayRef], rows: usize) -> Result<Vec<usize>> {
        let mut numbers = Vec::with_capacity(rows);
        match &mut self.values {
            Some(values) if rows > 0 => values.intern(&canonical_keys(keys)?, &mut numbers)?,
            _ => numbers.resize(rows, 0),
        }
        Ok(numbers)
    }

    /// Returns the number of distinct keys.
    pub fn count(&self) -> usize {
        self.values.as_ref().map_or(1, |values| values.len())
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.values.as_ref().map_or(0, |values| values.size())
    }

    /// Removes all keys, so that ids start at zero again.
    pub fn clear(&mut self) -> Result<()> {
        *self = Self::new(self.schema.clone())?;
        Ok(())
    }
}

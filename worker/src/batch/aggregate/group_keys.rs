//! The distinct keys of an aggregate, in our table if their types allow it and else in DataFusion's.

use arrow::{array::ArrayRef, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    logical_expr::EmitTo,
    physical_plan::aggregates::{
        group_values::{GroupValues, new_group_values},
        order::GroupOrdering,
    },
};

use crate::packed_keys::PackedKeys;

/// Numbers the groups in the order of their first rows.
pub enum GroupKeys {
    Packed(PackedKeys),
    Any(Box<dyn GroupValues>),
}

impl GroupKeys {
    /// Creates an empty table for these key columns.
    pub fn new(keys: SchemaRef) -> Result<Self> {
        match PackedKeys::new(&keys) {
            Some(packed) => Ok(Self::Packed(packed)),
            None => new_group_values(keys, &GroupOrdering::None).map(Self::Any),
        }
    }

    /// Returns the number of groups.
    pub fn count(&self) -> usize {
        match self {
            Self::Packed(keys) => keys.len(),
            Self::Any(keys) => keys.len(),
        }
    }

    pub fn bytes(&self) -> usize {
        match self {
            Self::Packed(keys) => keys.bytes(),
            Self::Any(keys) => keys.size(),
        }
    }

    /// Sets `groups` to the group of each row, and adds those that are new.
    pub fn intern(&mut self, columns: &[ArrayRef], groups: &mut Vec<usize>) -> Result<()> {
        match self {
            Self::Packed(keys) => keys.intern(columns, groups),
            Self::Any(keys) => keys.intern(columns, groups)?,
        }
        Ok(())
    }

    /// Returns the key columns of all groups.
    pub fn into_columns(self) -> Result<Vec<ArrayRef>> {
        match self {
            Self::Packed(keys) => keys.into_columns(),
            Self::Any(mut keys) => keys.emit(EmitTo::All),
        }
    }
}

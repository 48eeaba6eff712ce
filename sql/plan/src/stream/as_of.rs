//! Operator specs for lookup joins and temporal joins (`FOR SYSTEM_TIME AS OF`).
//!
//! The planner writes them, and workers build operators from them. Fields of type `Bytes` hold encoded
//! DataFusion expressions or plans.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_graph::table::TableDescriptor;

use super::fragment::TimedRows;
use crate::versions::AsyncLookup;

/// The column that a lookup join appends to a changelog, before the weight: how many rows the lookup found.
pub const MATCHES: &str = "__matches";

/// A lookup join, which joins each row with the table's current contents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupJoinSpec {
    /// True for a `LEFT JOIN`: a row without a match is emitted with NULLs.
    pub keeps_all: bool,
    pub table: TableDescriptor,
    /// The columns to read, as indices into the table's readable columns.
    pub projection: Vec<u32>,
    /// The filters and projections to apply to table rows before matching, as a plan over an `EmptyExec`.
    pub rows: Bytes,
    /// The join key expressions over the input rows.
    pub left_keys: Vec<Bytes>,
    /// The corresponding expressions over the output of `rows`, with the same types.
    pub right_keys: Vec<Bytes>,
    /// The remaining join condition, over the columns of both sides.
    pub filter: Option<Bytes>,
    /// Set if the external system is queried by key. `None` if each subtask caches the whole table.
    pub by_key: Option<LookupByKey>,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// The key and the settings for asynchronous lookups in an external system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupByKey {
    pub key: Vec<KeyColumn>,
    pub async_lookup: AsyncLookup,
}

/// One column of a lookup key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyColumn {
    /// Index into the table's readable columns.
    pub column: u32,
    /// Index of the expression in [`LookupJoinSpec::left_keys`] that supplies the value. Its type may differ
    /// from the column's.
    pub equal_to: u32,
}

/// A temporal join, which joins each left row with the version that was valid at its event time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemporalJoinSpec {
    /// True for a `LEFT JOIN`: a row without a matching version is emitted with NULLs.
    pub keeps_all: bool,
    pub left: TimedRows,
    /// The versioned table: its primary key and the time at which a version becomes valid.
    pub right: TimedRows,
    /// A filter on the chosen version, over all columns of the right side.
    pub predicate: Option<Bytes>,
    /// Indices of the right-side columns to emit.
    pub picks: Vec<u32>,
    /// The remaining join condition, over the output columns.
    pub filter: Option<Bytes>,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

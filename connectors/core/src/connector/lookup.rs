//! The part of a connector that serves lookup joins.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::connect::LookupKind;

use crate::{
    environment::Environment,
    error::{Error, Result},
    lookup::KeyedSource,
};

/// Opens tables for lookup joins.
pub trait TableLookup: Send + Sync {
    /// Returns how a lookup join reads the table, or `None` if it cannot. [`LookupKind::Whole`] uses the scan.
    fn lookup(&self, table: &TableDescriptor) -> Result<Option<LookupKind>>;

    /// Opens a table with [`LookupKind::ByKey`], to fetch `columns` by `key`.
    fn open_keyed_lookup(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        _columns: SchemaRef,
        _key: Schema,
    ) -> Result<Arc<dyn KeyedSource>> {
        Err(not_keyed(table))
    }
}

pub(crate) fn not_keyed(table: &TableDescriptor) -> Error {
    Error::Internal(format!("table {} does not support lookups by key", table.path))
}

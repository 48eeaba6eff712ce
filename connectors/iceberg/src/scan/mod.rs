//! Reading: from a snapshot and a query's filters to the list of files that `thalweg-files` scans.

mod columns;
mod predicate;
mod deletes;
mod file_set;
mod cursor;
mod stream;
mod file_groups;
mod provider;

pub use self::{
    columns::ResolvedColumns,
    predicate::Predicate,
    provider::{IcebergTable, open_scan},
    stream::open_reader,
};

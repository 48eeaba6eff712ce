//! What the connectors of databases share: filter pushdown, scan planning, a buffered sink and TLS.

#![forbid(unsafe_code)]

pub mod predicate;
pub mod table;
pub mod changes;
pub mod buffer;

pub use datafusion::{catalog::TableProvider, common::ScalarValue, execution::SendableRecordBatchStream};

//! This crate's physical plan nodes, and the serialization of fragments.
//!
//! The nodes do no I/O themselves. A worker registers implementations of [`OpenExchange`] and [`OpenSource`]
//! in the session config of the task that runs the fragment.

pub mod scan_filter;
pub mod connector_source;
pub mod exchange_source;
pub mod key_filter;
pub mod runtime_filtered_scan;
mod shared;
pub mod union;
mod inserted_rows;
mod term_input;
mod violations;
mod verdict;

pub mod splits;
mod nesting;
mod flat_plan;
mod frame_codec;
pub mod codec;
pub mod own_partition;

pub use connector_source::{ConnectorReader, ConnectorScan, ConnectorSourceExec, OpenSource, SKIPPED_ROWS};
pub use exchange_source::{Channel, ExchangeReader, ExchangeSourceExec, OpenExchange};
pub use inserted_rows::{InsertedRows, InsertedRowsVertex};
pub use nesting::TOO_DEEP;
pub use own_partition::own_partition;
pub use runtime_filtered_scan::RuntimeFilteredScanExec;
pub use scan_filter::{Condition, ScanFilter};
pub use shared::SharedExec;
pub use splits::put_splits;
pub use term_input::{term_input, term_input_index};
pub use union::PartitionwiseUnionExec;
pub use verdict::VerdictExec;
pub use violations::ViolationsExec;

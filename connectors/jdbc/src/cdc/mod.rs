//! The connectors `mysql-cdc` and `postgres-cdc`: a table as it is, and then each change, exactly once.
//!
//! `snapshot` has the method, without I/O. `capture` runs it in a task of its own against a `ChangeLog`, and
//! `reader` hands that task's rows and positions to the job.

mod options;
mod snapshot;
mod backfill;
mod checksums;
mod state;
mod tables;
mod synced_tables;
mod slots;
mod keys;
mod output;
mod capture;
mod reader;
mod connector;

pub use connector::CdcConnector;

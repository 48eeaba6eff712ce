//! Watched directories (`source.monitor-interval`): unbounded tables that read each new file once.
//!
//! Every subtask looks for changes at the same wall-clock instants, and reads the files assigned to it in
//! order of modification time. Files are identified by path. One that changes after it was read is read
//! again, without the rows that were emitted.

mod closing;
mod tree;
mod file_rows;
mod reading;
mod reader;

pub use self::reader::open_reader;

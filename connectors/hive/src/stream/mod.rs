//! Follows a table (`streaming-source.enable`): reads each file of each registered partition once.
//!
//! A partition belongs to the subtask that its name hashes to. Known partitions are listed again too, because a
//! streaming sink goes on adding files to a partition that it has registered.

mod digest;
mod progress;
mod monitor;
mod compaction;
mod reader;
mod unpartitioned;

pub use self::{monitor::start_offset, reader::open_reader, unpartitioned::watched_directory};

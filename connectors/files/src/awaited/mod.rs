//! Looks for the data that scheduled runs wait for: paths, files and partitions. It reads no file, and lists
//! only the directories that a pattern leads into, because the same question comes again every second.

mod walk;
mod paths;
mod partitions;
#[cfg(test)]
mod tests;

pub use self::{
    partitions::partitions,
    paths::{files, paths},
};

//! The encoding of rows in shuffle files (docs/internals/decisions/0057).

mod cursor;
mod numbers;
mod bytes;
mod strings;
mod columns;
mod format;
#[cfg(test)]
mod tests;

pub use format::{MEMORY_BYTES_MAX, PackedBlock, PackedFormat};

//! Encodes row groups. Flat columns of numbers and strings are encoded here, an array at a time. The Parquet
//! library encodes the other columns and the footer (docs/internals/decisions/0031).

mod hybrid;
mod codec;
mod bound;
mod output;
mod pages;
mod interner;
mod values;
mod numbers;
mod strings;
mod column;
mod row_group;
mod file;
#[cfg(test)]
mod tests;

pub use self::file::FileWriter;

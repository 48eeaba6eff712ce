//! Decodes flat Parquet columns, and filters their rows before they become Arrow arrays
//! (docs/internals/decisions/0041).
//!
//! A row group is read in windows of one batch. A column turns a window into one code for each row, which is
//! a position in its dictionary or in a plain page. Conditions narrow the window's rows down, by code if they
//! can. Only the rows that are left are looked up, and pages without any are not even decompressed.

mod snappy_numbers;
pub(crate) mod snappy;
mod unpack;
mod validity;
mod hybrid;
mod values;
mod pages;
pub(crate) mod selection;
mod column;
pub(crate) mod check;
mod rows;
pub(crate) mod fuzzing;
#[cfg(test)]
mod tests;

use parquet::errors::ParquetError;
pub use thalweg_plan::exec::Condition;

pub use self::{rows::Decoder, values::is_flat};

fn corrupt(what: &str) -> ParquetError {
    ParquetError::General(what.to_owned())
}

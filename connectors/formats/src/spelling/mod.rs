//! Spells the values of a column as text, for CSV and JSON.
//!
//! The text is the same as that of Arrow's formatter, which needs `fmt`, `strftime` or an allocation for each
//! value. Rare types and values, such as a year beyond 9999, are left to that formatter.

mod digits;
mod times;
mod numbers;
mod strings;
#[cfg(test)]
mod tests;

pub use self::{
    numbers::Numbers,
    strings::{Strings, has_any},
};

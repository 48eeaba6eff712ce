//! Converts the Rust values of programs to and from Arrow arrays.
//!
//! [`Row`] is the trait of everything that a stream carries or a state holds. Structs derive it.

#![forbid(unsafe_code)]

mod row;
mod time;
#[doc(hidden)]
pub mod derived;
mod scalars;
mod collections;

pub use row::{BadValue, Reader, Rereader, Row, describe, from_array, to_array};
pub use scalars::Decimal;
pub use thalweg_derive::Row;
pub use time::Timestamp;

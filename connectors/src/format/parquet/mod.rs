//! Parquet files. `decoding` reads flat columns, and DataFusion's scan all others. Both see a footer that this
//! module has vetted, and expressions that it has adapted to each file.

mod origin;
mod bounds;
mod amend;
pub(crate) mod int96;
mod calendar;
pub(crate) mod time;
mod adapter;
mod nested_views;
mod statistics;
mod footer;
mod cached;
pub(crate) mod scan;
pub(crate) mod decoding;
mod row_groups;
pub(crate) mod filtered_file;
mod encoding;
pub(super) mod writer;

pub(crate) use self::footer::{Columns, footers_for};
pub use self::footer::{Footer, footers, infer, read_options, sample};

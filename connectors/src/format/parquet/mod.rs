//! Parquet files. DataFusion's file scan reads them, through a footer that this module has vetted and with
//! expressions that it has adapted to each file.

mod origin;
mod bounds;
mod amend;
pub(crate) mod int96;
mod calendar;
pub(crate) mod time;
mod adapter;
mod statistics;
mod footer;
pub(crate) mod scan;
mod encoding;
pub(super) mod writer;

pub(crate) use self::footer::{Columns, footers_for};
pub use self::footer::{Footer, footers, infer, read_options, sample};

//! Parquet files. `decoding` reads flat columns, and DataFusion's scan all others. Both see a footer and pages
//! that this module has vetted, and expressions that it has adapted to each file.

mod origin;
mod leaves;
mod bounds;
mod offsets;
mod amend;
mod renaming;
mod text_columns;
pub(crate) mod delta_strings;
mod page_header;
mod fetched_pages;
pub mod int96;
mod calendar;
pub mod time;
mod nested_pruning;
mod adapter;
mod read_types;
mod statistics;
mod footer;
mod cached;
mod shared_footer;
pub mod scan;
pub mod decoding;
mod row_groups;
pub mod filtered_file;
pub mod single_file;
mod encoding;
mod decimals;
pub mod metrics;
pub mod writer;

pub use self::footer::{Columns, footers_for, stored_columns};
pub use self::footer::{Footer, footers, infer, read_options, sample};

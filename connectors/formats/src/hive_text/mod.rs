//! Hive's text format, which its `LazySimpleSerDe` defines: one row on each line, no quotes, and another
//! delimiter for each level of nesting.

mod syntax;
mod decode;
mod read;
mod encode;

pub use self::{
    encode::HiveTextWriter,
    read::{is_in_sequence_file, is_splittable, read, read_sequence_file},
};

//! Schema evolution: reads files whose columns differ from the table's in name, order, type or fields.

mod names;
mod types;
mod check;
mod union;
mod convert;
mod mapping;
pub mod retyped;

pub use self::{
    check::check,
    convert::adapt,
    types::{can_read, type_text},
    union::Union,
};
pub use self::{
    check::{check_columns, has_sql_type, listed, missing_columns, warn_missing},
    convert::{cast, convert, convert_batch, unfit},
    mapping::{ColumnMapping, MappedField, StoredField, cast_by_position, unmatched_name, with_stored_names},
    names::{has_unmatched, match_columns, match_fields},
    types::{children, map_leaves, with_children},
};

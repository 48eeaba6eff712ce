//! Rules that keep DataFusion's optimizer from rewrites that change a result. Each has a query in
//! `integration/sql/sets/optimizer.slt`, which shows whether a newer DataFusion still needs it.

mod having;
mod in_lists;
mod null_safe_keys;
mod padded_columns;

pub use having::PushDownFilterAboveTotals;
pub use in_lists::SeparateInLists;
pub use null_safe_keys::NullSafeKeys;
pub use padded_columns::PaddedColumns;

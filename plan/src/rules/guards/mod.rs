//! Rules that keep DataFusion's optimizer from rewrites that change a result. Each has a query in
//! `integration/sql/sets/optimizer.slt` or `integration/sql/columnar/pushdown.slt`, which shows whether a
//! newer DataFusion still needs it.

mod column_names;
mod filters;
mod in_lists;
mod keys;
mod not_in;
mod null_safe_keys;
mod padded_columns;
mod orderings;
mod statistics;

pub use column_names::GuardedFilterPushdown;
pub use filters::GuardedPushDownFilter;
pub use in_lists::SeparateInLists;
pub use keys::{RemoveFalseKeys, remove_false_keys};
pub use not_in::NotInWithoutNulls;
pub use null_safe_keys::NullSafeKeys;
pub use orderings::SoundOrderings;
pub use padded_columns::PaddedColumns;
pub use statistics::GuardedAggregateStatistics;

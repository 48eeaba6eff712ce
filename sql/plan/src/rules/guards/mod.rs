//! Rules that keep DataFusion's optimizer from rewrites that change a result. Each has a query in
//! `integration/sql` (`sets/optimizer.slt`, `columnar/pushdown.slt` or `optimizer`), which shows whether a
//! newer DataFusion still needs it.

mod column_names;
mod empty_unions;
mod equalities;
mod filters;
mod called_columns;
mod lenient;
mod fallible_filters;
mod fallible_branches;
mod fallible_operands;
mod fallible_keys;
mod projections;
mod floats;
mod in_lists;
mod keys;
mod not_in;
mod null_peers;
mod null_safe_keys;
mod padded_columns;
mod orderings;
mod simplifications;
mod statistics;
mod windows;

pub use called_columns::CalledColumns;
pub use column_names::GuardedFilterPushdown;
pub use empty_unions::GuardedEmptyRelations;
pub use equalities::ColumnsFirst;
pub use fallible_filters::OrderedPushDownFilter;
pub use fallible_keys::FallibleKeys;
pub use fallible_operands::FallibleOperands;
pub use filters::GuardedPushDownFilter;
pub use floats::{CanonicalFloats, canonical_operands, with_canonical_keys};
pub use in_lists::SeparateInLists;
pub use keys::{RemoveFalseKeys, remove_false_keys};
pub use not_in::NotInWithoutNulls;
pub use null_peers::NullPeers;
pub use null_safe_keys::NullSafeKeys;
pub use orderings::SoundOrderings;
pub use padded_columns::{PaddedColumns, hide_properties};
pub use projections::GuardedProjectionPushdown;
pub use simplifications::SoundSimplifications;
pub use statistics::GuardedAggregateStatistics;
pub use windows::{GuardedWindowLimits, SoundWindows};

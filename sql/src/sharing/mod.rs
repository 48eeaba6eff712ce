//! What the binder and the planner both need to compute a query once for several readers.
//!
//! A bound plan has a copy of a view, a `WITH` query or a subquery's outer rows for each reader. The binder
//! gives the copies one `mark`. Unless they are `repeatable`, the planner replaces them with one query.

pub mod mark;
pub mod repeatable;

use thalweg_graph::{
    Options,
    options::{LEGACY_PLAN, LEGACY_STATE, LEGACY_VOLATILE_KEYS},
};

/// Returns whether a stream must keep its copies, because the state that it restores was written that way.
pub fn keeps_copies(options: &Options) -> bool {
    let is_set = options.0.contains_key(LEGACY_PLAN.name);
    // State without volatile keys is older than shared queries.
    let key = if is_set { &LEGACY_PLAN } else { &LEGACY_VOLATILE_KEYS };
    options.get(key).unwrap_or_default() || options.get(&LEGACY_STATE).unwrap_or_default()
}

//! What the binder and the planner both need to compute a query once for several readers.
//!
//! A bound plan has a copy of a view, a `WITH` query or a subquery's outer rows for each reader. The binder
//! gives the copies one `mark`. Unless they are `repeatable`, the planner replaces them with one query.

pub mod changing_table;
pub mod mark;
pub mod repeatable;

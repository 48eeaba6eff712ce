//! Decorrelates the subqueries that DataFusion refuses or gets wrong.
//!
//! DataFusion pulls a subquery's correlated predicates up into a join condition. That is the cheapest plan,
//! and `pull_up` decides whether it is right. Every other subquery is evaluated for each distinct combination
//! of the outer values that it reads, its `domain`, and the result is joined back on those values.
//!
//! A correlation by an inequality would make that quadratic. In a batch job, `as_window` and `running` turn its
//! common forms into window functions.

pub mod outer_references;
mod pull_up;
mod correlation;
mod running;
mod as_window;
mod domain;
mod prepare;
mod fallible;
mod guards;
mod join_conditions;
mod rewriter;

pub use outer_references::of as outer_columns;
pub use prepare::{prepare, quantified};
pub use pull_up::{has_subquery, subquery_of};
pub use rewriter::{PairwiseSubqueries, add_guards, rewrite};

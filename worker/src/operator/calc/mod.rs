//! Stateless filters and projections, like Flink's `Calc`.
//!
//! The planner's steps are rewritten here and not in the plan, because the text of a streaming plan
//! identifies its state.

mod step;
mod share;
mod narrow;
mod operator;
#[cfg(test)]
mod tests;

pub use operator::Calc;

//! Marker nodes that carry a query hint from binding to the code that applies it.
//!
//! The streaming planner reads state TTL hints from the logical node (`node`). The batch optimizer reads join
//! hints from the physical node (`exec`).

mod exec;
mod node;

pub use exec::{HintPlanner, HintedExec};
pub use node::{HintedNode, JoinStrategy, JoinStrategyHint, RelationHint};

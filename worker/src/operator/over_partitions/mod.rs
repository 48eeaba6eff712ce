//! General `OVER` functions, evaluated by running a DataFusion window plan on the affected partitions.
//!
//! [`SettledOver`] handles functions that only look backwards in event time but have no running form, such as
//! those with `EXCLUDE`, and legacy plans. It emits each row once, after the watermark has passed it.
//!
//! [`OverPartitions`] handles all others. It emits rows immediately and updates them later. It stores the
//! rows exactly as emitted in order to retract them, because a recomputation may order ties differently.

mod partitions;
mod state;
mod reach;
mod operator;
mod settled;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod settled_tests;

pub use operator::{OverPartitions, Shape};
pub use reach::FrameReach;
pub use settled::{SettledOver, SettledShape};

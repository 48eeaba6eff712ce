//! Functions with `OVER (PARTITION BY ... ORDER BY event_time)` and frames that end at the current row.
//!
//! [`Over`] buffers rows until the watermark passes them and then processes them in time order. `frame`
//! defines the frames, `partitions` holds each key's rows and running aggregates, and `spill` moves rows to
//! disk. [`OverByArrival`] uses the same state for processing time.

mod frame;
mod frame_rows;
mod running;
mod totals;
mod picks;
mod distinct;
mod tie_breakers;
mod partitions;
mod operator;
mod entries;
mod checkpoint;
mod spill;
mod by_arrival;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod state_tests;

pub use by_arrival::OverByArrival;
pub use frame::{Frame, Function, functions_of};
pub(super) use frame::{window_exprs, window_function};
pub use operator::{Over, Shape};

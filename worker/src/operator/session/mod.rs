//! Session windows: runs of rows with the same key that are at most a gap apart.
//!
//! `sessions` tracks the open sessions and merges two when a row bridges them. [`SessionAggregate`] keeps
//! aggregates per session, and [`AssignSessions`] keeps the rows.
//!
//! A row exactly one gap after the last row still extends the session. A session therefore closes only when
//! the watermark reaches `window_end`, 1 ms after its `window_time`. Both operators delay the watermark by 1
//! ms so that their output is not late.

mod keys;
mod sessions;
mod aggregate;
mod assign;
#[cfg(test)]
mod tests;

pub use aggregate::SessionAggregate;
pub use assign::{AssignSessions, Shape};
pub use keys::Keys;

use crate::watermark::Watermark;

/// Returns the output watermark of a session operator.
fn output_watermark(watermark: Watermark) -> Watermark {
    if watermark == Watermark::END { watermark } else { Watermark(watermark.0.saturating_sub(1)) }
}

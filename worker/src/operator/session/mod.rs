//! Session windows: sequences of rows with the same key that are at most a gap apart.
//!
//! [`SessionWindows`] keeps them in keyed state, with aggregates or rows as their [`SessionContent`].
//!
//! A row exactly one gap after the last row still extends the session. A session therefore closes only when
//! the watermark reaches `window_end`, 1 ms after its `window_time`. The operator delays the watermark by 1
//! ms so that its output is not late.
//!
//! A session has its rows in order of arrival. A row that merges two sessions follows all rows of the one
//! that was opened first, and then all of the other.

mod encoded_rows;
mod stored_key;
mod sessions;
mod store;
mod runs;
mod content;
mod operator;
mod flush;
mod buffer_table;
mod restore;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod order_tests;

pub use content::SessionContent;
pub use operator::{SessionOptions, SessionWindows};

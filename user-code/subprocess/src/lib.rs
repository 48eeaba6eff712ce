//! Runs users' code in child processes, so that a crash, an endless loop or a leak takes nothing else down.
//!
//! A [`Child`] answers one request at a time on its standard input, which is a socket. Requests and responses
//! are [`frame`]s. The child notes the row that it works on in a [`Progress`] file, from which the parent
//! learns whether it moves, and where it was when it died. Its output goes to the log, up to a limit.

pub mod frame;
pub mod rows;
mod progress;
mod output;
mod cancel;
mod child;
mod command;

pub use cancel::{IsCancelled, is_cancelled, unless_cancelled};
pub use child::{Child, Error, Fault, Limits, resident_bytes};
pub use command::{CommandEnd, PAUSE_MAX, run_command};
pub use progress::{PROGRESS_VARIABLE, Progress};

//! Pins the test master to the real one's status codes, texts and behaviour, through its HTTP API alone.

// Test helpers may unwrap: a panic fails the test.
#![allow(clippy::unwrap_used)]

mod scheduler;

mod refusals;
mod encodings;
mod offers;
mod tasks;
mod faults;

//! The planner's tests. They are one program, because each program links DataFusion again.

// Test helpers may unwrap, because a panic fails the test.
#![allow(clippy::unwrap_used)]

mod cut;
mod flink_answers;
mod functions_doc;

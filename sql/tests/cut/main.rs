//! Splits plans into fragments and runs them without a network. The results must equal those of the unsplit
//! plan.

// Test helpers may unwrap, because a panic fails the test.
#![allow(clippy::unwrap_used)]

mod driver;
mod fixture;
mod graphs;
mod key_edges;
mod operators;
mod tpch;

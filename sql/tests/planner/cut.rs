//! Splits plans into fragments and runs them without a network. The results must equal those of the unsplit
//! plan.

mod driver;
mod fixture;
mod graphs;
mod key_edges;
mod operators;
mod tpch;

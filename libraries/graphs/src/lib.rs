//! Graph algorithms over partitioned edges, by the definitions of LDBC Graphalytics.
//!
//! Loading replaces each id with its rank among all ids, the *vertex number*. The algorithms therefore work
//! on `u32`s and arrays, and the smallest number is the smallest id. Each subtask *owns* a range of numbers,
//! and has *mirrors* of the other vertices that its edges touch.

#![forbid(unsafe_code)]

mod messages;
mod keys;
mod interner;
mod ranges;
mod mirrors;
mod dictionary;
mod edges;
mod chunk;
mod shuffle;
mod adjacency;
mod union_find;
mod components;
mod label_propagation;
mod pagerank;
mod distance_queue;
mod shortest_paths;
mod triangles;
mod algorithm;
mod stream_components;
#[cfg(test)]
mod tests;

pub use algorithm::{Algorithm, GraphIteration};
pub use keys::VertexId;
pub use pagerank::Termination;
pub use stream_components::StreamComponents;

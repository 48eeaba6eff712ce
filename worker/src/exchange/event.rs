//! The elements that flow in order from task to task: batches of rows and control signals.

use arrow::array::RecordBatch;
use serde::{Deserialize, Serialize};
use thalweg_graph::checkpoint::Barrier;

use crate::watermark::Watermark;

/// One element of a stream between two tasks.
#[derive(Debug, Clone)]
pub enum Event {
    Rows(RecordBatch),
    Signal(Signal),
}

/// A control element that travels in order with the rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// The producer's watermark has advanced.
    Watermark(Watermark),
    /// The producer is idle, so consumers should not wait for its watermark.
    Idle,
    /// A checkpoint barrier. Everything before it belongs to the checkpoint.
    Barrier(Barrier),
}

//! The elements that flow in order from task to task: batches of rows and control signals.

use arrow::array::RecordBatch;
use serde::{Deserialize, Serialize};
use thalweg_graph::{VertexId, checkpoint::Barrier};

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
    /// Ends the producer's idleness.
    Announcement(Announcement),
    /// The snapshot of a log's table begins or ends. Only the edge of that table has it.
    Snapshot { is_running: bool },
}

/// Says that a source is going to emit a watermark.
///
/// A source sends `i64::MIN` before it is first idle, and each task passes new announcements on. So a consumer
/// knows which inputs have the source's rows. One that lacks the newest announcement does not count as idle,
/// because rows may be on their way, or may wait for that watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The source's vertex.
    pub source: VertexId,
    /// Its subtask, or the table of a log. `None` if all subtasks poll one table, and share its watermark.
    pub part: Option<u32>,
    /// Grows with each announcement. For a polled table it is the watermark.
    pub sequence: i64,
}

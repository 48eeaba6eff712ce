//! The input of a streaming task: either a source or the edges from upstream tasks.

mod alignment;
mod batch_size;
mod joint_start;
mod edges;
mod progress;
mod plan_reader;
mod table_watermark;
mod source;

use std::time::Duration;

use arrow::array::RecordBatch;
use thalweg_graph::checkpoint::Barrier;

pub use self::{
    alignment::Alignment,
    edges::EdgeInput,
    joint_start::{ProducerStreams, start_together},
    plan_reader::{PlanReader, PlannedSplit, check_ranges},
    progress::FileCheck,
    source::{SourceInput, Timing},
    table_watermark::TableWatermark,
};
use super::ended::TaskError;
use crate::{
    exchange::event::Announcement,
    operator::traits::{Side, SplitChange},
    watermark::TimeChange,
};

/// One element of a streaming task's input.
#[derive(Debug)]
pub enum InputElement {
    Rows(Side, RecordBatch),
    /// The combined watermark advanced, or all inputs became idle.
    Time(TimeChange),
    /// A source split started, produced rows, became idle or finished.
    Split(SplitChange),
    /// A new announcement, which goes to the consumers without passing the operators.
    Announcement(Announcement),
    /// A barrier has arrived on every input.
    Barrier {
        barrier: Barrier,
        /// The time between its arrival on the first and on the last input.
        alignment: Duration,
    },
}

/// The input that feeds an operator chain.
pub enum TaskInput {
    Source(SourceInput),
    Edges(EdgeInput),
}

impl TaskInput {
    /// Returns the number of producers. A source counts as one.
    pub fn producers(&self) -> usize {
        match self {
            TaskInput::Source(_) => 1,
            TaskInput::Edges(edges) => edges.producers(),
        }
    }

    /// Returns the next element, or `None` at the end of the input. This method is cancel safe.
    pub async fn next(&mut self) -> Result<Option<InputElement>, TaskError> {
        match self {
            TaskInput::Source(source) => source.next().await,
            TaskInput::Edges(edges) => edges.next().await,
        }
    }
}

//! Fans out one stream's rows and signals (watermarks, idle markers and barriers) to the task's output edges,
//! and to its sink or the client. A stream is a streaming task's operator chain or one partition of a batch
//! plan.

use std::{sync::Arc, time::Duration};

use arrow::array::RecordBatch;
use datafusion::execution::TaskContext;
use futures::{Stream, StreamExt as _};
use thalweg_connector_core::sink::Prepared;
use thalweg_graph::{EdgeId, checkpoint::Barrier, table::Committable};
use tokio::time::{Instant, timeout_at};

use super::{ended::TaskError, result_output::ResultOutput};
use crate::{
    counters::TaskCounters,
    exchange::{
        event::Signal,
        result_partition::{PartitionWriter, ResultPartition},
        subpartition_queue::Demand,
    },
    upsert::UpsertWriter,
    watermark::Watermark,
};

/// If aborting a sink takes longer, the cleanup is left to the abort of the whole job.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);

/// All destinations of one stream's rows.
pub struct StreamOutput {
    edges: Vec<PartitionWriter>,
    /// The id of each of `edges`, and whether its consumer still wanted rows when it last got some of its own.
    demands: Vec<(EdgeId, Demand)>,
    /// The side output for late rows.
    late: Option<PartitionWriter>,
    last: LastOutput,
    counters: Arc<TaskCounters>,
}

/// Flushes an output whose rows have been buffered for too long while the stream waits for input.
pub struct BufferTimeout {
    timeout: Duration,
    buffered_since: Option<Instant>,
}

impl BufferTimeout {
    /// Creates a timer that lets rows stay buffered for `timeout`.
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, buffered_since: None }
    }

    /// Waits for the next item, and flushes `output` if the timeout expires first.
    pub async fn next<S: Stream + Unpin>(
        &mut self,
        items: &mut S,
        output: &mut StreamOutput,
    ) -> Result<Option<S::Item>, TaskError> {
        if output.holds_back() {
            let since = *self.buffered_since.get_or_insert_with(Instant::now);
            if let Ok(next) = timeout_at(since + self.timeout, items.next()).await {
                return Ok(next);
            }
            output.flush().await?;
        }
        self.buffered_since = None;
        Ok(items.next().await)
    }
}

/// The destination of rows that leave the job at this task.
pub enum LastOutput {
    /// The task writes only to edges.
    None,
    Sink(UpsertWriter),
    /// The rows go to the client.
    Result(Arc<ResultOutput>),
}

impl StreamOutput {
    /// Creates a writer for each of `edges`. The edge named by `late` receives only late rows.
    pub fn new(
        edges: &[Arc<ResultPartition>],
        late: Option<EdgeId>,
        last: LastOutput,
        context: &TaskContext,
        counters: Arc<TaskCounters>,
    ) -> Result<Self, TaskError> {
        let (late_edges, edges): (Vec<_>, Vec<_>) = edges.iter().partition(|edge| Some(edge.edge()) == late);
        let late = late_edges.first().map(|edge| edge.writer(context)).transpose()?;
        let demands = edges.iter().map(|edge| (edge.edge(), Demand::Wanted)).collect();
        let edges = edges.into_iter().map(|edge| edge.writer(context)).collect::<Result<_, _>>()?;
        Ok(Self { edges, demands, late, last, counters })
    }

    /// Bounds the rows in flight on each edge by the consumers' credits, and until those come by
    /// `first_rows`.
    pub fn limit_rows(&mut self, first_rows: usize) {
        self.edges.iter_mut().chain(&mut self.late).for_each(|edge| edge.limit_rows(first_rows));
    }

    /// Returns the [`PartitionWriter::channels`] of all edges.
    pub fn channels(&self) -> impl Iterator<Item = (u64, u64)> {
        self.edges.iter().chain(&self.late).flat_map(PartitionWriter::channels)
    }

    /// Writes a batch to every destination. Returns `Demand::Over` if no destination wants more.
    pub async fn write(&mut self, batch: RecordBatch) -> Result<Demand, TaskError> {
        let mut demand = if self.edges.is_empty() { Demand::Wanted } else { Demand::Over };
        for edge in &mut self.edges {
            if edge.write(batch.clone()).await? == Demand::Wanted {
                demand = Demand::Wanted;
            }
        }
        // All edges get the rows first: a self-join takes neither input's first rows without the other's.
        for edge in &mut self.edges {
            edge.wait_for_room().await;
        }
        match &mut self.last {
            LastOutput::None => return Ok(demand),
            LastOutput::Sink(writer) => {
                self.counters.records_out.add(batch.num_rows() as u64);
                self.counters.sink_wait.count_waits(writer.write(batch)).await?;
            }
            LastOutput::Result(output) => {
                self.counters.records_out.add(batch.num_rows() as u64);
                let bytes = output.write(&batch).await?;
                self.counters.bytes_out.add(bytes);
            }
        }
        Ok(Demand::Wanted)
    }

    /// Writes a batch to one edge. Returns `Demand::Over` if no edge wants more.
    pub async fn write_to(&mut self, id: EdgeId, batch: RecordBatch) -> Result<Demand, TaskError> {
        for (edge, (_, demand)) in self.edges.iter_mut().zip(&mut self.demands).filter(|(_, own)| own.0 == id)
        {
            *demand = edge.write(batch.clone()).await?;
            edge.wait_for_room().await;
        }
        let is_wanted = self.demands.iter().any(|(_, demand)| *demand == Demand::Wanted);
        Ok(if is_wanted { Demand::Wanted } else { Demand::Over })
    }

    /// Sends a signal to the consumer of one edge.
    pub async fn signal_to(&mut self, id: EdgeId, signal: Signal) -> Result<(), TaskError> {
        for (edge, _) in self.edges.iter_mut().zip(&self.demands).filter(|(_, own)| own.0 == id) {
            edge.signal(signal.clone()).await?;
        }
        Ok(())
    }

    /// Writes late rows to the side output, if there is one.
    pub async fn write_late(&mut self, batch: RecordBatch) -> Result<(), TaskError> {
        if let Some(late) = &mut self.late {
            let _demand = late.write(batch).await?;
            late.wait_for_room().await;
        }
        Ok(())
    }

    /// Sends a signal downstream after all earlier rows. A sink is informed of watermarks and idleness.
    pub async fn signal(&mut self, signal: Signal) -> Result<(), TaskError> {
        if let LastOutput::Sink(writer) = &mut self.last {
            match &signal {
                Signal::Watermark(Watermark(reached_ms)) => writer.inner.event_time(Some(*reached_ms)),
                Signal::Idle => writer.inner.event_time(None),
                Signal::Barrier(_) | Signal::Announcement(_) | Signal::Snapshot { .. } => {}
            }
        }
        for edge in self.edges.iter_mut().chain(&mut self.late) {
            edge.signal(signal.clone()).await?;
        }
        Ok(())
    }

    /// Forwards a barrier after all earlier rows, and returns the sink's prepared commit. `completed` is the
    /// newest checkpoint that is known to be complete.
    pub async fn barrier(&mut self, barrier: &Barrier, completed: u64) -> Result<Prepared, TaskError> {
        self.signal(Signal::Barrier(barrier.clone())).await?;
        match &mut self.last {
            LastOutput::Sink(writer) => {
                Ok(self.counters.sink_wait.count_waits(writer.barrier(barrier, completed)).await?)
            }
            LastOutput::None | LastOutput::Result(_) => Ok(Prepared::default()),
        }
    }

    /// Returns whether rows are buffered that a consumer may be waiting for.
    pub fn holds_back(&self) -> bool {
        let result = matches!(&self.last, LastOutput::Result(result) if result.holds_back());
        let sink = matches!(&self.last, LastOutput::Sink(writer) if writer.has_buffered_rows());
        result || sink || self.edges.iter().chain(&self.late).any(PartitionWriter::holds_back)
    }

    /// Sends the rows buffered for edges, for an undo log, and for a client that reads a live result.
    pub async fn flush(&mut self) -> Result<(), TaskError> {
        for edge in self.edges.iter_mut().chain(&mut self.late) {
            edge.flush().await?;
        }
        match &mut self.last {
            LastOutput::Sink(writer) => Ok(self.counters.sink_wait.count_waits(writer.flush()).await?),
            LastOutput::Result(result) if result.holds_back() => result.flush().await,
            _ => Ok(()),
        }
    }

    /// Flushes the outputs, finishes the sink and returns its committable.
    pub async fn finish(mut self) -> Result<Option<Committable>, TaskError> {
        self.flush().await?;
        let LastOutput::Sink(writer) = self.last else { return Ok(None) };
        let outcome = self.counters.sink_wait.count_waits(writer.finish()).await?;
        self.counters.bytes_out.add(outcome.bytes_written);
        Ok(outcome.committable)
    }

    /// Discards the sink's staged output.
    pub async fn abort(self) {
        let LastOutput::Sink(writer) = self.last else { return };
        if tokio::time::timeout(ABORT_TIMEOUT, writer.inner.abort()).await.is_err() {
            tracing::warn!("a sink did not discard its staged output within {} s", ABORT_TIMEOUT.as_secs());
        }
    }
}

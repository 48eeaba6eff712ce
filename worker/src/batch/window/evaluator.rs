//! Takes sorted batches, and returns each with its results as soon as the rows of its frames have arrived.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch},
    datatypes::SchemaRef,
};
use datafusion::{error::Result, physical_expr::PhysicalExprRef};

use super::{
    backlog::{Backlog, SharedReservation},
    bound::Bound,
    boundaries::{Boundaries, CurrentBatch},
    calls::Calls,
    kernel::Kernel,
    range::RangeSearch,
};
use crate::batch::{keys, run::Run};

/// The state of one run of a window.
pub struct Evaluator {
    /// The input columns, followed by whether a row starts a partition, and whether a group of peers.
    waiting: Backlog,
    partitions: Boundaries,
    peers: Boundaries,
    /// Calls share equal bounds.
    bounds: Vec<Bound<RangeSearch>>,
    calls: Vec<RunningCall>,
    schema: SchemaRef,
    run: Run,
}

struct RunningCall {
    arguments: Vec<PhysicalExprRef>,
    /// The indexes of the frame's bounds.
    frame: [usize; 2],
    kernel: Box<dyn Kernel>,
}

impl Evaluator {
    /// Starts with no rows. `schema` has the input columns, and one for each call.
    pub fn new(calls: &Calls, schema: &SchemaRef, run: Run) -> Result<Self> {
        let (memory, mut bounds, mut running) =
            (SharedReservation::new(&run), Vec::<&Bound>::new(), Vec::new());
        for call in &calls.calls {
            let frame = call.frame.each_ref().map(|bound| {
                bounds.iter().position(|known| *known == bound).unwrap_or_else(|| {
                    bounds.push(bound);
                    bounds.len() - 1
                })
            });
            running.push(RunningCall {
                arguments: call.arguments.clone(),
                frame,
                kernel: call.kernel(&memory)?,
            });
        }
        Ok(Self {
            waiting: Backlog::new(&memory),
            partitions: Boundaries::new(calls.partition_by.clone()),
            peers: Boundaries::new(calls.order_by.iter().map(|key| Arc::clone(&key.expr)).collect()),
            bounds: bounds.iter().map(|bound| bound.start(&memory)).collect(),
            calls: running,
            schema: Arc::clone(schema),
            run,
        })
    }

    /// Adds the next batch.
    pub fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let _busy = self.run.busy();
        let partition_starts = self.partitions.push(batch, None)?;
        let peer_starts = self.peers.push(batch, Some(&partition_starts))?;
        let starts = [partition_starts, peer_starts];
        for bound in &mut self.bounds {
            bound.push(batch, &starts)?;
        }
        for call in &mut self.calls {
            call.kernel.push(keys::columns(&call.arguments, batch)?)?;
        }
        let starts = starts.map(|it| Arc::new(BooleanArray::new(it, None)) as ArrayRef);
        self.waiting.push(&[batch.columns(), &starts].concat())
    }

    /// Ends the input, which makes all batches ready.
    pub fn finish(&mut self) {
        self.partitions.finish();
    }

    /// Returns the oldest batch with its results, if it is ready.
    pub fn pop(&mut self) -> Result<Option<RecordBatch>> {
        let Some(rows) = self.waiting.oldest().filter(|rows| self.is_ready(rows.end)) else {
            return Ok(None);
        };
        let _busy = self.run.busy();
        let (_, mut columns) = self.waiting.block(rows.start)?;
        self.waiting.release_before(rows.end);
        let starts = columns.split_off(columns.len() - 2);
        let partitions = self.partitions.pop(&rows, starts[0].as_boolean().values());
        let peers = self.peers.pop(&rows, starts[1].as_boolean().values());
        let moves_back = self.bounds.iter().any(Bound::moves_back);
        let kept_from = if moves_back { partitions.starts[rows.len() - 1] } else { usize::MAX };
        let current = CurrentBatch { rows, partitions, peers, kept_from };
        let bounds = self.bounds.iter_mut().map(|bound| bound.pop(&current)).collect::<Result<Vec<_>>>()?;
        for RunningCall { frame: [start, end], kernel, .. } in &mut self.calls {
            columns.push(kernel.compute(&current, &bounds[*start], &bounds[*end])?);
        }
        Ok(Some(RecordBatch::try_new(Arc::clone(&self.schema), columns)?))
    }

    fn is_ready(&self, batch_end: usize) -> bool {
        let (later_rows, peers_have_ended) =
            (self.waiting.end() - batch_end, self.peers.have_ended(batch_end));
        self.partitions.have_ended(batch_end)
            || self.bounds.iter().all(|bound| bound.is_known(later_rows, peers_have_ended))
    }
}

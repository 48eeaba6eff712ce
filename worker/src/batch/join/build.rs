//! Reads a join's build side, and probes it. If the build side does not fit in memory, both sides are divided
//! into parts by key. The parts that fit are joined at once, and only the others go to disk.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use super::{
    runtime_filter::Reporter,
    spec::Join,
    spilled,
    table::{INDEX_BYTES_PER_ROW, Probe, Table},
};
use crate::batch::{
    held::BufferedBatches,
    partitioner::{PARTS, Partitioner, Parts},
    run::{Batches, Output, Run},
    spill_file::{SpillFile, Spilled},
};

/// A complete build side. One or more partitions probe it.
pub struct Build {
    /// All rows, or those of the resident parts.
    table: Table,
    /// The parts after the resident ones.
    spilled: Vec<Spilled>,
    probers: Mutex<Probers>,
    _reporter: Option<Reporter>,
}

struct Probers {
    running: usize,
    /// The spill file that all probers share.
    file: Option<Arc<SpillFile>>,
    /// The probe parts that finished probers have left to the last one.
    left_over: Vec<Vec<Spilled>>,
}

/// An input of a join.
pub struct Side {
    pub batches: Batches,
    pub schema: SchemaRef,
}

impl Build {
    /// Reads the build side, which `probers` partitions will probe.
    pub async fn read(
        join: Arc<Join>,
        side: Side,
        probers: usize,
        reporter: Option<Reporter>,
        run: Run,
    ) -> Result<Self> {
        let Side { mut batches, schema } = side;
        let mut held = BufferedBatches::new(Arc::clone(&schema), INDEX_BYTES_PER_ROW, &run);
        let (mut spilled, mut reporter) = (Vec::new(), reporter);
        while let Some(batch) = batches.try_next().await? {
            held.push(&batch)?;
            if held.is_full(&run) {
                reporter = None;
                let parts = divide(&join, held.take(), &mut batches, schema, &run).await?;
                parts
                    .resident
                    .into_iter()
                    .flat_map(BufferedBatches::into_batches)
                    .try_for_each(|batch| held.push(&batch))?;
                spilled = parts.spilled;
                break;
            }
        }
        drop(batches);
        let table = Table::new(&join, held, &run)?;
        if let Some(reporter) = &reporter {
            reporter.report(&table, &run).await?;
        }
        let probers = Mutex::new(Probers { running: probers, file: None, left_over: Vec::new() });
        Ok(Self { table, spilled, probers, _reporter: reporter })
    }

    /// Returns whether some rows are on disk. The output then does not follow the order of the probe side.
    pub fn has_spilled(&self) -> bool {
        !self.spilled.is_empty()
    }

    /// Emits the join with one partition of the probe side.
    pub async fn probe(
        self: Arc<Self>,
        join: &Join,
        side: Side,
        run: &Run,
        output: &mut Output,
    ) -> Result<()> {
        let mut parts = match self.has_spilled() {
            true => self.probe_resident(join, side, run, output).await?,
            false => self.probe_all(join, side, run, output).await.map(|()| Vec::new())?,
        };
        // Whether a build row has a match depends on all probe rows, so the last prober takes over the
        // others'.
        if join.build_alone().is_some() {
            let Some(all) = self.hand_over(parts) else { return Ok(()) };
            parts = all;
            self.table.finish(join, run, output).await?;
        }
        let build = self.spilled.clone();
        drop(self);
        spilled::join(join, build, parts, run, output).await
    }

    async fn probe_all(&self, join: &Join, mut side: Side, run: &Run, output: &mut Output) -> Result<()> {
        if self.table.is_empty() && join.drops_unmatched_probe_rows() {
            return Ok(());
        }
        while let Some(batch) = side.batches.try_next().await? {
            self.table.probe(join, &mut Probe::once(batch), run, output).await?;
        }
        Ok(())
    }

    /// Joins the probe rows of the resident parts, and returns the other parts.
    async fn probe_resident(
        &self,
        join: &Join,
        mut side: Side,
        run: &Run,
        output: &mut Output,
    ) -> Result<Vec<Spilled>> {
        let file = match &mut self.probers.lock().file {
            Some(file) => Arc::clone(file),
            none => Arc::clone(none.insert(SpillFile::create(side.schema, run)?)),
        };
        let resident = PARTS - self.spilled.len();
        let mut parts =
            Partitioner::new(&file, join.probe_keys.clone(), 0, run).with_resident(resident, 0, run);
        loop {
            let batch = side.batches.try_next().await?;
            let busy = run.busy();
            match &batch {
                Some(batch) => parts.push(batch)?,
                None => parts.flush()?,
            }
            drop(busy);
            for batch in parts.drain_resident() {
                self.table.probe(join, &mut Probe::once(batch), run, output).await?;
            }
            if batch.is_none() {
                return Ok(parts.finish()?.spilled);
            }
        }
    }

    /// Ends one prober. Returns the probe parts of all probers if it was the last.
    fn hand_over(&self, mut parts: Vec<Spilled>) -> Option<Vec<Spilled>> {
        let mut probers = self.probers.lock();
        probers.running -= 1;
        if probers.running > 0 {
            probers.left_over.push(parts);
            return None;
        }
        for others in probers.left_over.drain(..) {
            parts.iter_mut().zip(others).for_each(|(part, other)| part.extend(other));
        }
        Some(parts)
    }
}

async fn divide(
    join: &Join,
    first: BufferedBatches,
    rest: &mut Batches,
    schema: SchemaRef,
    run: &Run,
) -> Result<Parts> {
    let file = SpillFile::create(schema, run)?;
    let mut parts = Partitioner::new(&file, join.build_keys.clone(), 0, run).with_resident(
        PARTS,
        INDEX_BYTES_PER_ROW,
        run,
    );
    let mut batches = first.into_stream().chain(rest);
    while let Some(batch) = batches.try_next().await? {
        let _busy = run.busy();
        parts.push(&batch)?;
        parts.evict(run)?;
    }
    parts.flush()?;
    parts.evict(run)?;
    parts.finish()
}

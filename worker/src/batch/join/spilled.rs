//! Joins the parts of both sides that went to disk, one pair of parts at a time.
//!
//! The smaller part of a pair is the build side. If even that does not fit, both are divided again. A part
//! that does not shrink that way has few keys or none; it is joined in portions, each with a pass over the other part.
//!
//! If a shared build side spills, each thread reads all of it again. For a join that emits unmatched build
//! rows, one thread joins the spilled parts.

use std::sync::Arc;

use arrow::buffer::BooleanBuffer;
use datafusion::{error::Result, physical_expr::PhysicalExprRef};
use futures::TryStreamExt as _;

use super::{
    spec::Join,
    table::{INDEX_BYTES_PER_ROW, Probe, Table},
};
use crate::batch::{
    held::BufferedBatches,
    partitioner::Partitioner,
    run::{Output, Run},
    spill_file::{SpillFile, Spilled},
};

struct Pair {
    build: Spilled,
    probe: Spilled,
    level: u64,
    /// The size of the smaller side of the pair that this one was cut from.
    parent_bytes: usize,
}

/// Emits the join of each build part with the probe part at the same index.
pub async fn join(
    join: &Join,
    build: Vec<Spilled>,
    probe: Vec<Spilled>,
    run: &Run,
    output: &mut Output,
) -> Result<()> {
    let swapped = join.swapped();
    let mut waiting: Vec<Pair> = pairs(build, probe, 1, usize::MAX).collect();
    while let Some(Pair { build, probe, level, parent_bytes }) = waiting.pop() {
        let bytes = table_bytes(&build).min(table_bytes(&probe));
        if bytes > run.room_bytes() && bytes <= parent_bytes / 2 && !join.build_keys.is_empty() {
            let build = divide(build, &join.build_keys, level, run).await?;
            let probe = divide(probe, &join.probe_keys, level, run).await?;
            waiting.extend(pairs(build, probe, level + 1, bytes));
        } else if table_bytes(&build) == bytes {
            in_portions(join, &build, &probe, run, output).await?;
        } else {
            in_portions(&swapped, &probe, &build, run, output).await?;
        }
    }
    Ok(())
}

fn pairs(
    build: Vec<Spilled>,
    probe: Vec<Spilled>,
    level: u64,
    parent_bytes: usize,
) -> impl Iterator<Item = Pair> {
    build.into_iter().zip(probe).map(move |(build, probe)| Pair { build, probe, level, parent_bytes })
}

fn table_bytes(part: &Spilled) -> usize {
    part.bytes + part.rows * INDEX_BYTES_PER_ROW
}

async fn divide(part: Spilled, keys: &[PhysicalExprRef], level: u64, run: &Run) -> Result<Vec<Spilled>> {
    let file = SpillFile::create(Arc::clone(part.schema()), run)?;
    let mut parts = Partitioner::new(&file, keys.to_vec(), level, run);
    let mut batches = part.read();
    while let Some(batch) = batches.try_next().await? {
        let _busy = run.busy();
        parts.push(&batch)?;
    }
    Ok(parts.finish()?.spilled)
}

/// Loads as much of `build` as fits, probes it with all of `probe`, and repeats with the rest.
async fn in_portions(
    join: &Join,
    build: &Spilled,
    probe: &Spilled,
    run: &Run,
    output: &mut Output,
) -> Result<()> {
    if build.rows == 0 && join.drops_unmatched_probe_rows() {
        return Ok(());
    }
    let (mut build_batches, mut remaining) = (build.read(), build.rows);
    // For each probe batch, the rows that matched an earlier portion.
    let mut matched: Vec<BooleanBuffer> = Vec::new();
    loop {
        let mut held = BufferedBatches::new(Arc::clone(build.schema()), INDEX_BYTES_PER_ROW, run);
        while !held.is_full(run)
            && let Some(batch) = build_batches.try_next().await?
        {
            held.push(&batch)?;
        }
        remaining -= held.rows();
        let table = Table::new(join, held, run)?;
        let (mut batches, mut earlier) = (probe.read(), std::mem::take(&mut matched).into_iter());
        while let Some(batch) = batches.try_next().await? {
            let mut probe = Probe { is_last: remaining == 0, ..Probe::once(batch) };
            if let Some(earlier) = earlier.next() {
                probe.matched = earlier.iter().collect();
            }
            table.probe(join, &mut probe, run, output).await?;
            if !probe.is_last && join.probe_alone().is_some() {
                matched.push(probe.matched.into());
            }
        }
        table.finish(join, run, output).await?;
        if remaining == 0 {
            return Ok(());
        }
    }
}

//! The aggregate that emits each group once. If the groups do not fit in memory, it divides their states
//! into parts by key, and then aggregates each part in the same way. A part with only one group cannot be
//! divided, and goes to [`large_group`].

use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::error::Result;
use futures::TryStreamExt as _;

use super::{
    groups::{Aggregation, Groups},
    large_group,
};
use crate::batch::{
    held::{BufferedBatches, slices},
    partitioner::{PARTS, Partitioner, Parts},
    run::{Batches, Output, Run},
    spill_file::{SpillFile, Spilled},
};

/// Keys that are still together after this many divisions have the same hash.
const LEVEL_MAX: u64 = 8;

/// Emits the result of each group of `input`.
pub async fn aggregate(
    aggregation: &Aggregation,
    input: Batches,
    run: &Run,
    output: &mut Output,
) -> Result<()> {
    let merging = aggregation.merging()?;
    let mut waiting = vec![(input, 0)];
    while let Some((input, level)) = waiting.pop() {
        let aggregation = if level == 0 { aggregation } else { &merging };
        match group(aggregation, &merging, input, level, run).await? {
            Grouped::Whole(groups) => {
                let (results, _reservation) = groups.into_results()?;
                for batch in slices(results, run.batch_rows()) {
                    output.emit(batch).await;
                }
            }
            // The resident parts are aggregated first, which frees their memory for the others.
            Grouped::Divided(Parts { resident, spilled }) => {
                let parts = spilled
                    .iter()
                    .map(Spilled::read)
                    .chain(resident.into_iter().map(BufferedBatches::into_stream));
                waiting.extend(parts.map(|part| (part, level + 1)));
            }
            Grouped::OneGroup(states) => {
                let (result, _reservation) = large_group::result(&merging, &states, run).await?;
                output.emit(result).await;
            }
        }
    }
    Ok(())
}

enum Grouped<'a> {
    Whole(Groups<'a>),
    Divided(Parts),
    OneGroup(Spilled),
}

async fn group<'a>(
    aggregation: &'a Aggregation,
    merging: &Aggregation,
    mut input: Batches,
    level: u64,
    run: &Run,
) -> Result<Grouped<'a>> {
    let mut groups = Groups::new(aggregation, run)?;
    if !fill(&mut groups, aggregation, &mut input, level, run).await? {
        return Ok(Grouped::Whole(groups));
    }
    let (file, only_keys) =
        (SpillFile::create(Arc::clone(&merging.state_schema), run)?, merging.without_calls());
    let mut divider = Divider {
        parts: Partitioner::new(&file, merging.keys.clone(), level, run).with_resident(PARTS, 0, run),
        first_groups: Groups::new(&only_keys, run)?,
    };
    let mut has_more = true;
    loop {
        let reduces = groups.count() <= groups.rows / 2 && !aggregation.collects();
        let (states, reservation) = groups.into_states()?;
        slices(states, run.batch_rows()).try_for_each(|states| divider.push(&states, run))?;
        drop(reservation);
        if !has_more || (aggregation.merges && !reduces) {
            break;
        }
        groups = Groups::new(aggregation, run)?;
        has_more = fill(&mut groups, aggregation, &mut input, level, run).await?;
    }
    // Grouping these states before they are divided would hardly make them smaller.
    while has_more && let Some(states) = input.try_next().await? {
        divider.push(&states, run)?;
    }
    let parts = divider.parts.finish()?;
    if divider.first_groups.count() > 1 {
        return Ok(Grouped::Divided(parts));
    }
    let mut states = Spilled::new(&file);
    parts.spilled.into_iter().for_each(|part| states.extend(part));
    parts
        .resident
        .into_iter()
        .flat_map(BufferedBatches::into_batches)
        .try_for_each(|batch| states.append(&batch))?;
    Ok(Grouped::OneGroup(states))
}

/// Adds input until the groups must be spilled, and returns `true` then. Returns `false` at the end of the input.
async fn fill(
    groups: &mut Groups<'_>,
    aggregation: &Aggregation,
    input: &mut Batches,
    level: u64,
    run: &Run,
) -> Result<bool> {
    while let Some(batch) = input.try_next().await? {
        let _busy = run.busy();
        groups.add(&batch)?;
        if (groups.count() <= 1 && !aggregation.collects()) || level >= LEVEL_MAX {
            groups.reservation.try_resize(groups.bytes())?;
        } else if groups.count() > 0 && !groups.fits(run) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Divides states into parts, and finds out whether they belong to more than one group.
struct Divider<'a> {
    parts: Partitioner,
    first_groups: Groups<'a>,
}

impl Divider<'_> {
    fn push(&mut self, states: &RecordBatch, run: &Run) -> Result<()> {
        let _busy = run.busy();
        if self.first_groups.count() <= 1 {
            self.first_groups.add(states)?;
        }
        self.parts.push(states)?;
        self.parts.evict(run)
    }
}

//! The aggregate that emits each group once. If the groups do not fit in memory, it divides their states
//! into parts by key, and then aggregates each part in the same way.

use std::sync::Arc;

use datafusion::error::Result;
use futures::TryStreamExt as _;

use super::groups::{Aggregation, Groups};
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
        }
    }
    Ok(())
}

enum Grouped<'a> {
    Whole(Groups<'a>),
    Divided(Parts),
}

async fn group<'a>(
    aggregation: &'a Aggregation,
    merging: &Aggregation,
    mut input: Batches,
    level: u64,
    run: &Run,
) -> Result<Grouped<'a>> {
    let mut groups = Groups::new(aggregation, run)?;
    if !fill(&mut groups, &mut input, level, run).await? {
        return Ok(Grouped::Whole(groups));
    }
    let file = SpillFile::create(Arc::clone(&merging.state_schema), run)?;
    let mut parts = Partitioner::new(&file, merging.keys.clone(), level, run).with_resident(PARTS, 0, run);
    let mut has_more = true;
    loop {
        let reduces = groups.count() <= groups.rows / 2;
        divide(groups, &mut parts, run)?;
        if !has_more || (aggregation.merges && !reduces) {
            break;
        }
        groups = Groups::new(aggregation, run)?;
        has_more = fill(&mut groups, &mut input, level, run).await?;
    }
    // Grouping these states before they are divided would hardly make them fewer.
    while has_more && let Some(states) = input.try_next().await? {
        let _busy = run.busy();
        parts.push(&states)?;
        parts.evict(run)?;
    }
    Ok(Grouped::Divided(parts.finish()?))
}

/// Adds input until the groups must be spilled, and returns `true` then. Returns `false` at the end of the input.
async fn fill(groups: &mut Groups<'_>, input: &mut Batches, level: u64, run: &Run) -> Result<bool> {
    while let Some(batch) = input.try_next().await? {
        let _busy = run.busy();
        groups.add(&batch)?;
        if groups.count() <= 1 || level >= LEVEL_MAX {
            groups.reservation.try_resize(groups.bytes())?;
        } else if !groups.fits(run) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn divide(groups: Groups<'_>, parts: &mut Partitioner, run: &Run) -> Result<()> {
    let _busy = run.busy();
    let (states, _reservation) = groups.into_states()?;
    for batch in slices(states, run.batch_rows()) {
        parts.push(&batch)?;
        parts.evict(run)?;
    }
    Ok(())
}

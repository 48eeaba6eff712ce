//! The aggregate before an exchange. It only saves work for the final one, so it never spills: it may emit a
//! group's state any number of times.

use std::sync::Arc;

use datafusion::{error::Result, execution::async_try_stream};
use futures::{StreamExt as _, TryStreamExt as _};

use super::groups::{Aggregation, Groups};
use crate::batch::{
    held::slices,
    run::{Batches, Output, Run},
};

/// A table of this many groups outgrows the processor's cache, and must be useful to grow further.
const CACHED_GROUPS: usize = 64 << 10;
/// Rows are passed on ungrouped only after this many, because the first ones cannot find earlier groups.
const TRIAL_ROWS: usize = 128 << 10;
/// Collected values are emitted after this many rows. They are then put in order within the cache, and are
/// not held both here and in the final aggregate.
const COLLECTED_ROWS: usize = 256 << 10;

/// Returns states for the groups of `input`.
pub fn states(aggregation: Arc<Aggregation>, input: Batches, run: Run) -> Batches {
    async_try_stream(|mut output| async move { aggregate(&aggregation, input, &run, &mut output).await })
        .boxed()
}

async fn aggregate(
    aggregation: &Aggregation,
    mut input: Batches,
    run: &Run,
    output: &mut Output,
) -> Result<()> {
    let mut groups = Groups::new(aggregation, run)?;
    let rows_max = if aggregation.collects() { COLLECTED_ROWS } else { usize::MAX };
    let mut is_useless = false;
    while !is_useless && let Some(batch) = input.try_next().await? {
        let (busy, before) = (run.busy(), groups.count());
        groups.add(&batch)?;
        let is_full = !groups.fits(run) || groups.rows >= rows_max;
        let is_stale = groups.count() >= CACHED_GROUPS && is_rarely_hit(&groups.last_batch, before);
        let reduces = groups.count() <= groups.rows / 5 * 4;
        drop(busy);
        if is_full || (is_stale && (reduces || groups.rows >= TRIAL_ROWS)) {
            is_useless = !reduces;
            emit(std::mem::replace(&mut groups, Groups::new(aggregation, run)?), run, output).await?;
        }
    }
    while is_useless && let Some(batch) = input.try_next().await? {
        output.emit(groups.states_of_rows(&batch)?).await;
    }
    drop(input);
    emit(groups, run, output).await
}

/// Returns whether few rows belong to the first `earlier` groups. Then the keys are clustered or nearly
/// unique, and keeping those groups gains nothing.
fn is_rarely_hit(groups: &[usize], earlier: usize) -> bool {
    groups.iter().filter(|group| **group < earlier).count() < groups.len() / 8
}

async fn emit(groups: Groups<'_>, run: &Run, output: &mut Output) -> Result<()> {
    let (states, _reservation) = groups.into_states()?;
    for batch in slices(states, run.batch_rows()) {
        output.emit(batch).await;
    }
    Ok(())
}

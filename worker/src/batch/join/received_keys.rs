//! Drops rows before an exchange by the keys of joins in later vertices (docs/internals/decisions/0043).
//!
//! All subtasks of a vertex must drop the same keys, or an aggregate would see a part of a group. So nothing
//! here depends on time, on the order of arrival or on free memory.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::{
    common::internal_err,
    error::Result,
    execution::{SendableRecordBatchStream, async_try_stream},
};
use futures::{StreamExt as _, TryStreamExt as _, future::try_join_all};
use thalweg_plan::exec::{
    Channel, ExchangeReader,
    key_filter::{JoinKeys, KeyFilterExec},
};

use super::{key_filter::FilterTargets, key_sets::KeySets};
use crate::{
    batch::{
        held::BufferedBatches,
        node::{BatchOperator, Plan, open},
        run::{Batches, Run},
    },
    own_bytes::key_bytes,
};

/// A set may use this many positions for each byte that the keys may take. It is then no larger than they.
const POSITIONS_PER_BYTE: usize = 4;

/// Waits for the keys, and then runs an input whose conditions look them up.
pub struct ReceivedKeys(Vec<(JoinKeys, Arc<KeySets>)>);

impl ReceivedKeys {
    /// Returns the operator and its input.
    pub fn of(node: &KeyFilterExec) -> Result<(Self, Plan)> {
        let (mut input, mut joins) = (Arc::clone(&node.input), Vec::new());
        for keys in &node.keys {
            let targets = FilterTargets::before_exchange(&input, &keys.columns, keys.is_below_aggregate);
            let sets = KeySets::new(targets.parts(), keys.nulls_match);
            input = targets.insert(&input, &sets)?;
            joins.push((keys.clone(), sets));
        }
        Ok((Self(joins), input))
    }
}

impl BatchOperator for ReceivedKeys {
    fn name(&self) -> &'static str {
        "ReceivedKeys"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let Some(reader) = run.context.session_config().get_extension::<ExchangeReader>() else {
            return internal_err!("the keys of a join are read outside of a task");
        };
        let (input, mut receiving) = (Arc::clone(&inputs[0]), Vec::new());
        for (keys, sets) in &self.0 {
            let batches = reader.0.open(keys.edge, Channel::All, key_schema(&input.schema(), keys)?)?;
            receiving.push(receive(batches, keys.bytes_max as usize, Arc::clone(sets), run.clone()));
        }
        let filtered = async_try_stream(move |mut output| async move {
            // All at once: a producer whose keys are not read stalls, and the other keys may depend on it.
            let _in_use = try_join_all(receiving).await?;
            let mut batches = open(&input, &run)?;
            while let Some(batch) = batches.try_next().await? {
                output.emit(batch).await;
            }
            Ok(())
        });
        Ok(filtered.boxed())
    }
}

/// The build side may have NULLs where the probe side has none.
fn key_schema(rows: &Schema, keys: &JoinKeys) -> Result<SchemaRef> {
    let columns = rows.project(&keys.columns)?;
    let fields = columns.fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
    Ok(Arc::new(Schema::new(fields.collect::<Vec<_>>())))
}

/// Publishes the keys unless there are too many. Their producers may then have left some out.
async fn receive(
    mut batches: SendableRecordBatchStream,
    bytes_max: usize,
    sets: Arc<KeySets>,
    run: Run,
) -> Result<Option<InUse>> {
    let (mut held, mut bytes) = (BufferedBatches::new(batches.schema(), 0, &run), 0);
    while let Some(batch) = batches.try_next().await? {
        bytes += key_bytes(&batch);
        if bytes > bytes_max {
            return Ok(None);
        }
        held.push(&batch)?;
    }
    let _busy = run.busy();
    let tables: Vec<_> = held.batches().iter().map(|batch| batch.columns().to_vec()).collect();
    sets.publish(&tables, None, bytes_max * POSITIONS_PER_BYTE, &run)?;
    Ok(Some(InUse(sets)))
}

/// Frees the sets with the stream, because the plan outlives it.
struct InUse(Arc<KeySets>);

impl Drop for InUse {
    fn drop(&mut self) {
        self.0.withdraw();
    }
}

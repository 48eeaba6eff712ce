//! Assigns the rows of a batch to subpartitions, according to the edge's partitioning.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array},
    datatypes::SchemaRef,
};
use bytes::Bytes;
use datafusion::{
    common::hash_utils::create_hashes, error::Result, execution::TaskContext, physical_expr::PhysicalExpr,
    physical_plan::repartition::REPARTITION_RANDOM_STATE,
};
use thalweg_graph::exchange::Partitioning;
use thalweg_plan::exec::codec;

use crate::{own_bytes::key_bytes, state::key_group};

/// Splits batches into lanes. A lane is a subpartition, except that a broadcast has a single lane that feeds
/// all subpartitions.
pub enum Partitioner {
    /// Sends each row where DataFusion's hash repartitioning would. It has the same seed in every process.
    Hash { keys: Vec<Arc<dyn PhysicalExpr>>, lanes: usize },
    /// Sends each row to the subtask that owns its key group.
    KeyGroups {
        keys: Vec<Arc<dyn PhysicalExpr>>,
        /// The number of key groups.
        groups: u16,
        lanes: usize,
    },
    /// Sends whole batches to the lanes in turn.
    RoundRobin {
        /// The lane of the next batch.
        next: usize,
        lanes: usize,
    },
    /// Sends everything to this lane.
    One(usize),
    /// Broadcasts these columns, up to and including the batch that exceeds the limit. A consumer thus sees
    /// more than the limit whenever keys are missing.
    Keys { columns: Vec<usize>, bytes_left: Option<usize> },
}

/// A batch with the lane of each of its rows.
pub struct PartitionedBatch {
    pub batch: RecordBatch,
    /// The lanes that get rows, each with the numbers of those, or with `None` if it gets all.
    pub parts: Vec<(usize, Option<UInt32Array>)>,
}

impl Partitioner {
    /// Creates the partitioner for the producer with index `subtask`. `start` offsets a round robin, so that
    /// producers do not all start with the same consumer.
    pub fn new(
        partitioning: &Partitioning,
        subpartitions: usize,
        subtask: usize,
        start: usize,
        schema: &SchemaRef,
        context: &TaskContext,
    ) -> Result<Self> {
        Ok(match partitioning {
            Partitioning::Single | Partitioning::Broadcast => Partitioner::One(0),
            Partitioning::Keys { columns, bytes_max } => {
                Partitioner::Keys { columns: columns.clone(), bytes_left: Some(*bytes_max as usize) }
            }
            _ if subpartitions == 1 => Partitioner::One(0),
            Partitioning::Forward => Partitioner::One(subtask % subpartitions),
            Partitioning::RoundRobin => {
                Partitioner::RoundRobin { next: start % subpartitions, lanes: subpartitions }
            }
            Partitioning::Hash { expressions, .. } => {
                Partitioner::Hash { keys: decode(expressions, schema, context)?, lanes: subpartitions }
            }
            Partitioning::KeyGroups { expressions, groups, .. } => Partitioner::KeyGroups {
                keys: decode(expressions, schema, context)?,
                groups: *groups,
                lanes: subpartitions,
            },
        })
    }

    /// Assigns the rows of a batch to lanes.
    pub fn deal(&mut self, mut batch: RecordBatch) -> Result<PartitionedBatch> {
        let parts = match self {
            _ if batch.num_rows() == 0 => Vec::new(),
            Partitioner::One(lane) => vec![(*lane, None)],
            Partitioner::Keys { columns, bytes_left } => {
                let Some(left) = *bytes_left else {
                    return Ok(PartitionedBatch { batch, parts: Vec::new() });
                };
                batch = batch.project(columns)?;
                *bytes_left = left.checked_sub(key_bytes(&batch));
                vec![(0, None)]
            }
            Partitioner::RoundRobin { next, lanes } => {
                let lane = *next;
                *next = (lane + 1) % *lanes;
                vec![(lane, None)]
            }
            Partitioner::Hash { keys, lanes } => {
                let (mut hashes, count) = (vec![0; batch.num_rows()], *lanes as u64);
                create_hashes(
                    &evaluate(keys, &batch)?,
                    REPARTITION_RANDOM_STATE.random_state(),
                    &mut hashes,
                )?;
                match count.is_power_of_two() {
                    true => group_by_lane(hashes, *lanes, |hash| hash & (count - 1)),
                    false => group_by_lane(hashes, *lanes, |hash| hash % count),
                }
            }
            Partitioner::KeyGroups { keys, groups, lanes } => {
                let hashes = key_group::hashes(&evaluate(keys, &batch)?, batch.num_rows())?;
                group_by_lane(hashes, *lanes, |hash| {
                    key_group::subtask_of(key_group::of_hash(hash, *groups), *groups, *lanes as u32).into()
                })
            }
        };
        Ok(PartitionedBatch { batch, parts })
    }
}

fn decode(
    expressions: &[Bytes],
    schema: &SchemaRef,
    context: &TaskContext,
) -> Result<Vec<Arc<dyn PhysicalExpr>>> {
    expressions.iter().map(|expression| codec::decode_expr(expression, schema, context)).collect()
}

fn evaluate(keys: &[Arc<dyn PhysicalExpr>], batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
    keys.iter().map(|key| key.evaluate(batch)?.into_array(batch.num_rows())).collect()
}

fn group_by_lane(
    hashes: Vec<u64>,
    lanes: usize,
    lane_of: impl Fn(u64) -> u64,
) -> Vec<(usize, Option<UInt32Array>)> {
    let rows = hashes.len();
    let mut numbers: Vec<Vec<u32>> = (0..lanes).map(|_| Vec::with_capacity(2 * rows / lanes)).collect();
    for (row, hash) in hashes.into_iter().enumerate() {
        numbers[lane_of(hash) as usize].push(row as u32);
    }
    let parts = numbers.into_iter().enumerate().filter(|(_, numbers)| !numbers.is_empty());
    parts.map(|(lane, numbers)| (lane, (numbers.len() < rows).then(|| numbers.into()))).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashMap};

    use arrow::{
        array::{Array as _, AsArray as _, Int64Array},
        compute::take_record_batch,
        datatypes::Int64Type,
    };
    use datafusion::{
        physical_expr::expressions::col,
        physical_plan::{metrics::Time, repartition::BatchPartitioner},
    };
    use proptest::prelude::*;

    use super::*;

    fn batch(keys: &[Option<i64>]) -> RecordBatch {
        let rows = Int64Array::from_iter_values(0..keys.len() as i64);
        let columns: [(&str, ArrayRef); 2] =
            [("key", Arc::new(Int64Array::from(keys.to_vec()))), ("row", Arc::new(rows))];
        RecordBatch::try_from_iter_with_nullable(columns.map(|(name, column)| (name, column, true))).unwrap()
    }

    fn by_key(schema: &SchemaRef, lanes: usize) -> Partitioner {
        let key = codec::encode_expr(&col("key", schema).unwrap()).unwrap();
        let hash = Partitioning::Hash { expressions: vec![key], display: "key@0".to_owned() };
        Partitioner::new(&hash, lanes, 0, 0, schema, &TaskContext::default()).unwrap()
    }

    fn by_key_group(schema: &SchemaRef, lanes: usize) -> Partitioner {
        let expressions = vec![codec::encode_expr(&col("key", schema).unwrap()).unwrap()];
        let groups = Partitioning::KeyGroups { expressions, display: "key@0".to_owned(), groups: 128 };
        Partitioner::new(&groups, lanes, 0, 0, schema, &TaskContext::default()).unwrap()
    }

    fn parts(partitioner: &mut Partitioner, batch: &RecordBatch) -> Vec<(usize, RecordBatch)> {
        let PartitionedBatch { batch, parts } = partitioner.deal(batch.clone()).unwrap();
        let taken = |rows: Option<UInt32Array>| {
            rows.map_or(batch.clone(), |rows| take_record_batch(&batch, &rows).unwrap())
        };
        parts.into_iter().map(|(lane, rows)| (lane, taken(rows))).collect()
    }

    proptest! {
        /// A job that goes on after an upgrade has outputs of both.
        #[test]
        fn a_hash_sends_rows_where_datafusion_does(
            keys in prop::collection::vec(prop::option::of(any::<i64>()), 1..200), lanes in 1usize..9
        ) {
            let batch = batch(&keys);
            let key = vec![col("key", &batch.schema()).unwrap()];
            let mut theirs = BatchPartitioner::new_hash_partitioner(key, lanes, Time::new()).unwrap();
            let theirs: Vec<_> = theirs.partition_iter(batch.clone()).unwrap().map(Result::unwrap).collect();
            prop_assert_eq!(parts(&mut by_key(&batch.schema(), lanes), &batch), theirs);
        }

        /// The two partitioners represent two producers, which must send a key to the same lane.
        #[test]
        fn rows_are_neither_lost_nor_doubled_and_equal_keys_meet(
            keys in prop::collection::vec(prop::option::of(-5i64..5), 1..200), lanes in 1usize..9, by_groups in any::<bool>()
        ) {
            let batch = batch(&keys);
            let mut lane_of_key = BTreeMap::new();
            let partitioner = if by_groups { by_key_group } else { by_key };
            for mut partitioner in [partitioner(&batch.schema(), lanes), partitioner(&batch.schema(), lanes)] {
                let mut seen = HashMap::new();
                for (lane, part) in parts(&mut partitioner, &batch) {
                    prop_assert!(lane < lanes);
                    let (key, row) = (part.column(0).as_primitive::<Int64Type>(), part.column(1).as_primitive::<Int64Type>());
                    for at in 0..part.num_rows() {
                        let key = key.is_valid(at).then(|| key.value(at));
                        prop_assert_eq!(key, keys[row.value(at) as usize]);
                        prop_assert_eq!(*lane_of_key.entry(key).or_insert(lane), lane);
                        prop_assert_eq!(seen.insert(row.value(at), lane), None);
                    }
                }
                prop_assert_eq!(seen.len(), keys.len());
            }
        }
    }

    #[test]
    fn a_round_robin_begins_elsewhere_for_each_producer() {
        let batch = batch(&[Some(1)]);
        let lanes = |start| {
            let schema = batch.schema();
            let context = TaskContext::default();
            let mut turn =
                Partitioner::new(&Partitioning::RoundRobin, 3, 0, start, &schema, &context).unwrap();
            [0; 4].map(|_| turn.deal(batch.clone()).unwrap().parts[0].0)
        };
        assert_eq!(lanes(0), [0, 1, 2, 0]);
        assert_eq!(lanes(5), [2, 0, 1, 2]);
    }
}

//! Checks that rows with the same time and key leave in order of arrival, across spills and restores.

use std::sync::Arc;

use arrow::{array::AsArray as _, datatypes::Int64Type};
use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryPool};
use proptest::prelude::*;

use super::EventTimeBuffer;
use crate::{
    operator::testing::{KEY_GROUPS, batch, disk, schema},
    state::{Snapshot, local_disk::LocalDisk},
};

/// Makes a block on disk hold about four rows.
const MEMORY_BYTES: usize = 16 << 10;

#[derive(Debug, Clone)]
enum Step {
    /// Rows arrive, each this far ahead of the watermark.
    Rows(Vec<i64>),
    Spill,
    Restore,
    Watermark,
}

fn step() -> impl Strategy<Value = Step> {
    let rows = prop::collection::vec(1i64..4, 1..12).prop_map(Step::Rows);
    prop_oneof![3 => rows, 2 => Just(Step::Spill), 1 => Just(Step::Restore), 1 => Just(Step::Watermark)]
}

fn restored(snapshot: &Snapshot, disk: &LocalDisk) -> EventTimeBuffer {
    let mut held = EventTimeBuffer::new(1, Vec::new(), 0, KEY_GROUPS);
    held.keep_on_disk(disk);
    let on_disk = snapshot.on_disk.iter().flat_map(|rows| rows.chunks()).map(Result::unwrap);
    on_disk.chain(snapshot.chunks.iter().cloned()).for_each(|chunk| held.restore(chunk).unwrap());
    held
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn equal_times_leave_in_order_of_arrival(steps in prop::collection::vec(step(), 1..24)) {
        let dir = tempfile::tempdir().unwrap();
        let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(MEMORY_BYTES));
        let disk = disk(dir.path(), &pool);
        let mut held = restored(&Snapshot::default(), &disk);
        let (mut arrived, mut now) = (Vec::new(), 0);
        for step in steps.into_iter().chain(std::iter::repeat_n(Step::Watermark, 3)) {
            match step {
                Step::Rows(ahead) => {
                    let first = arrived.len();
                    arrived.extend(ahead.iter().zip(first as i64..).map(|(ahead, id)| [id, now + ahead]));
                    held.hold(batch(&schema(&["id"], "t"), &arrived[first..])).unwrap();
                }
                Step::Spill => held.spill().unwrap(),
                Step::Restore => {
                    let mut snapshot = Snapshot::default();
                    held.snapshot(&mut snapshot).unwrap();
                    held = restored(&snapshot, &disk);
                }
                Step::Watermark => {
                    now += 1;
                    let taken = held.take_until(now).unwrap();
                    let ids =
                        taken.iter().flat_map(|rows| rows.column(0).as_primitive::<Int64Type>().values());
                    let due = arrived.iter().filter(|[_, time]| *time == now).map(|[id, _]| id);
                    prop_assert_eq!(ids.collect::<Vec<_>>(), due.collect::<Vec<_>>());
                }
            }
        }
    }
}

#[test]
fn small_batches_share_chunks_and_leave_on_time_in_any_order() {
    let columns = schema(&["id"], "t");
    let mut held = EventTimeBuffer::new(1, Vec::new(), 0, KEY_GROUPS);
    (0..5000).for_each(|id| held.hold(batch(&columns, &[[id, id % 50]])).unwrap());
    let mut snapshot = Snapshot::default();
    held.snapshot(&mut snapshot).unwrap();
    assert!(snapshot.chunks.len() < 16, "{} chunks", snapshot.chunks.len());
    for now in 0..50 {
        let taken = held.take_until(now).unwrap();
        let ids = taken.iter().flat_map(|rows| rows.column(0).as_primitive::<Int64Type>().values());
        assert!(ids.copied().eq((now..5000).step_by(50)));
    }
    assert_eq!(held.bytes(), 0);
}

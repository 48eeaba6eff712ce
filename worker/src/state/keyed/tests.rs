//! Compares keyed state with a plain map, through spills, checkpoints and restores.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::Path,
    sync::Arc,
    time::Duration,
};

use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryConsumer, MemoryPool};
use proptest::prelude::*;

use super::{DeltaEncoding, KeyedState, KeyedStateOptions, TimeDomain, Timers};
use crate::state::{ChunkId, Restored, Snapshot, StateChunk, local_disk::LocalDisk};

type State = KeyedState<String, Vec<i64>>;

const SMALL_POOL_BYTES: usize = 64 << 10;

fn state(folder: &Path, pool_bytes: usize, ttl: Option<Duration>) -> State {
    let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(pool_bytes));
    let (disk, memory) =
        (LocalDisk::new(folder, &pool, &Arc::default()), MemoryConsumer::new("test").register(&pool));
    KeyedState::new(KeyedStateOptions {
        is_empty: Vec::is_empty,
        ttl,
        key_groups: 128,
        disk: Some(disk),
        memory,
    })
}

fn read(state: &mut State, key: &str) -> Vec<i64> {
    state.load(&[key.to_owned()]).unwrap();
    state.update(key.to_owned(), |_, value, _| value.clone())
}

fn fire(state: &mut State, until_ms: i64) -> BTreeSet<(String, i64)> {
    let mut fired = BTreeSet::new();
    while state.next_timer_ms(TimeDomain::Event).is_some_and(|time_ms| time_ms <= until_ms) {
        for key in state.due_keys(TimeDomain::Event, until_ms).unwrap() {
            state.fire(key, TimeDomain::Event, |key, _, timers| {
                while let Some(time_ms) = timers.pop_due(TimeDomain::Event, until_ms) {
                    assert!(fired.insert((key.clone(), time_ms)), "{key} fires twice at {time_ms}");
                }
            });
        }
        state.fit_memory().unwrap();
    }
    fired
}

/// Keeps what a checkpoint's files would have.
#[derive(Default)]
struct Files(HashMap<ChunkId, Vec<Arc<StateChunk>>>);

impl Files {
    fn store(&mut self, snapshot: Snapshot) -> Vec<Arc<StateChunk>> {
        let mut parts: Vec<_> = snapshot.kept.iter().map(|id| (*id, self.0[id].clone())).collect();
        parts.extend(
            snapshot.on_disk.iter().map(|rows| (rows.id(), rows.chunks().map(Result::unwrap).collect())),
        );
        parts.extend(snapshot.chunks.iter().map(|chunk| (chunk.id(), vec![Arc::clone(chunk)])));
        self.0 = parts.iter().cloned().collect();
        parts.into_iter().flat_map(|(_, chunks)| chunks).collect()
    }
}

#[derive(Debug, Clone)]
enum Step {
    /// For each key: append a value or clear them all, and register or delete a timer.
    Rows(Vec<(u8, bool, bool, i64)>),
    Fire(i64),
    Checkpoint,
    Restore {
        unstored: bool,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let row = (any::<u8>(), prop::bool::weighted(0.7), prop::bool::weighted(0.6), 0..4_i64);
    let step = prop_oneof![
        5 => prop::collection::vec(row, 1..150).prop_map(Step::Rows),
        1 => (0..4_i64).prop_map(Step::Fire),
        2 => Just(Step::Checkpoint),
        1 => any::<bool>().prop_map(|unstored| Step::Restore { unstored }),
    ];
    prop::collection::vec(step, 1..30)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn values_and_timers_are_those_of_a_plain_map(steps in steps(), spills in prop::bool::weighted(0.8)) {
        let folder = tempfile::tempdir().unwrap();
        let new = || state(folder.path(), if spills { SMALL_POOL_BYTES } else { 1 << 30 }, None);
        let (mut state, mut files) = (new(), Files::default());
        let (mut values, mut timers) = (BTreeMap::<String, Vec<i64>>::new(), BTreeSet::new());
        for step in steps {
            match step {
                Step::Rows(rows) => {
                    state.load(&rows.iter().map(|row| row.0.to_string()).collect::<Vec<_>>()).unwrap();
                    for (key, appends, registers, time_ms) in rows {
                        let key = key.to_string();
                        let change = |value: &mut Vec<i64>| if appends { value.push(time_ms) } else { value.clear() };
                        change(values.entry(key.clone()).or_default());
                        match registers {
                            true => timers.insert((key.clone(), time_ms)),
                            false => timers.remove(&(key.clone(), time_ms)),
                        };
                        state.update(key, |_, value, timers| {
                            change(value);
                            match registers {
                                true => timers.register(TimeDomain::Event, time_ms),
                                false => timers.delete(TimeDomain::Event, time_ms),
                            }
                        });
                    }
                    state.fit_memory().unwrap();
                }
                Step::Fire(until_ms) => {
                    let due: BTreeSet<_> = timers.extract_if(.., |(_, time_ms)| *time_ms <= until_ms).collect();
                    prop_assert_eq!(fire(&mut state, until_ms), due);
                }
                Step::Checkpoint => drop(files.store(state.snapshot().unwrap())),
                Step::Restore { unstored } => {
                    let chunks = files.store(state.snapshot().unwrap());
                    files.0 = chunks.iter().filter(|_| !unstored).map(|it| (it.id(), vec![Arc::clone(it)])).collect();
                    state = new();
                    for chunk in chunks {
                        state.restore(Restored { chunks: vec![chunk], unstored, values: Vec::new() }).unwrap();
                    }
                }
            }
        }
        prop_assert_eq!(fire(&mut state, i64::MAX), timers);
        prop_assert_eq!(state.key_count(), values.values().filter(|value| !value.is_empty()).count());
        for (key, value) in values {
            prop_assert_eq!(read(&mut state, &key), value);
        }
    }
}

#[test]
fn values_expire_after_their_last_row_and_leave_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let mut state = state(folder.path(), SMALL_POOL_BYTES, Some(Duration::from_millis(100)));
    for key in 0..500 {
        state.update(key.to_string(), |_, value, _| value.push(key));
        state.fit_memory().unwrap();
    }
    assert!(state.table.is_some(), "the keys do not fit in memory");
    state.set_time(99);
    assert_eq!(read(&mut state, "7"), [7]);
    state.set_time(100);
    assert_eq!(read(&mut state, "8"), [0; 0], "an expired value is not seen, even before it is freed");
    while state.next_timer_ms(TimeDomain::Expiry) == Some(100) {
        state.remove_expired().unwrap();
    }
    assert_eq!((state.key_count(), state.next_timer_ms(TimeDomain::Expiry)), (1, Some(199)));
    assert_eq!(read(&mut state, "7"), [7]);
}

#[test]
fn a_checkpoint_stores_only_the_keys_that_have_changed() {
    let folder = tempfile::tempdir().unwrap();
    let mut state = state(folder.path(), 1 << 30, None);
    let new_rows = |state: &mut State| {
        state.snapshot().unwrap().chunks.iter().map(|it| it.rows.num_rows()).sum::<usize>()
    };
    (0..100).for_each(|key| state.update(key.to_string(), |_, value, _| value.push(key)));
    assert_eq!(new_rows(&mut state), 100);
    state.update("1".to_owned(), |_, value, _| value.push(0));
    state.update("2".to_owned(), |_, value, _| value.clear());
    state.update("new and empty".to_owned(), |_, _, _| {});
    assert_eq!(state.changed.as_ref().map(Vec::len), Some(3), "the other keys are not visited");
    assert_eq!(new_rows(&mut state), 2);
    assert_eq!((new_rows(&mut state), state.entries.len()), (0, 99));
}

/// A sorted list would move four terabytes for this.
#[test]
fn a_key_may_have_a_million_timers() {
    const COUNT: i64 = 1_000_000;
    let (mut timers, mut bytes) = (Timers::default(), Vec::new());
    timers.register(TimeDomain::Processing, -1);
    (0..COUNT).for_each(|at| timers.register(TimeDomain::Event, at * 7919 % COUNT));
    timers.register(TimeDomain::Event, 0);
    timers.write_to(&mut bytes);
    let mut timers = Timers::read(&bytes);
    assert_eq!(timers.firsts(), [Some(0), Some(-1), None]);
    assert!(std::iter::from_fn(|| timers.pop_due(TimeDomain::Event, i64::MAX)).eq(0..COUNT));
    assert_eq!((timers.firsts(), timers.heap_bytes()), ([None, Some(-1), None], 0));
}

#[test]
fn the_versions_of_a_hot_key_do_not_pile_up_in_checkpoints() {
    let folder = tempfile::tempdir().unwrap();
    let mut state = state(folder.path(), 1 << 30, None);
    let mut files = Files::default();
    for version in 0..30 {
        state.update("hot".to_owned(), |_, value, _| *value = vec![version; 1 << 17]);
        assert!(files.store(state.snapshot().unwrap()).len() < 25);
    }
}

#[test]
fn deltas_are_completed_in_order_across_spills() {
    // A value starts with the number of its elements that are logged, and a delta with -1.
    let encoding = || DeltaEncoding::<Vec<i64>> {
        delta: |value| (value[0] > 0).then(|| [&[-1][..], &value[value[0] as usize..]].concat()),
        mark_logged: |value| value[0] = value.len() as i64,
        complete: |value, earlier| {
            if value[0] < 0 {
                *value = [&earlier[..], &value[1..]].concat();
            }
            true
        },
    };
    let folder = tempfile::tempdir().unwrap();
    let mut first = state(folder.path(), 1 << 30, None);
    first.log_deltas(encoding());
    let mut files = Files::default();
    let mut chunks = Vec::new();
    for round in 0..6 {
        // Few changed keys are found by their hashes, and many by a scan.
        for key in 0..if round % 2 == 0 { 100 } else { 1 } {
            first.update(format!("{key}"), |_, value, _| value.extend([round; 50]));
        }
        chunks = files.store(first.snapshot().unwrap());
    }
    assert_eq!(chunks[1].bytes(), chunks[5].bytes());
    let mut second = state(folder.path(), SMALL_POOL_BYTES, None);
    second.log_deltas(encoding());
    second.restore(Restored { chunks, ..Restored::default() }).unwrap();
    for key in ["0", "99"] {
        assert_eq!(read(&mut second, key)[1..], read(&mut first, key)[1..]);
    }
}

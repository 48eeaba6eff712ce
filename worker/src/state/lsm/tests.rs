//! Checks the tree and the table against a `BTreeMap`, through merges, deletions and damage.

use std::{collections::BTreeMap, fs, path::Path, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, Float64Array, Int64Array, StringArray, UInt64Array},
    datatypes::{DataType, Field, Int64Type, Schema, UInt64Type},
};
use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryPool};
use proptest::prelude::*;

use super::{
    LsmTable, Updates,
    block::{Entry, leading_bytes},
    merge::{Merged, RunFile},
    tree::Tree,
};
use crate::state::local_disk::LocalDisk;

type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

fn disk(folder: &Path, memory_bytes: usize) -> LocalDisk {
    let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(memory_bytes));
    LocalDisk::new(folder, &pool, &Arc::default())
}

fn write(tree: &mut Tree, changes: &Changes) {
    let mut writer = tree.writer(changes.len()).unwrap();
    changes.iter().for_each(|(key, value)| writer.push(Entry { key, value: value.as_deref() }).unwrap());
    tree.add(writer).unwrap();
}

fn live_entries(files: &[RunFile]) -> datafusion::error::Result<Changes> {
    let (mut merged, mut all) = (Merged::open(files)?, Changes::new());
    while let Some(Entry { key, value }) = merged.next_entry()? {
        assert!(all.last_key_value().is_none_or(|(last, _)| last.as_slice() < key));
        all.insert(key.to_vec(), value.map(<[u8]>::to_vec));
    }
    all.retain(|_, value| value.is_some());
    Ok(all)
}

/// Returns prefixes that differ before, at and after the 16 leading bytes.
fn prefix(number: u8) -> Vec<u8> {
    let length = [0, 6, 7, 14, 15, 16, 130][usize::from(number % 7)];
    [vec![length], vec![0; usize::from(length)], vec![number]].concat()
}

fn changes() -> impl Strategy<Value = Changes> {
    let key = (0u8..30, 0u8..12).prop_map(|(number, suffix)| [prefix(number), vec![suffix]].concat());
    let value = (prop_oneof![0usize..3, 126usize..130, 1000usize..5000], any::<u8>());
    let value = prop::option::weighted(0.7, value.prop_map(|(length, byte)| vec![byte; length]));
    prop::collection::btree_map(key, value, 0..80)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_tree_is_a_map(writes in prop::collection::vec(changes(), 1..50), memory_bytes in 0usize..20_000) {
        let folder = tempfile::tempdir().unwrap();
        let disk = disk(folder.path(), memory_bytes);
        let (mut tree, mut model, mut snapshots) = (Tree::new(&disk, 1), Changes::new(), Vec::new());
        // In no order, and with a repetition.
        let prefixes: Vec<Vec<u8>> = (0..32).rev().chain([3]).map(prefix).collect();
        let keys: Vec<Vec<u8>> =
            prefixes.iter().flat_map(|prefix| (0..13).map(|suffix| [prefix, &[suffix][..]].concat())).collect();
        for changes in writes {
            write(&mut tree, &changes);
            model.extend(changes);
            model.retain(|_, value| value.is_some());
            let expected = |requests: &[Vec<u8>]| -> Vec<(u32, &[u8], &[u8])> {
                let mut expected = Vec::new();
                for (position, request) in (0..).zip(requests) {
                    let own = model.range(request.clone()..).take_while(|(key, _)| key.starts_with(request));
                    expected.extend(own.map(|(key, value)| (position, &key[..], value.as_deref().unwrap())));
                }
                expected
            };
            let scanned = tree.scan(&prefixes.iter().map(Vec::as_slice).collect::<Vec<_>>()).unwrap();
            prop_assert!(scanned.iter().eq(expected(&prefixes)));
            let got = tree.get(&keys.iter().map(Vec::as_slice).collect::<Vec<_>>()).unwrap();
            let mut got: Vec<_> = got.iter().collect();
            got.sort_unstable();
            prop_assert!(got == expected(&keys));
            snapshots.push((tree.files(), model.clone()));
        }
        drop(tree);
        for (files, model) in snapshots {
            prop_assert!(live_entries(&files).unwrap() == model);
        }
        prop_assert_eq!((fs::read_dir(folder.path()).unwrap().count(), disk.pool().reserved()), (0, 0));
    }
}

proptest! {
    #[test]
    fn leading_bytes_are_the_first_sixteen(key in prop::collection::vec(any::<u8>(), 0..20)) {
        let padded: [u8; 16] = std::array::from_fn(|at| key.get(at).copied().unwrap_or(0));
        prop_assert_eq!(leading_bytes(&key), u128::from_be_bytes(padded));
    }
}

fn numbers(keys: impl Iterator<Item = u32>) -> Changes {
    keys.map(|key| (key.to_be_bytes().to_vec(), Some(vec![7; 8]))).collect()
}

#[test]
fn rewritten_keys_do_not_pile_up() {
    let folder = tempfile::tempdir().unwrap();
    let mut tree = Tree::new(&disk(folder.path(), 1 << 20), 0);
    for _ in 0..200 {
        write(&mut tree, &numbers(0..100));
        assert!(tree.files().len() <= 33, "{} runs", tree.files().len());
    }
}

#[test]
fn new_keys_are_ruled_out_without_reading_unmerged_runs() {
    let folder = tempfile::tempdir().unwrap();
    let mut tree = Tree::new(&disk(folder.path(), 1 << 20), 0);
    (0..7).for_each(|run| write(&mut tree, &numbers((0..1000).map(|key| key * 10 + run))));
    tree.files().iter().for_each(|(file, _)| fs::remove_file(file.path()).unwrap());
    let reads = (0..1000u32).filter(|key| tree.get(&[&(key * 10 + 9).to_be_bytes()]).is_err()).count();
    // The filters of the runs alone let about 80 through.
    assert!(reads < 20, "{reads} reads");
}

#[test]
fn a_write_that_is_given_up_hides_no_run() {
    let folder = tempfile::tempdir().unwrap();
    let mut tree = Tree::new(&disk(folder.path(), 1 << 20), 0);
    for run in 0..6 {
        write(&mut tree, &numbers([run, run + 6].into_iter()));
        match run {
            1 => drop(tree.writer(2).unwrap()),
            3 => write(&mut tree, &Changes::new()),
            _ => {}
        }
    }
    let keys: Vec<_> = (0..13u32).map(u32::to_be_bytes).collect();
    assert_eq!(tree.get(&keys.iter().map(|key| &key[..]).collect::<Vec<_>>()).unwrap().iter().count(), 12);
}

#[test]
fn filters_and_indexes_stay_within_their_part_of_the_pool() {
    const MEMORY_BYTES: usize = 256 << 10;
    let folder = tempfile::tempdir().unwrap();
    let disk = disk(folder.path(), MEMORY_BYTES);
    let mut tree = Tree::new(&disk, 0);
    // Filters of full size would take more than the whole pool.
    for run in 0..50 {
        write(&mut tree, &numbers((0..4000).map(|key| key * 50 + run)));
        assert!(disk.pool().reserved() < MEMORY_BYTES / 2, "{} bytes", disk.pool().reserved());
    }
    assert_eq!(tree.get(&[&123_456u32.to_be_bytes(), &200_000u32.to_be_bytes()]).unwrap().iter().count(), 1);
}

#[test]
fn a_damaged_file_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let mut tree = Tree::new(&disk(folder.path(), 1 << 20), 0);
    write(&mut tree, &numbers(0..3));
    let path = tree.files()[0].0.path().to_owned();
    let whole = fs::read(&path).unwrap();
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 0x81;
        for damaged in [&flipped[..], &whole[..at]] {
            fs::write(&path, damaged).unwrap();
            for error in [tree.get(&[&1u32.to_be_bytes()]).err(), live_entries(&tree.files()).err()] {
                assert!(error.unwrap().to_string().contains(path.to_str().unwrap()), "byte {at}");
            }
        }
    }
}

#[test]
fn a_scan_returns_the_rows_of_a_key_by_number() {
    let folder = tempfile::tempdir().unwrap();
    let fields = [("key", DataType::Utf8), ("number", DataType::UInt64), ("value", DataType::Int64)];
    let schema = Schema::new(fields.map(|(name, data_type)| Field::new(name, data_type, true)).to_vec());
    let mut table = LsmTable::numbered(&disk(folder.path(), 1 << 20), Arc::new(schema), 2, false).unwrap();
    let texts = |texts: &[Option<&str>]| Arc::new(StringArray::from(texts.to_vec())) as ArrayRef;
    let (long, longer) = (Some("a text of some length"), Some("a text of some length, and more"));
    let keys = [
        texts(&[long, None, longer, long, Some(""), long]),
        Arc::new(UInt64Array::from(vec![9, 1, 1, 300, 1, 2])),
    ];
    let row_numbers = |rows: &[u32]| {
        let values = Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| i64::from(*row))));
        Ok(Updates { values: vec![values], gone: vec![false; rows.len()] })
    };
    table.put(&keys, row_numbers).unwrap();
    let found = table.scan(&[texts(&[long, Some("a text"), None])]).unwrap();
    assert_eq!(found.positions, [0, 0, 0, 2]);
    assert_eq!(found.numbers.as_primitive::<UInt64Type>().values(), &[2, 9, 300, 1]);
    assert_eq!(found.values[0].as_primitive::<Int64Type>().values(), &[5, 0, 3, 1]);
}

#[test]
fn equal_floats_are_one_key() {
    let folder = tempfile::tempdir().unwrap();
    let disk = disk(folder.path(), 1 << 20);
    let schema = Arc::new(Schema::new(
        ["key", "value"].map(|name| Field::new(name, DataType::Float64, true)).to_vec(),
    ));
    let mut table = LsmTable::create(&disk, Arc::clone(&schema), 1, false).unwrap();
    let column = |value: f64| vec![Arc::new(Float64Array::from(vec![value])) as ArrayRef];
    for key in [0.0, f64::NAN] {
        table.put(&column(-key), |_| Ok(Updates { values: column(1.0), gone: vec![false] })).unwrap();
        assert_eq!([-key, key].map(|key| table.get(&column(key)).unwrap().positions.len()), [1, 1]);
    }
}

//! ORC scans with conditions: their rows and positions, what they fetch, and corrupt files.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, BooleanArray, RecordBatch},
    compute::filter_record_batch,
};
use datafusion::{
    common::ScalarValue,
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef, conjunction,
        expressions::{BinaryExpr, col, in_list, is_null, lit},
    },
};
use futures::{TryStreamExt as _, executor::block_on};
use proptest::prelude::*;
use thalweg_plan::exec::{Condition, ScanFilter};

use super::{Table, file, orc::COLUMNS, random, rows, table};
use crate::{
    FileFormat::Orc,
    orc::{OrcScan, PositionedRows, Pushdown},
};

fn scan(t: &Table, content: &[u8], filter: &ScanFilter) -> Result<Vec<PositionedRows>, String> {
    let scan = OrcScan::new(Arc::clone(&t.schema), Arc::clone(&t.schema), 70, false);
    let pushdown = Pushdown { filter: filter.clone(), ..Pushdown::default() };
    let batches = scan.read_filtered(file("f", content).into(), 0..u64::MAX, pushdown);
    block_on(batches.try_collect()).map_err(|error| error.chain())
}

fn exact(expression: PhysicalExprRef) -> Condition {
    Condition { expression, is_optional: false }
}

/// Compares a column with its value in a row.
fn comparison(batch: &RecordBatch, column: usize, operator: Operator, row: usize) -> PhysicalExprRef {
    let value = ScalarValue::try_from_array(batch.column(column), row).unwrap();
    let column = col(batch.schema().field(column).name(), &batch.schema()).unwrap();
    if value.is_null() {
        is_null(column).unwrap()
    } else {
        Arc::new(BinaryExpr::new(column, operator, lit(value)))
    }
}

/// Compares a scan with a filter on `all` rows of the file, and returns its metrics.
fn check(t: &Table, content: &[u8], all: &RecordBatch, conditions: Vec<PhysicalExprRef>) -> ScanFilter {
    let passes = exact(conjunction(conditions.clone())).evaluate(all).unwrap();
    let filter =
        ScanFilter { conditions: conditions.into_iter().map(exact).collect(), ..ScanFilter::default() };
    let found = scan(t, content, &filter).unwrap();
    let positions = found.iter().flat_map(|rows| match &rows.selected {
        Some(selected) => Vec::from_iter(selected.iter().map(|row| rows.window.start + u64::from(*row))),
        None => rows.window.clone().collect(),
    });
    assert!(positions.eq(passes.set_indices().map(|row| row as u64)), "{:?}", filter.conditions);
    let expected = filter_record_batch(all, &BooleanArray::new(passes, None)).unwrap();
    assert_eq!(rows(&Vec::from_iter(found.into_iter().map(|rows| rows.batch))), rows(&[expected]));
    filter
}

#[test]
fn only_the_needed_row_groups_and_fields_are_fetched() {
    for codec in ["NONE", "LZ4"] {
        let t = table(Orc, "id BIGINT, hashed INT, status STRING, r ROW<small INT, large STRING>")
            .with("compress", codec)
            .with("compress.size", "1kb")
            .with("row.index.stride", "500")
            .with("bloom.filter.columns", "Hashed")
            .with("bloom.filter.fpp", "0.001");
        let object = |id: u128| {
            let hashed = id * 7919 % 20_000;
            let status = if id == 4321 { "m" } else { ["a", "z"][id as usize % 2] };
            let [high, low] = [41, 43].map(|power| (2 * id + 9).wrapping_pow(power));
            format!(
                r#"{{"id":{id},"hashed":{hashed},"status":"{status}","r":{{"small":1,"large":"{high}{low}"}}}}"#
            ) + "\n"
        };
        let all = t.json(&(0..20_000).map(object).collect::<String>());
        let content = t.write(std::slice::from_ref(&all)).unwrap();
        let equal = |column| comparison(&all, column, Operator::Eq, 4321);
        let ids = (100..130_i64).chain([19_000]).map(lit).collect();
        let listed = in_list(col("id", &t.schema).unwrap(), ids, &false, &t.schema).unwrap();
        for (condition, skipped) in [(equal(0), 39), (listed, 38), (equal(1), 39), (equal(2), 0)] {
            let metrics = check(&t, &content, &all, vec![condition]);
            assert_eq!(metrics.skipped_groups.value(), skipped);
            assert!(metrics.fetched_bytes.value() < content.len() / 5, "{metrics:?}");
        }
        // This field of the postscript says that chunks have one byte.
        let (postscript_bytes, front) = content.split_last().unwrap();
        let understated = [front, &[3 << 3, 1, postscript_bytes + 2]].concat();
        check(&t, &understated, &all, vec![comparison(&all, 0, Operator::Lt, 1000)]);
        let read_fields = [("r".to_owned(), vec!["small".to_owned()])].into();
        let narrow = ScanFilter { read_fields, ..ScanFilter::default() };
        let found = scan(&t, &content, &narrow).unwrap();
        assert_eq!(found[0].batch.column(3).as_struct().column(0).null_count(), 0);
        assert!(narrow.fetched_bytes.value() < content.len() / 8);
    }
}

#[test]
fn a_corrupt_stripe_causes_no_panic() {
    let t = table(Orc, COLUMNS)
        .with("compress", "NONE")
        .with("row.index.stride", "10")
        .with("bloom.filter.columns", "i");
    let all = random::rows(&t.schema, 30, 1).0;
    let content = t.write(std::slice::from_ref(&all)).unwrap();
    let metadata =
        orc_rust::reader::metadata::read_metadata(&mut bytes::Bytes::from(content.clone())).unwrap();
    let stripe = &metadata.stripe_metadatas()[0];
    let filter = ScanFilter {
        conditions: vec![exact(comparison(&all, 3, Operator::Eq, 25))],
        ..ScanFilter::default()
    };
    let errors =
        (0..(stripe.footer_offset() + stripe.footer_length()) as usize).step_by(23).filter_map(|offset| {
            let mut corrupt = content.clone();
            corrupt[offset] ^= offset as u8 | 1;
            scan(&t, &corrupt, &filter).err()
        });
    let errors: Vec<_> = errors.collect();
    // That is the text for a panic that was caught.
    assert!(!errors.is_empty() && !errors.iter().any(|error| error.contains("content cannot be decoded")));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn conditions_keep_the_rows_that_a_filter_would(
        seed: u64,
        codec in 0..5_usize,
        chunk_bytes in 200..3000_u32,
        stride in 0..120_u32,
        row in 0..600_usize,
    ) {
        let t = table(Orc, COLUMNS)
            .with("compress", ["NONE", "ZLIB", "SNAPPY", "LZ4", "ZSTD"][codec])
            .with("compress.size", &chunk_bytes.to_string())
            .with("row.index.stride", &stride.to_string())
            .with("stripe.row.count", "400")
            .with("bloom.filter.columns", "*");
        let (all, slices) = random::rows(&t.schema, 600, seed);
        let content = t.write(&slices).unwrap();
        for column in 0..17 {
            let operator = [Operator::Eq, Operator::LtEq, Operator::Gt][(row + column) % 3];
            let second = comparison(&all, (row + column) % 17, Operator::GtEq, row);
            check(&t, &content, &all, vec![comparison(&all, column, operator, row), second]);
        }
    }
}

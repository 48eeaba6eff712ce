//! Seed inputs for `shuffle_blocks`: the position of a column, and then blocks of that column.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, BooleanArray, Decimal128Array, Int8Array, RecordBatch, StringArray};

use super::Inputs;
use crate::exchange::packed::PackedFormat;

/// A batch of one column for each encoding.
pub static COLUMNS: LazyLock<Vec<RecordBatch>> = LazyLock::new(|| {
    let others: [ArrayRef; 4] = [
        Arc::new(BooleanArray::from(vec![Some(true), None, Some(false)])),
        Arc::new(Int8Array::from(vec![7, 7, 7])),
        Arc::new(Decimal128Array::from(vec![1 << 100, -1, 0])),
        Arc::new(StringArray::from(vec!["compressed é ".repeat(9); 3])),
    ];
    let batch = |column| RecordBatch::try_from_iter_with_nullable([("", column, true)]).expect("a batch");
    super::blocks::rows().columns().iter().cloned().chain(others).map(batch).collect()
});

/// Returns two blocks of each column.
pub fn seeds() -> Inputs {
    let seed = |(position, rows): (u8, &RecordBatch)| {
        let format = PackedFormat::new(rows.schema());
        let block = |rows: &RecordBatch| format.encode(rows, 100).expect("rows can be written");
        [vec![position], block(rows), block(&rows.slice(1, 2))].concat()
    };
    (0..).zip(COLUMNS.iter()).map(seed).collect()
}

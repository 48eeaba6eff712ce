//! Compacts the buffered changelog into rows to upsert and keys to delete.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, UInt32Array},
    compute::{concat_batches, take_record_batch},
    datatypes::{Int64Type, SchemaRef},
    row::{Row, RowConverter, SortField},
};
use thalweg_connector_core::{
    error::{Error, Result},
    last_rows::last_of_each_key,
};
use thalweg_plan::stream::changelog::is_updating;

/// The net effect of the buffered rows on the table.
#[derive(Debug, Clone)]
pub struct Changes {
    /// The rows to insert or upsert.
    pub upserts: RecordBatch,
    /// The key columns of the rows to delete. None of them is also upserted.
    pub deletes: RecordBatch,
}

impl Changes {
    /// Keeps one change per key, sorted by key so that parallel writers lock rows in the same order and do
    /// not deadlock. Without a key, every row is inserted.
    pub fn of(batches: &[RecordBatch], schema: &SchemaRef, key: &[usize]) -> Result<Self> {
        let changelog = Changelog::new(batches, schema, key)?;
        if key.is_empty() {
            return Ok(Self { upserts: changelog.rows, deletes: changelog.keys.slice(0, 0) });
        }
        changelog.take(&changelog.last()?)
    }
}

/// The buffered rows, in their order.
pub(crate) struct Changelog {
    pub rows: RecordBatch,
    pub keys: RecordBatch,
    weights: Option<Int64Array>,
}

impl Changelog {
    pub fn new(batches: &[RecordBatch], schema: &SchemaRef, key: &[usize]) -> Result<Self> {
        let unweighted: Vec<usize> = (0..schema.fields().len()).collect();
        let input_schema = batches.first().map_or_else(|| Arc::clone(schema), RecordBatch::schema);
        let all = concat_batches(&input_schema, batches).map_err(rows_error)?;
        let rows = all.project(&unweighted).map_err(rows_error)?;
        let keys = rows.project(key).map_err(rows_error)?;
        let weights = is_updating(&input_schema)
            .then(|| all.column(unweighted.len()).as_primitive::<Int64Type>().clone());
        Ok(Self { rows, keys, weights })
    }

    pub fn is_insertion(&self, row: usize) -> bool {
        self.weights.as_ref().is_none_or(|weights| weights.value(row) > 0)
    }

    /// Returns the row of each key's net change, and whether it is an upsert, sorted by key.
    pub fn last(&self) -> Result<Vec<(usize, bool)>> {
        let key_rows = encoded(self.keys.columns())?;
        let key_rows: Vec<Row<'_>> = key_rows.iter().collect();
        let mut last = if self.weights.is_some() {
            let value_rows = encoded(self.rows.columns())?;
            last_of_each_key(&key_rows, &value_rows.iter().collect::<Vec<_>>(), self.weights.as_ref())
        } else {
            (0..key_rows.len()).rev().map(|row| (row, true)).collect()
        };
        // The sort is stable, so a key's latest row comes first.
        last.sort_by_key(|(row, _)| key_rows[*row]);
        last.dedup_by_key(|(row, _)| key_rows[*row]);
        Ok(last)
    }

    pub fn take(&self, changes: &[(usize, bool)]) -> Result<Changes> {
        let indices = |wanted: bool| -> UInt32Array {
            changes.iter().filter(|(_, exists)| *exists == wanted).map(|(row, _)| *row as u32).collect()
        };
        Ok(Changes {
            upserts: take_record_batch(&self.rows, &indices(true)).map_err(rows_error)?,
            deletes: take_record_batch(&self.keys, &indices(false)).map_err(rows_error)?,
        })
    }
}

fn rows_error(error: arrow::error::ArrowError) -> Error {
    Error::Rows(error.into())
}

/// Converts columns to Arrow's comparable row format.
pub(crate) fn encoded(columns: &[ArrayRef]) -> Result<arrow::row::Rows> {
    let fields = columns.iter().map(|column| SortField::new(column.data_type().clone())).collect();
    let rows = RowConverter::new(fields).and_then(|converter| converter.convert_columns(columns));
    rows.map_err(rows_error)
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema};
    use thalweg_plan::stream::changelog::with_weight;

    use super::*;
    use crate::write_order::WriteOrder;

    fn batch(schema: &SchemaRef, rows: &[[i64; 3]]) -> RecordBatch {
        let column = |at: usize| Arc::new(rows.iter().map(|row| row[at]).collect::<Int64Array>()) as ArrayRef;
        RecordBatch::try_new(Arc::clone(schema), (0..schema.fields().len()).map(column).collect()).unwrap()
    }

    fn pairs(rows: &RecordBatch) -> Vec<Vec<i64>> {
        let value = |row: usize| {
            rows.columns().iter().map(|column| column.as_primitive::<Int64Type>().value(row)).collect()
        };
        (0..rows.num_rows()).map(value).collect()
    }

    #[test]
    fn steps_keep_the_order_and_delete_no_key_that_survives() {
        let column = |name: &str| Field::new(name, DataType::Int64, true);
        let schema = Arc::new(Schema::new(vec![column("k"), column("v")]));
        let swap = [[2, 20, -1], [2, 0, 1], [1, 10, -1], [1, 20, 1], [2, 0, -1], [2, 10, 1], [3, 30, -1]];
        let batches = [batch(&with_weight(&schema), &swap)];
        let steps = |order: WriteOrder| -> Vec<String> {
            let steps = order.steps(&batches, &schema, &[0]).unwrap();
            steps
                .iter()
                .map(|step| format!("{:?} {:?}", pairs(&step.deletes), pairs(&step.upserts)))
                .collect()
        };
        assert_eq!(steps(WriteOrder::default()), ["[[3]] [[2, 0], [1, 20]]", "[] [[2, 10]]"]);
        let tree =
            WriteOrder { columns: Some(Vec::new()), is_self_referencing: true, ..WriteOrder::default() };
        assert_eq!(steps(tree), ["[] [[2, 10], [1, 20]]", "[[3]] []"]);
    }

    #[test]
    fn each_key_is_changed_once_whatever_the_order() {
        let column = |name: &str| Field::new(name, DataType::Int64, true);
        let schema = Arc::new(Schema::new(vec![column("k"), column("v")]));
        let weighted = with_weight(&schema);
        let batches = [
            batch(&weighted, &[[3, 31, 1], [1, 10, -1], [2, 20, -1]]),
            batch(&weighted, &[[1, 11, 1], [3, 30, -1], [4, 40, 1], [4, 40, -1]]),
        ];
        let changes = Changes::of(&batches, &schema, &[0]).unwrap();
        assert_eq!(pairs(&changes.upserts), [[1, 11], [3, 31]]);
        assert_eq!(pairs(&changes.deletes), [[2]]);
        let added = [batch(&schema, &[[1, 10, 0], [1, 11, 0]])];
        assert_eq!(pairs(&Changes::of(&added, &schema, &[0]).unwrap().upserts), [[1, 11]]);
        assert_eq!(pairs(&Changes::of(&added, &schema, &[]).unwrap().upserts), [[1, 10], [1, 11]]);
    }
}

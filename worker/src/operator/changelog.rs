//! Reads and builds changelog batches, whose last column is a weight: positive inserts the row, negative
//! retracts it. [`thalweg_plan::stream::changelog`] defines the format.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::take_arrays,
    datatypes::{Int64Type, SchemaRef},
};
use datafusion::error::{DataFusionError, Result};
use thalweg_plan::stream::changelog::is_updating;

use super::traits::{Next, Operator};
use crate::state::key_group::hashes;

/// The weight column of a batch. `None` means insert-only: every weight is 1.
pub type Weights = Option<Int64Array>;

/// Splits a batch into its data columns and its weights.
pub fn split(batch: &RecordBatch) -> Result<(RecordBatch, Weights)> {
    if !is_updating(batch.schema_ref()) {
        return Ok((batch.clone(), None));
    }
    let last = batch.num_columns() - 1;
    let weights = batch.column(last).as_primitive_opt::<Int64Type>().cloned();
    let weights = weights
        .ok_or_else(|| DataFusionError::Internal("a row's weight is not of type BIGINT".to_owned()))?;
    let columns: Vec<usize> = (0..last).collect();
    Ok((batch.project(&columns)?, Some(weights)))
}

/// Returns the weight of a row, which is 1 in an insert-only batch.
pub fn weight(weights: &Weights, row: usize) -> i64 {
    weights.as_ref().map_or(1, |weights| weights.value(row))
}

/// Builds a batch from data columns, appending `weights` if `schema` has a weight column.
pub fn batch(schema: &SchemaRef, mut columns: Vec<ArrayRef>, weights: Vec<i64>) -> Result<RecordBatch> {
    let rows = weights.len();
    if is_updating(schema) {
        columns.push(Arc::new(Int64Array::from(weights)));
    }
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}

/// Cancels each retraction against the oldest insertion that is equal in the columns `identity`. Returns the
/// remaining changes in their order, including retractions whose insertion has not arrived.
pub fn net(changes: &RecordBatch, identity: &[usize]) -> Result<RecordBatch> {
    let (rows, weights) = split(changes)?;
    let Some(weights) = weights.filter(|weights| weights.values().iter().any(|weight| *weight < 0)) else {
        return Ok(changes.clone());
    };
    let hashes = hashes(rows.project(identity)?.columns(), rows.num_rows())?;
    let mut weights = weights.values().to_vec();
    let mut retractions: HashMap<u64, usize> = HashMap::new();
    for (row, hash) in hashes.iter().enumerate() {
        if weights[row] < 0 {
            let weight = std::mem::take(&mut weights[row]);
            weights[*retractions.entry(*hash).or_insert(row)] += weight;
        }
    }
    for (row, hash) in hashes.iter().enumerate() {
        if let Some(retraction) = retractions.get(hash) {
            let cancelled = weights[row].clamp(0, -weights[*retraction]);
            weights[row] -= cancelled;
            weights[*retraction] += cancelled;
        }
    }
    let remaining =
        UInt32Array::from_iter_values((0..weights.len() as u32).filter(|row| weights[*row as usize] != 0));
    weights.retain(|weight| *weight != 0);
    batch(changes.schema_ref(), take_arrays(rows.columns(), &remaining, None)?, weights)
}

/// Returns the rows that `changes` insert, each as often as its weight says.
pub fn insertions(changes: &RecordBatch) -> Result<RecordBatch> {
    let (rows, weights) = split(changes)?;
    let Some(weights) = weights.filter(|weights| weights.values().iter().any(|weight| *weight != 1)) else {
        return Ok(rows);
    };
    let repeated = weights.values().iter().zip(0..).flat_map(|(weight, row)| (0..*weight).map(move |_| row));
    take_rows(&rows, &UInt32Array::from_iter_values(repeated))
}

/// Selects rows by position. Unlike Arrow's function, it accepts rows whose only column was their weight.
pub fn take_rows(rows: &RecordBatch, positions: &UInt32Array) -> Result<RecordBatch> {
    let columns = take_arrays(rows.columns(), positions, None)?;
    let options = RecordBatchOptions::new().with_row_count(Some(positions.len()));
    Ok(RecordBatch::try_new_with_options(rows.schema(), columns, &options)?)
}

/// Turns an insert-only stream into a changelog by giving every row weight 1.
pub struct AddWeights {
    /// The output schema, including the weight column.
    pub schema: SchemaRef,
}

impl Operator for AddWeights {
    fn process_batch(&mut self, rows: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let weights = vec![1; rows.num_rows()];
        next.rows(batch(&self.schema, rows.columns().to_vec(), weights)?)
    }
}

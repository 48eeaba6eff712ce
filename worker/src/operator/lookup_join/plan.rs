//! Builds the output of both kinds of lookup join from input rows and their matches.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch, RecordBatchOptions, UInt32Array, UInt64Array},
    compute::take,
    datatypes::{Schema, SchemaRef},
};
use datafusion::{error::Result, physical_expr::PhysicalExpr};

use crate::{evaluate::predicate::mask, operator::changelog};

/// A batch of output ends with the input row that brings it to this many matches.
pub const BATCH_MATCHES: usize = 8192;

/// Pairs of an input row and a matching table row, sorted by input row.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LookupMatches {
    pub input_rows: Vec<u32>,
    /// Indices of the table rows.
    pub found: Vec<u32>,
}

/// The kind, condition and output schema of a lookup join.
pub struct LookupPlan {
    /// True for a `LEFT JOIN`, which pads unmatched rows with NULLs.
    pub keeps_all: bool,
    /// The join keys, over the input rows.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    /// The rest of the condition, over the output columns.
    pub filter: Option<Arc<dyn PhysicalExpr>>,
    /// The input columns followed by the table's columns, and for a changelog by
    /// [`MATCHES`](thalweg_plan::stream::MATCHES) and the weight.
    pub schema: SchemaRef,
}

impl LookupPlan {
    /// Builds the joined rows for `pairs`, applying the filter and NULL padding. Returns `None` if there are
    /// no rows.
    pub fn join(
        &self,
        rows: &RecordBatch,
        pairs: LookupMatches,
        table: &RecordBatch,
    ) -> Result<Option<RecordBatch>> {
        let (rows, weights) = &changelog::split(rows)?;
        let pairs = self.filter_pairs(rows, pairs, table)?;
        if let Some(weights) = weights {
            return self.join_changes(rows, weights.values(), &pairs, table).map(Some);
        }
        let LookupMatches { input_rows, found } = pairs;
        let mut found: Vec<Option<u32>> = found.into_iter().map(Some).collect();
        let mut all = input_rows;
        if self.keeps_all {
            (all, found) = padded(rows.num_rows() as u32, &all, &found);
        }
        if all.is_empty() {
            return Ok(None);
        }
        self.joined(rows, &all, found, table).map(Some)
    }

    /// Joins a changelog for `MatchRetractions`. Each insertion gives its matches in consecutive rows. One
    /// without matches gives a padded row, even in an inner join, and so does each retraction.
    fn join_changes(
        &self,
        rows: &RecordBatch,
        weights: &[i64],
        pairs: &LookupMatches,
        table: &RecordBatch,
    ) -> Result<RecordBatch> {
        let mut input_rows = Vec::new();
        let mut found = Vec::new();
        let mut counts = Vec::new();
        let mut first = 0;
        for (row, weight) in (0..).zip(weights) {
            let end = first + pairs.input_rows[first..].iter().take_while(|other| **other == row).count();
            let matches = if *weight > 0 { &pairs.found[first..end] } else { &[] };
            for _ in 0..weight.abs() {
                found.extend((0..matches.len().max(1)).map(|at| matches.get(at).copied()));
            }
            input_rows.resize(found.len(), row);
            counts.resize(found.len(), matches.len() as u64);
            first = end;
        }
        let mut columns = self.joined(rows, &input_rows, found, table)?.columns().to_vec();
        columns.push(Arc::new(UInt64Array::from(counts)));
        let signs = input_rows.iter().map(|row| weights[*row as usize].signum());
        changelog::batch(&self.schema, columns, signs.collect())
    }

    fn joined(
        &self,
        rows: &RecordBatch,
        input_rows: &[u32],
        found: Vec<Option<u32>>,
        table: &RecordBatch,
    ) -> Result<RecordBatch> {
        let is_all = input_rows.len() == rows.num_rows()
            && input_rows.iter().enumerate().all(|(at, row)| at as u32 == *row);
        let input_rows = UInt32Array::from(input_rows.to_vec());
        let own = rows.columns().iter().map(|column| match is_all {
            true => Ok(Arc::clone(column)),
            false => Ok(take(column, &input_rows, None)?),
        });
        let mut columns = own.collect::<Result<Vec<ArrayRef>>>()?;
        let found = UInt32Array::from(found);
        for column in table.columns() {
            columns.push(take(column, &found, None)?);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(input_rows.len()));
        let schema = Arc::new(Schema::new(&self.schema.fields()[..columns.len()]));
        Ok(RecordBatch::try_new_with_options(schema, columns, &options)?)
    }

    /// Returns the pairs that pass the filter.
    fn filter_pairs(
        &self,
        rows: &RecordBatch,
        pairs: LookupMatches,
        table: &RecordBatch,
    ) -> Result<LookupMatches> {
        let Some(filter) = &self.filter else { return Ok(pairs) };
        let found = pairs.found.iter().copied().map(Some).collect();
        let mask = mask(filter, &self.joined(rows, &pairs.input_rows, found, table)?)?;
        let held = |of: &[u32]| {
            of.iter().zip(mask.values()).filter(|(_, holds)| *holds).map(|(row, _)| *row).collect()
        };
        Ok(LookupMatches { input_rows: held(&pairs.input_rows), found: held(&pairs.found) })
    }
}

/// Adds a pair with `None` for each unmatched input row, preserving the input order.
fn padded(rows: u32, input_rows: &[u32], found: &[Option<u32>]) -> (Vec<u32>, Vec<Option<u32>>) {
    let (mut all, mut match_counts) = (Vec::with_capacity(rows as usize), Vec::with_capacity(rows as usize));
    let mut at = 0;
    for row in 0..rows {
        let first = at;
        while input_rows.get(at) == Some(&row) {
            all.push(row);
            match_counts.push(found[at]);
            at += 1;
        }
        if at == first {
            all.push(row);
            match_counts.push(None);
        }
    }
    (all, match_counts)
}

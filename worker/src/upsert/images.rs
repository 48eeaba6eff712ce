//! Finds the before and after images of the keys in a changelog batch. An image is a row with the weight 1,
//! or with -1 if its key has no row. A sink that gets an image stores the row, or deletes the key.

use std::collections::HashSet;

use arrow::{
    array::{Array as _, Int64Array, RecordBatch, UInt32Array},
    compute::{concat_batches, take_arrays, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::error::Result;
use thalweg_connector_core::{connector::RowRouter, last_rows::last_of_each_key};

use crate::{operator::changelog, own_bytes::compacted, state::key_group::hashes};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ImageKind {
    Before,
    After,
}

/// Takes images from a sink's changelog. Keys are identified by their hashes.
pub struct ImageExtractor {
    pub schema: SchemaRef,
    pub key: Vec<usize>,
    /// Its result is a further column of the key.
    pub router: Option<RowRouter>,
    /// A row with a NULL in one of these fails the sink, so it has no image.
    pub not_null: Vec<usize>,
}

impl ImageExtractor {
    pub fn keys(&self, rows: &RecordBatch) -> Result<Vec<u64>> {
        let mut columns = rows.project(&self.key)?.columns().to_vec();
        columns.extend(self.router.as_ref().map(|route| route(rows)).transpose()?);
        hashes(&columns, rows.num_rows())
    }

    /// Returns an image for each changed key that is wanted. `is_wanted` is also told whether it has a row.
    pub fn of(
        &self,
        changes: &RecordBatch,
        kind: ImageKind,
        is_wanted: &mut dyn FnMut(u64, bool) -> bool,
    ) -> Result<RecordBatch> {
        let (rows, weights) = changelog::split(changes)?;
        let sign = if kind == ImageKind::Before { -1 } else { 1 };
        let weights = Int64Array::from_iter_values(
            (0..rows.num_rows()).map(|row| sign * changelog::weight(&weights, row)),
        );
        let keys = self.keys(&rows)?;
        let mut images = last_of_each_key(&keys, &hashes(rows.columns(), rows.num_rows())?, Some(&weights));
        images.retain(|&(row, exists)| {
            self.not_null.iter().all(|column| rows.column(*column).is_valid(row))
                && is_wanted(keys[row], exists)
        });
        let indices = UInt32Array::from_iter_values(images.iter().map(|(row, _)| *row as u32));
        let weights = images.iter().map(|(_, exists)| if *exists { 1 } else { -1 }).collect();
        Ok(compacted(&changelog::batch(
            &self.schema,
            take_arrays(rows.columns(), &indices, None)?,
            weights,
        )?)?)
    }

    /// Keeps the first image of each key.
    pub fn first_of_each_key(&self, images: &[RecordBatch]) -> Result<RecordBatch> {
        let all = concat_batches(&self.schema, images)?;
        let mut seen = HashSet::new();
        let first = (0u32..).zip(self.keys(&all)?).filter(|(_, key)| seen.insert(*key));
        let first: Vec<u32> = first.map(|(row, _)| row).collect();
        Ok(compacted(&take_record_batch(&all, &UInt32Array::from(first))?)?)
    }
}

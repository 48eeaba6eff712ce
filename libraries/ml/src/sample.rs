//! A sample that does not depend on the order of the rows, nor on how subtasks share them: the distinct rows
//! with the smallest hashes, each with the number of times that it occurs.

use std::collections::BTreeMap;

use arrow::buffer::Buffer;
use thalweg_library::{Result, Subtask};

use crate::vectors::{block_of, row_of};

/// The sample has fewer rows than asked for if they would have more values than this.
const VALUES_MAX: usize = 1 << 20;

/// How large a sample an algorithm needs.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sampling {
    pub rows_min: usize,
    pub rows_max: usize,
    pub seed: u64,
}

/// Rows with weights.
#[derive(Debug, Default)]
pub struct Sample {
    pub block: Vec<f64>,
    pub weights: Vec<f64>,
    /// The greatest hash, if the sample is full and so may lack rows.
    pub hash_max: Option<u64>,
}

/// Keeps the rows of one subtask that may be in the sample.
pub struct Sampler {
    capacity: usize,
    width: usize,
    /// The values of each row and then its weight, by its hash.
    rows: BTreeMap<u64, Vec<f64>>,
    hash_max: u64,
}

impl Sampler {
    pub fn new(subtask: &mut Subtask, sampling: Sampling, width: usize) -> Result<Self> {
        let capacity = (VALUES_MAX / width).min(sampling.rows_max).max(sampling.rows_min);
        let sampler = Self { capacity, width, rows: BTreeMap::new(), hash_max: u64::MAX };
        subtask.reserve(sampler.bytes(), "the sample of the training data")?;
        Ok(sampler)
    }

    /// Offers the rows of a block, with the hash of each.
    pub fn add(&mut self, block: &[f64], hashes: &[u64]) {
        for (row, hash) in hashes.iter().enumerate() {
            if self.capacity == 0 || *hash > self.hash_max {
                continue;
            }
            let values = || row_of(block, hashes.len(), row).chain([0.0]).collect();
            self.rows.entry(*hash).or_insert_with(values)[self.width] += 1.0;
            if self.rows.len() > self.capacity {
                self.hash_max = self.rows.pop_last().map_or(0, |(hash, _)| hash);
            }
        }
    }

    /// Collective: returns the sample of all subtasks' rows. `recode` makes a row mean the same to all.
    pub fn gather(mut self, subtask: &mut Subtask, recode: impl Fn(&mut [f64])) -> Result<Sample> {
        let hashes = subtask.gather(self.rows.keys().copied().collect())?;
        let mut chosen: Vec<u64> = hashes.iter().flat_map(|hashes| hashes.typed_data()).copied().collect();
        chosen.sort_unstable();
        chosen.dedup();
        chosen.truncate(self.capacity);
        let mut own = Vec::new();
        for (_, mut row) in
            std::mem::take(&mut self.rows).into_iter().filter(|(hash, _)| Some(hash) <= chosen.last())
        {
            recode(&mut row);
            own.extend(row);
        }
        for (hashes, rows) in hashes.iter().zip(subtask.gather(Buffer::from_vec(own))?) {
            for (hash, row) in hashes.typed_data().iter().zip(rows.typed_data().chunks_exact(self.width + 1))
            {
                let add_weight = |same: &mut Vec<f64>| same[self.width] += row[self.width];
                self.rows.entry(*hash).and_modify(add_weight).or_insert_with(|| row.to_vec());
            }
        }
        subtask.release(self.bytes() / 2);
        let rows = Vec::from_iter(self.rows.into_values());
        Ok(Sample {
            block: block_of(&rows, self.width),
            weights: rows.iter().map(|row| row[self.width]).collect(),
            hash_max: chosen.last().copied().filter(|_| chosen.len() == self.capacity),
        })
    }

    /// Returns the memory for the rows in the map, and for their copy in messages or in the sample.
    fn bytes(&self) -> usize {
        2 * self.capacity * (self.width + 5) * size_of::<f64>()
    }
}

//! The functions of a row's position among its partition and its peers.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int64Array};
use datafusion::error::Result;

use super::{boundaries::CurrentBatch, kernel::Kernel};

/// A ranking function.
#[derive(Clone, Copy)]
pub enum Ranking {
    RowNumber,
    Rank,
    /// With the rank of the last row so far.
    DenseRank(usize),
    PercentRank,
    CumeDist,
    /// With the number of buckets.
    Ntile(usize),
}

impl Ranking {
    /// Returns whether the function needs the size of the partition.
    pub fn counts_all_rows(self) -> bool {
        matches!(self, Self::PercentRank | Self::CumeDist | Self::Ntile(_))
    }
}

impl Kernel for Ranking {
    fn push(&mut self, _: Vec<ArrayRef>) -> Result<()> {
        Ok(())
    }

    fn compute(&mut self, current: &CurrentBatch, _: &[usize], _: &[usize]) -> Result<ArrayRef> {
        let CurrentBatch { rows, partitions, peers, .. } = current;
        let count = rows.len();
        let position = |row: usize| rows.start + row - partitions.starts[row];
        let before_peers = |row: usize| peers.starts[row] - partitions.starts[row];
        let size = |row: usize| partitions.ends[row] - partitions.starts[row];
        Ok(match self {
            Self::RowNumber => integers(count, |row| position(row) + 1),
            Self::Rank => integers(count, |row| before_peers(row) + 1),
            Self::DenseRank(rank) => integers(count, |row| {
                *rank = if position(row) == 0 {
                    1
                } else {
                    *rank + usize::from(before_peers(row) == position(row))
                };
                *rank
            }),
            Self::PercentRank => fractions(count, |row| (before_peers(row), (size(row) - 1).max(1))),
            Self::CumeDist => fractions(count, |row| (peers.ends[row] - partitions.starts[row], size(row))),
            Self::Ntile(buckets) => integers(count, |row| bucket(position(row), size(row), *buckets) + 1),
        })
    }
}

fn integers(rows: usize, mut value: impl FnMut(usize) -> usize) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values((0..rows).map(|row| value(row) as i64)))
}

fn fractions(rows: usize, fraction: impl Fn(usize) -> (usize, usize)) -> ArrayRef {
    Arc::new(Float64Array::from_iter_values(
        (0..rows).map(fraction).map(|(part, all)| part as f64 / all as f64),
    ))
}

/// If the rows do not divide evenly, the first buckets have one more.
fn bucket(position: usize, rows: usize, buckets: usize) -> usize {
    let (size, larger_buckets) = (rows / buckets, rows % buckets);
    match position.checked_sub(larger_buckets * (size + 1)) {
        Some(rest) => larger_buckets + rest / size,
        None => position / (size + 1),
    }
}

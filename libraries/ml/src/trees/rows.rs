//! A subtask's rows while trees grow: their bins, scores and gradients, and the node that each has reached.
//! All of it is in blocks, so all of it can spill.

use std::ops::Range;

use arrow::buffer::Buffer;
use thalweg_library::{Blocks, Result, Subtask};

use super::{
    bins::{BINS_MAX, Bins},
    ensemble::{Condition, partition},
    histogram::{HistogramBuilder, Sums},
};
use crate::{dataset::Dataset, loss::Loss};

/// A block of about this size stays in the second-level cache while all nodes of a pass read it.
const BLOCK_BYTES: usize = 512 * 1024;

/// A block has at most this many rows and one block of the data set more, so 16 bits can number them.
const BLOCK_ROWS_MAX: usize = 60_000;

/// With fewer rows in a block, a node has too few of them to pay for loading its histogram into the cache.
const BLOCK_ROWS_MIN: usize = 4096;

/// Sends the rows of a node to two new nodes, which get the next two numbers.
pub struct Division {
    node: usize,
    column: usize,
    goes_left: [bool; BINS_MAX],
}

impl Division {
    pub fn new(bins: &[Bins], node: usize, feature: usize, left_if: &Condition) -> Self {
        let column = Bins::column_of(bins, feature, left_if);
        Self { node, column, goes_left: bins[column].evaluate(left_if) }
    }
}

pub struct Rows<'a> {
    pub bins: &'a [Bins],
    pub loss: Loss,
    score_count: usize,
    /// A byte for each row of one column after another.
    binned: Blocks,
    labels: Blocks,
    /// For each block, one block of `f32` for each score.
    scores: Blocks,
    gradients: Blocks,
    /// The numbers of a block's rows, in an order in which each node's rows are together.
    orders: Blocks,
    /// For each block and each node, where the node's rows are in the order. Node 0 has all rows.
    ranges: Vec<Vec<Range<usize>>>,
}

impl<'a> Rows<'a> {
    /// Moves the rows out of the data set.
    pub fn new(
        subtask: &mut Subtask,
        data: &mut Dataset,
        bins: &'a [Bins],
        loss: Loss,
        scores: &[f64],
    ) -> Result<Self> {
        let [binned, labels, score_blocks, gradients, orders] = std::array::from_fn(|_| Blocks::default());
        let (score_count, ranges) = (scores.len(), Vec::new());
        let mut all =
            Self { bins, loss, score_count, binned, labels, scores: score_blocks, gradients, orders, ranges };
        let rows_wanted =
            (BLOCK_BYTES / (bins.len() + 8 * scores.len())).clamp(BLOCK_ROWS_MIN, BLOCK_ROWS_MAX);
        let (mut start, mut rows) = (0, 0);
        for end in 1..=data.block_rows.len() {
            rows += data.block_rows[end - 1];
            if rows >= rows_wanted || end == data.block_rows.len() {
                all.push(subtask, data, start..end, scores)?;
                (start, rows) = (end, 0);
            }
        }
        Ok(all)
    }

    /// Makes one block from these blocks of the data set.
    fn push(
        &mut self,
        subtask: &mut Subtask,
        data: &mut Dataset,
        parts: Range<usize>,
        scores: &[f64],
    ) -> Result<()> {
        let rows = data.block_rows[parts.clone()].iter().sum();
        let (mut binned, mut labels) = (vec![0u8; self.bins.len() * rows], Vec::with_capacity(rows));
        for part in parts {
            let (mut block, part_rows) = (data.take(subtask, part)?, data.block_rows[part]);
            let (block, part_labels) = block.split_at_mut(data.features.len() * part_rows);
            for (bins, binned) in self.bins.iter().zip(binned.chunks_exact_mut(rows)) {
                let values = &block[bins.feature * part_rows..][..part_rows];
                bins.assign(values, &mut binned[labels.len()..][..part_rows]);
            }
            data.label.iter().for_each(|label| label.standardize(part_labels, 0.0));
            labels.extend(part_labels.iter().map(|label| *label as f32));
        }
        self.orders.push(subtask, Buffer::from_vec(vec![0u16; rows]))?;
        self.binned.push(subtask, Buffer::from_vec(binned))?;
        for score in scores {
            self.gradients.push(subtask, Buffer::from_vec(vec![0f32; rows]))?;
            self.scores.push(subtask, Buffer::from_vec(vec![*score as f32; rows]))?;
        }
        self.ranges.push(vec![0..rows]);
        self.labels.push(subtask, Buffer::from_vec(labels))
    }

    /// Computes the gradients from the scores, and returns the sum of the rows' losses.
    pub fn differentiate(&mut self) -> Result<f64> {
        let (mut loss, mut labels, mut scores) = (0.0, Vec::new(), Vec::new());
        let widen = |wide: &mut Vec<f64>, block: Buffer| {
            wide.extend(block.typed_data::<f32>().iter().map(|it| f64::from(*it)))
        };
        for block in 0..self.ranges.len() {
            let indexes = block * self.score_count..(block + 1) * self.score_count;
            labels.clear();
            scores.clear();
            widen(&mut labels, self.labels.get(block)?);
            for index in indexes.clone() {
                widen(&mut scores, self.scores.get(index)?);
            }
            loss += self.loss.differentiate(&mut scores, &labels);
            for (index, wide) in indexes.zip(scores.chunks_exact(labels.len())) {
                self.gradients.update(index, |gradients: &mut [f32]| {
                    gradients.iter_mut().zip(wide).for_each(|(gradient, wide)| *gradient = *wide as f32);
                })?;
            }
        }
        Ok(loss)
    }

    /// Puts all rows into the root of a new tree.
    pub fn start_tree(&mut self) {
        self.ranges.iter_mut().for_each(|ranges| ranges.truncate(1));
    }

    /// Makes one pass: divides nodes, and returns the histograms of the `measured` nodes, one after another.
    pub fn pass(&mut self, divisions: &[Division], score: usize, measured: &[usize]) -> Result<Vec<Sums>> {
        let mut builders =
            Vec::from_iter(measured.iter().map(|_| HistogramBuilder::new(self.bins, self.loss)));
        let mut scratch = vec![0; usize::from(u16::MAX)];
        for (block, ranges) in self.ranges.iter_mut().enumerate() {
            let (binned, gradients) =
                (self.binned.get(block)?, self.gradients.get(block * self.score_count + score)?);
            self.orders.update(block, |order: &mut [u16]| {
                if ranges.len() == 1 {
                    order.iter_mut().enumerate().for_each(|(row, slot)| *slot = row as u16);
                }
                for Division { node, column, goes_left } in divisions {
                    let bins = &binned[column * order.len()..];
                    let range = ranges[*node].clone();
                    let lefts = partition(&mut order[range.clone()], &mut scratch, |row| {
                        goes_left[usize::from(bins[row])]
                    });
                    ranges.extend([range.start..range.start + lefts, range.start + lefts..range.end]);
                }
                for (builder, node) in builders.iter_mut().zip(measured) {
                    builder.add(&binned, gradients.typed_data(), &order[ranges[*node].clone()]);
                }
            })?;
        }
        Ok(builders.into_iter().flat_map(HistogramBuilder::finish).collect())
    }

    /// Adds to one score of each row the value of the row's leaf. `leaves` has nodes with their values.
    pub fn add_leaves(&mut self, score: usize, leaves: &[(usize, f64)]) -> Result<()> {
        for (block, ranges) in self.ranges.iter().enumerate() {
            let order = self.orders.get(block)?;
            self.scores.update(block * self.score_count + score, |scores: &mut [f32]| {
                for (node, value) in leaves {
                    let rows = &order.typed_data::<u16>()[ranges[*node].clone()];
                    rows.iter().for_each(|row| scores[usize::from(*row)] += *value as f32);
                }
            })?;
        }
        Ok(())
    }
}

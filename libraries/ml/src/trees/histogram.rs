//! Sums the gradients of a node's rows in each bin. Training spends most of its time here.

use std::cell::Cell;

use super::bins::{BINS_MAX, Bins};
use crate::loss::Loss;

/// Gradients and Hessians are rounded to multiples of the inverse of this.
const UNIT: f32 = (1 << 22) as f32;

/// A Hessian shares an integer with a count, which has the low bits, so that one instruction adds a row.
const COUNT_BITS: u32 = 21;

/// The packed sums are moved to floats after this many rows, long before they could overflow.
const PACKED_ROWS_MAX: usize = 1 << 19;

/// The gradients of this many rows stay in the first-level cache while each feature is summed.
const CHUNK_ROWS: usize = 1024;

/// The sums of the gradients and of the Hessians of some rows, and their number.
pub type Sums = [f64; 3];

/// The index of the Hessians in [`Sums`].
pub const HESSIAN: usize = 1;

/// The index of the number of rows in [`Sums`].
pub const ROWS: usize = 2;

pub fn add(left: Sums, right: Sums) -> Sums {
    [left[0] + right[0], left[1] + right[1], left[2] + right[2]]
}

pub fn subtract(left: Sums, right: Sums) -> Sums {
    [left[0] - right[0], left[1] - right[1], left[2] - right[2]]
}

/// Builds the histogram of one node: the [`Sums`] of each bin of each feature.
pub struct HistogramBuilder<'a> {
    bins: &'a [Bins],
    loss: Loss,
    /// Has spare bins at its end, so that any byte is an index for any feature.
    packed: Vec<[i64; 2]>,
    packed_rows: usize,
    sums: Vec<Sums>,
}

impl<'a> HistogramBuilder<'a> {
    pub fn new(bins: &'a [Bins], loss: Loss) -> Self {
        let size = bins.last().map_or(0, Bins::end);
        Self { bins, loss, packed: vec![[0; 2]; size + BINS_MAX], packed_rows: 0, sums: vec![[0.0; 3]; size] }
    }

    /// Adds some `rows` of a block, which has these bins and gradients.
    pub fn add(&mut self, block: &[u8], gradients: &[f32], rows: &[u16]) {
        let mut pairs = Vec::with_capacity(CHUNK_ROWS.min(rows.len()));
        for rows in rows.chunks(CHUNK_ROWS) {
            pairs.clear();
            pairs.extend(rows.iter().map(|row| self.pack(gradients[usize::from(*row)])));
            let (fours, rest) = self.bins.as_chunks::<4>();
            let (block, block_rest) = block.split_at(4 * fours.len() * gradients.len());
            for (bins, block) in fours.iter().zip(block.chunks_exact(4 * gradients.len())) {
                add_features(&mut self.packed, bins, block, rows, &pairs);
            }
            for (bins, block) in rest.iter().zip(block_rest.chunks_exact(gradients.len())) {
                add_features(&mut self.packed, std::array::from_ref(bins), block, rows, &pairs);
            }
        }
        self.packed_rows += rows.len();
        if self.packed_rows >= PACKED_ROWS_MAX {
            self.unpack();
        }
    }

    pub fn finish(mut self) -> Vec<Sums> {
        self.unpack();
        self.sums
    }

    fn pack(&self, gradient: f32) -> [i64; 2] {
        let hessian = match self.loss {
            Loss::Squared { .. } => 1.0,
            // The gradient is `p` or `p - 1` for the probability `p`, and the Hessian is `p * (1 - p)`.
            _ => gradient.abs() * (1.0 - gradient.abs()),
        };
        [round(gradient), (round(hessian).max(1) << COUNT_BITS) + 1]
    }

    fn unpack(&mut self) {
        for (sums, packed) in self.sums.iter_mut().zip(&mut self.packed) {
            let [gradient, rest] = std::mem::take(packed);
            let [gradient, hessian] =
                [gradient, rest >> COUNT_BITS].map(|units| units as f64 / f64::from(UNIT));
            *sums = add(*sums, [gradient, hessian, (rest & ((1 << COUNT_BITS) - 1)) as f64]);
        }
        self.packed_rows = 0;
    }
}

/// Returns the nearest number of units. It is faster than a cast, which has to saturate.
fn round(value: f32) -> i64 {
    const ROUNDER: f64 = (3u64 << 51) as f64;
    (f64::from(value * UNIT) + ROUNDER).to_bits().wrapping_sub(ROUNDER.to_bits()) as i64
}

/// Adds each row's pair to its bin of each of `N` features.
#[inline(never)]
fn add_features<const N: usize>(
    packed: &mut [[i64; 2]],
    bins: &[Bins; N],
    block: &[u8],
    rows: &[u16],
    pairs: &[[i64; 2]],
) {
    let (packed, block_rows) = (Cell::from_mut(packed).as_slice_of_cells(), block.len() / N);
    let histograms: [_; N] = std::array::from_fn(|index| &packed[bins[index].offset..][..BINS_MAX]);
    let columns: [_; N] = std::array::from_fn(|index| &block[index * block_rows..][..block_rows]);
    for (row, [gradient, rest]) in rows.iter().zip(pairs) {
        for index in 0..N {
            let bin = &histograms[index][usize::from(columns[index][usize::from(*row)])];
            let sums = bin.get();
            bin.set([sums[0] + gradient, sums[1] + rest]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bin_takes_more_rows_than_its_packed_count_can_hold() {
        let bins = [Bins { feature: 0, bounds: vec![0.0], is_categorical: false, offset: 0 }];
        let mut builder = HistogramBuilder::new(&bins, Loss::Squared { label_scale: 1.0 });
        let rows = Vec::from_iter(0..60_000);
        (0..40).for_each(|_| builder.add(&[1; 60_000], &[-0.5; 60_000], &rows));
        assert_eq!(builder.finish(), [[0.0; 3], [-1.2e6, 2.4e6, 2.4e6]]);
    }
}

//! Maps the values of each feature to a column of at most 256 bins, so that a value takes one byte. A feature
//! with more categories has several columns.

use super::ensemble::Condition;
use crate::{dataset::Dataset, features::category};

/// The most bins of a column, with the bin for missing values.
pub const BINS_MAX: usize = 256;

/// The most categories of a feature that get a bin. Each of their columns takes as long as a feature.
pub const CATEGORIES_MAX: usize = 16 * (BINS_MAX - 1);

/// The bins of one column. The last is for missing values, and for categories without a bin in this column.
pub struct Bins {
    pub feature: usize,
    /// The greatest value of each bin but the last. Those of categories are consecutive indexes.
    pub bounds: Vec<f64>,
    pub is_categorical: bool,
    /// The index of the first bin in a histogram of all features.
    pub offset: usize,
}

impl Bins {
    /// Returns the columns of all features. A number has `count_max` bins at most, besides that for missing
    /// values. A category needs `category_rows_min` rows for a bin.
    pub fn of_features(data: &Dataset, count_max: usize, category_rows_min: f64) -> Vec<Self> {
        let mut columns: Vec<Self> = Vec::new();
        let sampled = data.sample.block.chunks_exact(data.sample.weights.len());
        for (feature, (rows, values)) in data.category_rows.iter().zip(sampled).enumerate() {
            let is_categorical = data.features[feature].categories().is_some();
            let bounds = if is_categorical {
                let frequent = rows.partition_point(|rows| *rows >= category_rows_min);
                Vec::from_iter((0..frequent.clamp(1, CATEGORIES_MAX)).map(|index| index as f64))
            } else {
                quantiles(values, &data.sample.weights, count_max)
            };
            for bounds in bounds.chunks(BINS_MAX - 1) {
                let offset = columns.last().map_or(0, Self::end);
                columns.push(Self { feature, bounds: bounds.to_vec(), is_categorical, offset });
            }
        }
        columns
    }

    /// Returns the index of the column from which a condition on a feature was made.
    pub fn column_of(columns: &[Self], feature: usize, condition: &Condition) -> usize {
        let first = columns.partition_point(|bins| bins.feature < feature);
        match condition {
            Condition::OneOf(indexes) => first + indexes[0] / (BINS_MAX - 1),
            _ => first,
        }
    }

    /// Returns the index after the last bin in a histogram of all features.
    pub fn end(&self) -> usize {
        self.offset + self.bounds.len() + 1
    }

    /// Writes the bin of each value.
    pub fn assign(&self, values: &[f64], bins: &mut [u8]) {
        let missing = self.bounds.len();
        if self.is_categorical {
            let first = self.bounds[0] as usize;
            let bin = |value| category(value).map_or(missing, |index| index.wrapping_sub(first).min(missing));
            return bins.iter_mut().zip(values).for_each(|(slot, value)| *slot = bin(*value) as u8);
        }
        let mut bounds = [f64::MAX; BINS_MAX];
        bounds[..missing].copy_from_slice(&self.bounds);
        // Each step of a binary search waits for the step before, so several searches run side by side.
        for (bins, values) in bins.chunks_mut(64).zip(values.chunks(64)) {
            bins.fill(0);
            for step in (0..missing.next_power_of_two().ilog2()).rev().map(|bit| 1u8 << bit) {
                for (bin, value) in bins.iter_mut().zip(values) {
                    *bin |= step * u8::from(bounds[usize::from(*bin | (step - 1))] < *value);
                }
            }
            bins.iter_mut()
                .zip(values)
                .for_each(|(bin, value)| *bin = if value.is_nan() { missing as u8 } else { *bin });
        }
    }

    /// Returns for each bin whether its values meet the condition.
    pub fn evaluate(&self, condition: &Condition) -> [bool; BINS_MAX] {
        std::array::from_fn(|bin| condition.holds(self.bounds.get(bin).copied().unwrap_or(f64::NAN)))
    }
}

/// Returns the bounds of bins with about equal weights. A bound lies halfway between two values.
fn quantiles(values: &[f64], weights: &[f64], count_max: usize) -> Vec<f64> {
    let mut sorted =
        Vec::from_iter(values.iter().copied().zip(weights.iter().copied()).filter(|it| !it.0.is_nan()));
    sorted.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
    let distinct: Vec<(f64, f64)> = sorted
        .chunk_by(|a, b| a.0 == b.0)
        .map(|same| (same[0].0, same.iter().map(|it| it.1).sum()))
        .collect();
    let (mut bounds, mut in_bin, mut rest) = (Vec::new(), 0.0, distinct.iter().map(|it| it.1).sum::<f64>());
    for (index, [(value, weight), (next, next_weight)]) in distinct.array_windows().enumerate() {
        in_bin += weight;
        let bins_left = count_max - bounds.len();
        let is_full = in_bin + next_weight / 2.0 >= rest / bins_left as f64;
        if bins_left > 1 && (is_full || distinct.len() - index <= bins_left) {
            // Halfway between two neighbouring floats may be rounded up to the greater.
            bounds.push(value.midpoint(*next).min(next.next_down()));
            (rest, in_bin) = (rest - in_bin, 0.0);
        }
    }
    bounds.push(f64::MAX);
    bounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_value_gets_a_bin_of_its_own_and_the_others_share_the_rest() {
        let values = Vec::from_iter((0..9).map(f64::from));
        let weights = [50.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0];
        assert_eq!(quantiles(&values, &weights, 3), [0.5, 4.5, f64::MAX]);
        assert_eq!(quantiles(&values[..3], &[1.0, 1.0, 50.0], 3), [0.5, 1.5, f64::MAX]);
    }

    #[test]
    fn a_bin_meets_a_condition_exactly_if_its_values_do() {
        let values =
            Vec::from_iter((0..1000).map(f64::from).chain([1.0f64.next_up(), f64::NAN, -1e100, 1e100]));
        for count_max in [2, 3, 128, 129, 255] {
            let bounds = quantiles(&values, &vec![1.0; values.len()], count_max);
            assert_eq!(bounds.len(), count_max);
            let (bins, mut assigned) =
                (Bins { feature: 0, bounds, is_categorical: false, offset: 0 }, vec![0; values.len()]);
            bins.assign(&values, &mut assigned);
            for condition in
                bins.bounds.iter().flat_map(|it| [Condition::AtMost(*it), Condition::MissingOrAtMost(*it)])
            {
                let of_bins = bins.evaluate(&condition);
                assert!(
                    values
                        .iter()
                        .zip(&assigned)
                        .all(|(it, bin)| condition.holds(*it) == of_bins[*bin as usize])
                );
            }
        }
    }
}

//! Finds the split of a node that lowers the loss most, from the node's histogram.

use serde::{Deserialize, Serialize};

use super::{
    bins::Bins,
    ensemble::Condition,
    histogram::{HESSIAN, ROWS, Sums, add, subtract},
};

/// A leaf with less curvature would get a huge value. LightGBM and scikit-learn have the same bound.
const HESSIAN_MIN: f64 = 1e-3;

/// A gain below this fraction of the node's own term is a rounding error.
const RELATIVE_GAIN_MIN: f64 = 1e-12;

/// A category with fewer rows in a node stays with the missing values, since its mean says little.
const CATEGORY_ROWS_MIN: f64 = 10.0;

/// What a leaf must have, and the penalty on its value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LeafRules {
    pub rows_min: f64,
    pub l2: f64,
}

#[derive(Debug)]
pub struct Split {
    pub feature: usize,
    pub left_if: Condition,
    pub left: Sums,
    pub gain: f64,
}

impl LeafRules {
    /// Returns Newton's step for the rows of a leaf.
    pub fn value(&self, [gradient, hessian, _]: Sums) -> f64 {
        -gradient / (hessian + self.l2).max(HESSIAN_MIN)
    }

    /// Returns the best split, if one lowers the loss. Of equally good splits, it returns the first.
    pub fn best_split(&self, bins: &[Bins], histogram: &[Sums], total: Sums) -> Option<Split> {
        if total[ROWS] < 2.0 * self.rows_min {
            return None;
        }
        let own_term = self.term(total);
        let mut search =
            Search { rules: self, total, own_term, gain: own_term * RELATIVE_GAIN_MIN, best: None };
        let present = |bins: &Bins| bins.offset..bins.end() - 1;
        for columns in bins.chunk_by(|a, b| a.feature == b.feature) {
            if let [bins] = columns
                && !bins.is_categorical
            {
                let missing = histogram[bins.end() - 1];
                search.try_thresholds(bins.feature, &bins.bounds, &histogram[present(bins)], missing);
                continue;
            }
            let rows = columns.iter().flat_map(present).map(|bin| histogram[bin][ROWS]);
            let frequent_rows: f64 = rows.filter(|rows| *rows >= self.category_rows_min()).sum();
            // Missing values and unseen categories go right. Unless enough missing or rare values show where
            // they belong, that must be the larger side.
            let has_missing = total[ROWS] - frequent_rows >= self.category_rows_min();
            let left_rows_max = if has_missing { total[ROWS] } else { total[ROWS] / 2.0 };
            for bins in columns {
                search.try_categories(bins, &histogram[present(bins)], left_rows_max);
            }
        }
        search.best
    }

    /// Returns the rows that a category needs in a node for a split to name it.
    pub fn category_rows_min(&self) -> f64 {
        CATEGORY_ROWS_MIN.min(self.rows_min)
    }

    /// Returns twice the decrease of the loss that a leaf with these rows achieves.
    fn term(&self, sums: Sums) -> f64 {
        -sums[0] * self.value(sums)
    }

    fn allow(&self, leaf: Sums) -> bool {
        leaf[ROWS] >= self.rows_min && leaf[HESSIAN] >= HESSIAN_MIN
    }
}

struct Search<'a> {
    rules: &'a LeafRules,
    total: Sums,
    own_term: f64,
    /// The gain that a split must exceed.
    gain: f64,
    best: Option<Split>,
}

impl Search<'_> {
    fn try_thresholds(&mut self, feature: usize, bounds: &[f64], present: &[Sums], missing: Sums) {
        let (mut left, rows) = ([0.0; 3], self.total[ROWS]);
        for (bound, sums) in bounds.iter().zip(present).filter(|(_, sums)| sums[ROWS] > 0.0) {
            left = add(left, *sums);
            // If the node has no missing value, a later one goes where most rows went.
            let is_missing_left = missing[ROWS] == 0.0 && 2.0 * left[ROWS] > rows;
            let bound = if left[ROWS] + missing[ROWS] == rows { f64::MAX } else { *bound };
            let condition = if is_missing_left { Condition::MissingOrAtMost } else { Condition::AtMost };
            self.offer(feature, left, || condition(bound));
            if missing[ROWS] > 0.0 {
                self.offer(feature, add(left, missing), || Condition::MissingOrAtMost(bound));
            }
        }
    }

    /// The best subset is at one end of the categories in the order of their values (Fisher, 1958).
    fn try_categories(&mut self, bins: &Bins, present: &[Sums], left_rows_max: f64) {
        let rows_min = self.rules.category_rows_min();
        let mut order = Vec::from_iter((0..present.len()).filter(|index| present[*index][ROWS] >= rows_min));
        order.sort_by(|a, b| self.rules.value(present[*a]).total_cmp(&self.rules.value(present[*b])));
        for _end in 0..2 {
            let mut left = [0.0; 3];
            let mut best = None;
            for (position, index) in order.iter().enumerate() {
                left = add(left, present[*index]);
                if left[ROWS] <= left_rows_max && self.raise_gain(left) {
                    best = Some((position, left));
                }
            }
            if let Some((position, left)) = best {
                let mut indexes =
                    Vec::from_iter(order[..=position].iter().map(|bin| bins.bounds[*bin] as usize));
                indexes.sort_unstable();
                let left_if = Condition::OneOf(indexes);
                self.best = Some(Split { feature: bins.feature, left_if, left, gain: self.gain });
            }
            order.reverse();
        }
    }

    fn offer(&mut self, feature: usize, left: Sums, left_if: impl FnOnce() -> Condition) {
        if self.raise_gain(left) {
            self.best = Some(Split { feature, left_if: left_if(), left, gain: self.gain });
        }
    }

    /// Returns whether the split with this left side is the best so far, and keeps its gain if so.
    fn raise_gain(&mut self, left: Sums) -> bool {
        let (rules, right) = (self.rules, subtract(self.total, left));
        let gain = rules.term(left) + rules.term(right) - self.own_term;
        let is_best = gain > self.gain && rules.allow(left) && rules.allow(right);
        if is_best {
            self.gain = gain;
        }
        is_best
    }
}

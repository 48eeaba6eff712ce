//! The preprocessing of a model's features and label: the scaling of numbers, and the known categories.

use serde::{Deserialize, Serialize};

/// A feature, or a label.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Feature {
    /// Algorithms see `(value - mean) / scale`, or 0 if the scale is 0.
    Number {
        name: String,
        mean: f64,
        scale: f64,
    },
    Category {
        name: String,
        categories: Vec<String>,
    },
}

impl Feature {
    pub fn name(&self) -> &str {
        let (Self::Number { name, .. } | Self::Category { name, .. }) = self;
        name
    }

    /// Returns the categories, or nothing for a number.
    pub fn categories(&self) -> Option<&[String]> {
        match self {
            Self::Number { .. } => None,
            Self::Category { categories, .. } => Some(categories),
        }
    }

    /// Returns the mean and the scale. A category has 0 and 1, which leave its values unchanged.
    pub fn scaling(&self) -> (f64, f64) {
        match self {
            Self::Number { mean, scale, .. } => (*mean, *scale),
            Self::Category { .. } => (0.0, 1.0),
        }
    }

    /// Returns the number of dimensions after one-hot encoding.
    pub fn dimensions(&self) -> usize {
        self.categories().map_or(1, <[_]>::len)
    }

    /// Returns a name for each dimension.
    pub fn dimension_names(&self) -> Vec<String> {
        match self {
            Self::Number { name, .. } => vec![name.clone()],
            Self::Category { name, categories } => {
                categories.iter().map(|category| format!("{name}={category}")).collect()
            }
        }
    }

    /// Scales the feature's values, if they are numbers. A missing number becomes `missing`.
    pub fn standardize(&self, values: &mut [f64], missing: f64) {
        if let Self::Number { mean, scale, .. } = *self {
            let factor = inverse(scale);
            for value in values {
                *value = if value.is_nan() { missing } else { (*value - mean) * factor };
            }
        }
    }
}

/// Returns `1 / scale`, or 0 for a constant feature.
pub fn inverse(scale: f64) -> f64 {
    if scale > 0.0 { 1.0 / scale } else { 0.0 }
}

/// Converts a block's value to the index of a category, or to `None` for a missing value.
pub fn category(value: f64) -> Option<usize> {
    (!value.is_nan()).then_some(category_index(value))
}

/// Like [`category`], but a missing value gives an index beyond any slice.
#[inline]
pub fn category_index(value: f64) -> usize {
    /// Adding this leaves an integer in the lowest bits of a float. A cast takes a dozen instructions.
    const ROUNDER: f64 = (1u64 << 52) as f64;
    ((value + ROUNDER).to_bits() ^ ROUNDER.to_bits()) as usize
}

/// Adds each term to the sum of its row's category, if the row has one.
pub fn add_by_category(sums: &mut [f64], categories: &[f64], terms: &[f64]) {
    for (value, term) in categories.iter().zip(terms) {
        if let Some(sum) = sums.get_mut(category_index(*value)) {
            *sum += term;
        }
    }
}

/// Returns the number of dimensions of all features.
pub fn dimensions(features: &[Feature]) -> usize {
    features.iter().map(Feature::dimensions).sum()
}

/// Returns each feature with its first dimension.
pub fn with_offsets(features: &[Feature]) -> impl Iterator<Item = (&Feature, usize)> {
    features
        .iter()
        .scan(0, |next, feature| Some((feature, std::mem::replace(next, *next + feature.dimensions()))))
}

/// Scales the numbers of a block. A missing number becomes `missing`.
pub fn standardize(features: &[Feature], block: &mut [f64], rows: usize, missing: f64) {
    for (feature, values) in features.iter().zip(block.chunks_exact_mut(rows)) {
        feature.standardize(values, missing);
    }
}

//! The parameters of a linear model, and its scores.

use serde::{Deserialize, Serialize};

use crate::{
    features::{Feature, category_index, dimensions, inverse, with_offsets},
    vectors::add_scaled,
};

/// For each score, an intercept and a coefficient for each dimension of the standardized features.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Linear {
    pub intercepts: Vec<f64>,
    pub coefficients: Vec<Vec<f64>>,
}

impl Linear {
    /// Returns the scores of a standardized block.
    pub fn scores(&self, features: &[Feature], block: &[f64], rows: usize) -> Vec<f64> {
        let mut all_scores = Vec::with_capacity(self.intercepts.len() * rows);
        for (intercept, coefficients) in self.intercepts.iter().zip(&self.coefficients) {
            let start = all_scores.len();
            all_scores.resize(start + rows, *intercept);
            let scores = &mut all_scores[start..];
            for ((feature, offset), values) in with_offsets(features).zip(block.chunks_exact(rows)) {
                match feature {
                    Feature::Number { .. } => add_scaled(scores, coefficients[offset], values),
                    Feature::Category { .. } => {
                        let coefficients = &coefficients[offset..];
                        for (score, value) in scores.iter_mut().zip(values) {
                            *score += coefficients.get(category_index(*value)).unwrap_or(&0.0);
                        }
                    }
                }
            }
        }
        all_scores
    }

    /// Returns the number of scores, if the parameters fit the features.
    pub fn check(&self, features: &[Feature]) -> Option<usize> {
        let fits = self.coefficients.iter().all(|coefficients| coefficients.len() == dimensions(features));
        (fits && self.intercepts.len() == self.coefficients.len()).then_some(self.intercepts.len())
    }

    /// Lists the intercepts and coefficients in the units of the columns.
    pub fn summary(&self, features: &[Feature], label: &Feature) -> Vec<(String, f64)> {
        let (mut lines, (label_mean, label_scale)) = (Vec::new(), label.scaling());
        for (score, (intercept, coefficients)) in self.intercepts.iter().zip(&self.coefficients).enumerate() {
            let class = match label.categories() {
                Some(classes) if classes.len() == self.intercepts.len() => format!("[{}]", classes[score]),
                _ => String::new(),
            };
            let intercept_line = lines.len();
            lines.push((format!("intercept{class}"), label_mean + label_scale * intercept));
            for (feature, offset) in with_offsets(features) {
                let (mean, scale) = feature.scaling();
                for (name, coefficient) in feature.dimension_names().iter().zip(&coefficients[offset..]) {
                    let coefficient = coefficient * label_scale * inverse(scale);
                    lines[intercept_line].1 -= coefficient * mean;
                    lines.push((format!("coefficient{class}.{name}"), coefficient));
                }
            }
        }
        lines
    }
}

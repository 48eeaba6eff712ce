//! K-means on a stream. The first rows are clustered as a batch. After them, each row moves its nearest
//! center towards itself (MacQueen, 1967).

use serde::{Deserialize, Serialize};
use thalweg_library::Result;

use super::row::{self, Vector};
use crate::{
    features::{Feature, category, inverse, with_offsets},
    kmeans::{KMeans, KMeansOptions},
    sample::Sample,
    statistics::{Input, Statistics, Values},
    vectors::block_of,
};

/// The number of distinct rows that are clustered as a batch, unless there are many clusters.
const FIRST_ROWS: usize = 1000;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SequentialKMeans {
    /// The distinct rows before there are centers, each with its weight. JSON has no NaN for a missing value.
    first_rows: Vec<(Vec<Option<f64>>, f64)>,
    /// In the units of the columns, since the statistics that standardize them keep changing.
    centers: Vec<Vector>,
    /// The number of rows of each center.
    weights: Vec<f64>,
}

impl SequentialKMeans {
    /// Learns from a row. The statistics include the row.
    pub fn learn(
        &mut self,
        options: &KMeansOptions,
        input: &Input,
        statistics: &[Statistics],
        row: &[f64],
        learning_rate_min: f64,
    ) -> Result<()> {
        if self.centers.is_empty() {
            let row = Vec::from_iter(row.iter().map(|value| (!value.is_nan()).then_some(*value)));
            if let Some((_, weight)) = self.first_rows.iter_mut().find(|(known, _)| *known == row) {
                *weight += 1.0;
                return Ok(());
            }
            self.first_rows.push((row, 1.0));
            if self.first_rows.len() >= FIRST_ROWS.max(options.sampling().rows_min) {
                *self = self
                    .cluster_first_rows(options, input, statistics)?
                    .unwrap_or_else(|| std::mem::take(self));
            }
            return Ok(());
        }
        let distances = self.centers.iter().map(|center| squared_distance(input, statistics, row, center));
        let Some((cluster, _)) = distances.enumerate().min_by(|a, b| a.1.total_cmp(&b.1)) else {
            return Ok(());
        };
        self.weights[cluster] += 1.0;
        let rate = learning_rate_min.max(1.0 / self.weights[cluster]);
        for ((statistics, value), center) in statistics.iter().zip(row).zip(&mut self.centers[cluster]) {
            center.iter_mut().for_each(|coordinate| *coordinate *= 1.0 - rate);
            match (&statistics.values, category(*value)) {
                (Values::Numbers(moments), None) => center[0] += rate * moments.mean,
                (Values::Numbers(_), _) => center[0] += rate * value,
                (_, Some(index)) => {
                    center.resize(center.len().max(index + 1), 0.0);
                    center[index] += rate;
                }
                (_, None) => {}
            }
        }
        Ok(())
    }

    /// Returns the initial centers. Returns `None` if there are centers already, or too few distinct rows.
    pub fn cluster_first_rows(
        &self,
        options: &KMeansOptions,
        input: &Input,
        statistics: &[Statistics],
    ) -> Result<Option<Self>> {
        if self.first_rows.is_empty() {
            return Ok(None);
        }
        let (mut features, mut rows) = (Vec::new(), Vec::<Vec<f64>>::new());
        rows.extend(
            self.first_rows
                .iter()
                .map(|(row, _)| row.iter().map(|value| value.unwrap_or(f64::NAN)).collect()),
        );
        for (index, statistics) in statistics.iter().enumerate() {
            let (mut feature, _) = statistics.to_feature(input)?;
            // The dictionary may have categories of rows that are later in the batch.
            if let Feature::Category { categories, .. } = &mut feature {
                categories.truncate(
                    rows.iter().filter_map(|row| category(row[index])).max().map_or(0, |last| last + 1),
                );
            }
            features.push(feature);
        }
        let (mut block, weights) = (
            block_of(&rows, features.len()),
            Vec::from_iter(self.first_rows.iter().map(|(_, weight)| *weight)),
        );
        let sample = Sample { block: block.clone(), weights: weights.clone(), hash_max: None };
        let Some(model) = options.cluster_sample(&features, sample) else { return Ok(None) };
        crate::features::standardize(&features, &mut block, rows.len(), 0.0);
        let mut clustered = Self { weights: vec![0.0; options.clusters], ..Self::default() };
        for (cluster, weight) in model.nearest(&features, &block, rows.len()).0.iter().zip(weights) {
            clustered.weights[*cluster] += weight;
        }
        for center in &model.centers {
            let in_units = |(feature, offset): (&Feature, usize)| {
                let (mean, scale) = feature.scaling();
                center[offset..][..feature.dimensions()].iter().map(|value| mean + scale * value).collect()
            };
            clustered.centers.push(with_offsets(&features).map(in_units).collect());
        }
        Ok(Some(clustered))
    }

    /// Returns the model, if there are centers. `codes` has each feature's dimensions in the model's order.
    pub fn model(&self, features: &[Feature], codes: &[Vec<usize>]) -> Option<KMeans> {
        let standardized = |center| {
            let mut center = row::flatten(center, codes);
            for (feature, offset) in with_offsets(features) {
                feature.standardize(&mut center[offset..][..feature.dimensions()], 0.0);
            }
            center
        };
        (!self.centers.is_empty())
            .then(|| KMeans { centers: self.centers.iter().map(standardized).collect() })
    }

    pub fn vector_count(&self) -> usize {
        self.first_rows.len() + self.centers.len()
    }
}

fn squared_distance(input: &Input, statistics: &[Statistics], row: &[f64], center: &Vector) -> f64 {
    let term = |((statistics, value), center): ((&Statistics, &f64), &Vec<f64>)| match &statistics.values {
        Values::Numbers(moments) => {
            let factor = if input.scales { inverse(moments.deviation()) } else { 1.0 };
            ((if value.is_nan() { moments.mean } else { *value } - center[0]) * factor).powi(2)
        }
        _ => {
            let own = category(*value).map_or(0.0, |index| 1.0 - 2.0 * center.get(index).unwrap_or(&0.0));
            own + center.iter().map(|share| share * share).sum::<f64>()
        }
    };
    statistics.iter().zip(row).zip(center).map(term).sum()
}

//! Trains k-means. Greedy k-means++ and Lloyd's algorithm on a sample find a start, and Lloyd's algorithm on
//! all rows finishes. In each round the subtasks sum the rows that are nearest to each center.

use serde::{Deserialize, Serialize};
use thalweg_library::{Result, Subtask};

use super::{centers::KMeans, far_rows::add_far_rows};
use crate::{
    dataset::Dataset,
    features::{self, Feature, category, dimensions, with_offsets},
    options::Options,
    random::Random,
    rounds::{self, Outcome},
    sample::{Sample, Sampling},
    vectors::{dot, row_of},
};

const SAMPLE_ROWS: usize = 5000;
const SAMPLE_ROWS_PER_CLUSTER: usize = 10;

/// The rounds on the sample only have to tell good starts from bad ones.
const SAMPLE_ROUNDS_MAX: usize = 30;
const SAMPLE_TOLERANCE: f64 = 1e-4;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct KMeansOptions {
    pub clusters: usize,
    restarts: usize,
    max_iterations: u64,
    tolerance: f64,
    seed: u64,
}

impl KMeansOptions {
    pub fn parse(options: &mut Options) -> Result<Self> {
        let clusters = options.integer("clusters", 8, 1..=1000)?;
        Ok(Self {
            clusters,
            restarts: options.integer("restarts", if clusters <= 50 { 10 } else { 1 }, 1..=1000)?,
            max_iterations: options.integer("max-iterations", 300, 1..=100_000)? as u64,
            tolerance: options.number("tolerance", 1e-5, 0.0..=1.0)?,
            seed: options.seed()?,
        })
    }

    pub fn sampling(&self) -> Sampling {
        Sampling { rows_min: SAMPLE_ROWS_PER_CLUSTER * self.clusters, rows_max: SAMPLE_ROWS, seed: self.seed }
    }

    /// Collective: trains the model.
    pub fn train(&self, subtask: &mut Subtask, data: &mut Dataset) -> Result<(KMeans, Outcome)> {
        let bytes = 4 * self.clusters * dimensions(&data.features) * size_of::<f64>();
        subtask.reserve(bytes, "the centers of k-means")?;
        data.standardize(0.0)?;
        let (mut round, (mut model, mut last_loss)) = match rounds::restore(subtask, data)? {
            Some(restored) => restored,
            None => match self.start(subtask, data)? {
                Some(model) => (0, (model, f64::MAX)),
                None => refuse!("the data has fewer than {} distinct rows: lower `clusters`", self.clusters),
            },
        };
        let ones = vec![1.0; data.block_rows.iter().copied().max().unwrap_or(0)];
        loop {
            let mut sums = model.empty_sums();
            data.scan(|features, block, _, rows| model.add_rows(&mut sums, features, block, &ones[..rows]))?;
            subtask.sum(&mut sums)?;
            let loss = sums[0] / data.totals.rows as f64;
            let converged = last_loss - loss <= self.tolerance * loss;
            if converged || round == self.max_iterations {
                return Ok((
                    model,
                    Outcome { rounds: Some(round), loss: Some(loss), converged: Some(converged) },
                ));
            }
            model.move_centers(&sums);
            (round, last_loss) = (round + 1, loss);
            rounds::end(subtask, round, loss, &(&model, loss))?;
        }
    }

    /// Collective: returns the first centers, or nothing if too few rows are distinct.
    fn start(&self, subtask: &mut Subtask, data: &mut Dataset) -> Result<Option<KMeans>> {
        let mut sample = std::mem::take(&mut data.sample);
        features::standardize(&data.features, &mut sample.block, sample.weights.len(), 0.0);
        let Some(centers) = self.choose_centers(&data.features, &sample, &mut Random(self.seed)) else {
            return Ok(None);
        };
        let sample = add_far_rows(subtask, data, sample, &centers, self.seed)?;
        Ok(self.cluster_standardized(&data.features, &sample))
    }

    /// Returns the best of several clusterings of a sample, or nothing if too few of its rows are distinct.
    pub fn cluster_sample(&self, features: &[Feature], mut sample: Sample) -> Option<KMeans> {
        features::standardize(features, &mut sample.block, sample.weights.len(), 0.0);
        self.cluster_standardized(features, &sample)
    }

    fn cluster_standardized(&self, features: &[Feature], sample: &Sample) -> Option<KMeans> {
        let mut random = Random(self.seed);
        let mut best = None;
        let mut least = f64::INFINITY;
        for _ in 0..self.restarts {
            let mut model = self.choose_centers(features, sample, &mut random)?;
            let mut loss = f64::MAX;
            for _ in 0..SAMPLE_ROUNDS_MAX {
                let mut sums = model.empty_sums();
                model.add_rows(&mut sums, features, &sample.block, &sample.weights);
                model.move_centers(&sums);
                if std::mem::replace(&mut loss, sums[0]) - sums[0] <= SAMPLE_TOLERANCE * sums[0] {
                    break;
                }
            }
            if loss < least {
                best = Some(model);
                least = loss;
            }
        }
        best
    }

    /// Chooses rows as centers by k-means++ (Arthur and Vassilvitskii, 2007), each the best of a few draws.
    fn choose_centers(&self, features: &[Feature], sample: &Sample, random: &mut Random) -> Option<KMeans> {
        let Sample { block, weights, .. } = sample;
        let draws = 2 + (self.clusters as f64).ln() as usize;
        let mut centers = Vec::new();
        let mut distances = vec![f64::MAX; weights.len()];
        let mut chances = weights.clone();
        while centers.len() < self.clusters {
            let draw = |_| {
                let mut center =
                    KMeans { centers: vec![center_at(features, sample, random.choose(&chances)?)] };
                let (_, mut nearer) = center.nearest(features, block, weights.len());
                nearer
                    .iter_mut()
                    .zip(&distances)
                    .for_each(|(nearer, distance)| *nearer = nearer.min(*distance));
                Some((dot(&nearer, weights), center.centers.pop()?, nearer))
            };
            let (_, center, nearer) = (0..draws).filter_map(draw).min_by(|a, b| a.0.total_cmp(&b.0))?;
            centers.push(center);
            distances = nearer;
            chances = distances.iter().zip(weights).map(|(distance, weight)| distance * weight).collect();
        }
        Some(KMeans { centers })
    }
}

fn center_at(features: &[Feature], sample: &Sample, row: usize) -> Vec<f64> {
    let mut center = vec![0.0; dimensions(features)];
    for ((feature, offset), value) in
        with_offsets(features).zip(row_of(&sample.block, sample.weights.len(), row))
    {
        match (feature, category(value)) {
            (Feature::Number { .. }, _) => center[offset] = value,
            (_, Some(index)) => center[offset + index] = 1.0,
            (_, None) => {}
        }
    }
    center
}

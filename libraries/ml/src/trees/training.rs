//! Boosting: each round grows a tree for each score, on the gradients that the rounds before have left.

use serde::{Deserialize, Serialize};
use thalweg_library::{Result, Subtask};

use super::{
    bins::{BINS_MAX, Bins, CATEGORIES_MAX},
    ensemble::{Ensemble, Node},
    grower::{Grower, replay},
    histogram::Sums,
    rows::Rows,
    split::LeafRules,
};
use crate::{
    dataset::Dataset,
    loss::Loss,
    options::Options,
    rounds::{self, Outcome},
    sample::{Sample, Sampling},
};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BoostingOptions {
    rounds: u64,
    bins_max: usize,
    seed: u64,
    grower: Grower,
}

impl BoostingOptions {
    pub fn parse(options: &mut Options) -> Result<Self> {
        Ok(Self {
            rounds: options.integer("max-iterations", 100, 1..=100_000)? as u64,
            bins_max: options.integer("max-bins", BINS_MAX - 1, 2..=BINS_MAX - 1)?,
            seed: options.seed()?,
            grower: Grower {
                leaves_max: options.integer("max-leaves", 31, 2..=1024)?,
                depth_max: options.integer("max-depth", 1024, 1..=1024)?,
                learning_rate: options.number("learning-rate", 0.1, 1e-6..=1.0)?,
                rules: LeafRules {
                    rows_min: options.integer("min-rows-per-leaf", 20, 1..=1_000_000_000)? as f64,
                    l2: options.number("l2", 0.0, 0.0..=1e15)?,
                },
            },
        })
    }

    /// Returns the sample from which the bins are made.
    pub fn sampling(&self) -> Sampling {
        Sampling { rows_min: 2000, rows_max: 100_000, seed: self.seed }
    }

    /// Collective: trains the model.
    pub fn train(&self, subtask: &mut Subtask, data: &mut Dataset) -> Result<(Ensemble, Outcome)> {
        let category_rows_min = self.grower.rules.category_rows_min();
        let bins = Bins::of_features(data, self.bins_max, category_rows_min);
        data.sample = Sample::default();
        if subtask.index() == 0 {
            warn_of_categories_without_bins(data, category_rows_min);
        }
        let (loss, initial_scores) = Loss::of(data);
        let scores = initial_scores.len();
        let leaves =
            self.grower.leaves_max.min((data.totals.rows as f64 / self.grower.rules.rows_min) as usize + 1);
        let histogram_bytes = bins.last().map_or(0, Bins::end) * size_of::<Sums>();
        subtask.reserve(3 * leaves * histogram_bytes, "the histograms of a tree")?;
        subtask.reserve(2 * leaves * scores * self.rounds as usize * size_of::<Node>(), "the trees")?;
        let mut rows = Rows::new(subtask, data, &bins, loss, &initial_scores)?;

        let (mut round, mut ensemble) =
            rounds::restore(subtask, data)?.unwrap_or((0, Ensemble { initial_scores, trees: Vec::new() }));
        for (index, tree) in ensemble.trees.iter().enumerate() {
            replay(&mut rows, index % scores, tree)?;
        }
        let differentiate = |subtask: &mut Subtask, rows: &mut Rows| -> Result<f64> {
            let mut sum = [rows.differentiate()?];
            subtask.sum(&mut sum)?;
            Ok(loss.for_users(sum[0] / data.totals.rows as f64))
        };
        let mut mean_loss = differentiate(subtask, &mut rows)?;
        while round < self.rounds {
            for score in 0..scores {
                ensemble.trees.push(self.grower.grow(subtask, &mut rows, score)?);
            }
            (round, mean_loss) = (round + 1, differentiate(subtask, &mut rows)?);
            rounds::end(subtask, round, mean_loss, &ensemble)?;
        }
        Ok((ensemble, Outcome { rounds: Some(round), loss: Some(mean_loss), converged: None }))
    }
}

/// A few rare categories are normal, so this warns only if they have most rows or frequent ones are left out.
fn warn_of_categories_without_bins(data: &Dataset, rows_min: f64) {
    for (feature, rows) in data.features.iter().zip(&data.category_rows) {
        let frequent = rows.partition_point(|rows| *rows >= rows_min);
        let left_out: f64 = rows[frequent.min(CATEGORIES_MAX)..].iter().sum();
        if frequent > CATEGORIES_MAX || 2.0 * left_out > data.totals.rows as f64 {
            tracing::warn!(
                column = feature.name(),
                "the strings of {left_out} of {} rows count as missing, since boosted trees use the \
                 {CATEGORIES_MAX} most frequent strings with at least {rows_min} rows: merge rare strings, \
                 or use a linear model",
                data.totals.rows
            );
        }
    }
}

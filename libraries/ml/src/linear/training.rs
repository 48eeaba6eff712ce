//! Trains a linear model. In each pass the subtasks sum the gradient, and then all take the same step.

use serde::{Deserialize, Serialize};
use thalweg_library::{Result, Subtask};

use super::{
    coefficients::Linear,
    normal_equations,
    products::GramMatrix,
    quasi_newton::{HISTORY, Point, QuasiNewton},
};
use crate::{
    dataset::Dataset,
    features::{Feature, add_by_category, dimensions, inverse, with_offsets},
    loss::Loss,
    options::Options,
    rounds::{self, Outcome},
    vectors::{dot, sum_by},
};

/// With more features, the products of all pairs cost more than the passes that they save.
const PRODUCT_FEATURES_MAX: usize = 100;

/// The penalties are added to the sum of the rows' losses, as in scikit-learn's `Ridge`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LinearOptions {
    l1: f64,
    l2: f64,
    max_iterations: u64,
    tolerance: f64,
}

impl LinearOptions {
    pub fn parse(options: &mut Options, default_l2: f64) -> Result<Self> {
        Ok(Self {
            l1: options.number("l1", 0.0, 0.0..=1e15)?,
            l2: options.number("l2", default_l2, 0.0..=1e15)?,
            max_iterations: options.integer("max-iterations", 500, 1..=100_000)? as u64,
            tolerance: options.number("tolerance", 1e-6, 0.0..=1.0)?,
        })
    }

    /// Collective: trains the model.
    pub fn train(&self, subtask: &mut Subtask, data: &mut Dataset) -> Result<(Linear, Outcome)> {
        data.standardize(0.0)?;
        let (loss, intercepts) = Loss::of(data);
        let mut objective = Objective::new(self, data, loss, intercepts.len());
        let vectors = 4 * HISTORY + 16;
        subtask.reserve(vectors * objective.l1.len() * size_of::<f64>(), "the solver of the linear model")?;
        let is_least_squares = matches!(loss, Loss::Squared { .. }) && self.l1 == 0.0;
        if is_least_squares && dimensions(&data.features) <= normal_equations::DIMENSIONS_MAX {
            let model = normal_equations::solve(subtask, data, self.l2)?;
            let position = [&model.intercepts[..], &model.coefficients[0]].concat();
            let loss = loss.for_users(objective.evaluate(subtask, data, position)?.loss);
            return Ok((model, Outcome { rounds: Some(1), loss: Some(loss), converged: Some(true) }));
        }

        if matches!(loss, Loss::Squared { .. }) {
            objective.products = products_if_cheaper(subtask, data)?;
        }
        let (mut round, mut solver) = match rounds::restore(subtask, data)? {
            Some(restored) => restored,
            None => {
                let mut start = intercepts;
                start.resize(objective.l1.len(), 0.0);
                (0, QuasiNewton::new(objective.evaluate(subtask, data, start)?))
            }
        };
        let converged = loop {
            let is_flat = solver.slope(&objective.l1).iter().all(|slope| slope.abs() <= self.tolerance);
            if is_flat || round == self.max_iterations {
                break is_flat;
            }
            if !solver.step(&objective.l1, |position| objective.evaluate(subtask, data, position))? {
                break true;
            }
            round += 1;
            rounds::end(subtask, round, loss.for_users(solver.current.loss), &solver)?;
        };
        let loss = Some(loss.for_users(solver.current.loss));
        Ok((
            objective.model(&solver.current.position),
            Outcome { rounds: Some(round), loss, converged: Some(converged) },
        ))
    }
}

/// Collective: returns the products if there are many categories, and the products are smaller than a
/// subtask's rows and fit into memory.
fn products_if_cheaper(subtask: &mut Subtask, data: &mut Dataset) -> Result<Option<GramMatrix>> {
    let features = &data.features;
    if features.len() > PRODUCT_FEATURES_MAX || dimensions(features) <= normal_equations::DIMENSIONS_MAX {
        return Ok(None);
    }
    let size = GramMatrix::size(features);
    if size > data.totals.rows as usize * (features.len() + 1) / subtask.parallelism() {
        return Ok(None);
    }
    // Summing over the subtasks makes two copies.
    let bytes = 3 * size * size_of::<f64>();
    let is_reserved = subtask.reserve(bytes, "the products of the features").is_ok();
    let mut refusals = [f64::from(!is_reserved)];
    subtask.sum(&mut refusals)?;
    if refusals == [0.0] {
        return GramMatrix::sum(subtask, data).map(Some);
    }
    if is_reserved {
        subtask.release(bytes);
    }
    Ok(None)
}

/// The mean loss with its penalties. A position has the intercepts, and then the coefficients of each score.
struct Objective {
    loss: Loss,
    scores: usize,
    dimensions: usize,
    /// The weight of the L1 penalty of each coordinate.
    l1: Vec<f64>,
    l2: f64,
    /// They give the squared loss and its gradient without a pass over the data.
    products: Option<GramMatrix>,
}

impl Objective {
    fn new(options: &LinearOptions, data: &Dataset, loss: Loss, scores: usize) -> Self {
        let (rows, dimensions) = (data.totals.rows as f64, dimensions(&data.features));
        let per_label_unit =
            if let Loss::Squared { label_scale } = loss { inverse(label_scale) } else { 1.0 };
        let mut l1 = vec![0.0; scores];
        l1.resize(scores * (1 + dimensions), options.l1 * per_label_unit / rows);
        Self { loss, scores, dimensions, l1, l2: options.l2 / rows, products: None }
    }

    fn model(&self, position: &[f64]) -> Linear {
        let of_score = |score| position[self.scores + score * self.dimensions..][..self.dimensions].to_vec();
        Linear {
            intercepts: position[..self.scores].to_vec(),
            coefficients: (0..self.scores).map(of_score).collect(),
        }
    }

    /// Collective: returns the gradient and then the loss, both summed over the rows.
    fn sums(&self, subtask: &mut Subtask, data: &mut Dataset, position: &[f64]) -> Result<Vec<f64>> {
        if let Some(products) = &self.products {
            // A row's error is its dot product with these factors, of which the last is the label's.
            let factors = [position, &[-1.0]].concat();
            let mut sums = products.multiply(&factors);
            sums[position.len()] = dot(&sums, &factors).max(0.0) / 2.0;
            return Ok(sums);
        }
        let model = self.model(position);
        let mut sums = vec![0.0; position.len() + 1];
        data.scan(|features, block, labels, rows| {
            let mut derivatives = model.scores(features, block, rows);
            sums[position.len()] += self.loss.differentiate(&mut derivatives, labels);
            for (score, derivatives) in derivatives.chunks_exact(rows).enumerate() {
                sums[score] += sum_by(derivatives, |derivative| derivative);
                add_gradient(
                    &mut sums[self.scores + score * self.dimensions..],
                    features,
                    block,
                    derivatives,
                );
            }
        })?;
        subtask.sum(&mut sums)?;
        Ok(sums)
    }

    /// Collective: makes at most one pass over the data.
    fn evaluate(&self, subtask: &mut Subtask, data: &mut Dataset, position: Vec<f64>) -> Result<Point> {
        let sums = self.sums(subtask, data, &position)?;
        let mut gradient = Vec::from_iter(sums.iter().map(|sum| sum / data.totals.rows as f64));
        let (loss, mut penalty) = (gradient.pop().unwrap_or_default(), 0.0);
        for i in self.scores..position.len() {
            gradient[i] += self.l2 * position[i];
            penalty += self.l2 / 2.0 * position[i] * position[i] + self.l1[i] * position[i].abs();
        }
        Ok(Point { position, gradient, objective: loss + penalty, loss })
    }
}

fn add_gradient(gradient: &mut [f64], features: &[Feature], block: &[f64], derivatives: &[f64]) {
    for ((feature, offset), values) in with_offsets(features).zip(block.chunks_exact(derivatives.len())) {
        match feature {
            Feature::Number { .. } => gradient[offset] += dot(values, derivatives),
            Feature::Category { .. } => add_by_category(&mut gradient[offset..], values, derivatives),
        }
    }
}

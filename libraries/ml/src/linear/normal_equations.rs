//! Solves least squares exactly, from the products of all pairs of dimensions, which one pass sums.

use nalgebra::{DMatrix, DVector};
use thalweg_library::{Result, Subtask};

use super::{coefficients::Linear, products::GramMatrix};
use crate::{dataset::Dataset, features::dimensions};

/// With more dimensions, the products and their eigenvectors cost more than L-BFGS.
pub const DIMENSIONS_MAX: usize = 256;

/// An eigenvalue below this fraction of the largest is rounding error, and stands for collinear features.
const RELATIVE_EIGENVALUE_MIN: f64 = 1e-13;

/// Collective: returns the best coefficients. Of several that are equally good, it returns the smallest.
pub fn solve(subtask: &mut Subtask, data: &mut Dataset, l2: f64) -> Result<Linear> {
    let size = dimensions(&data.features);
    let label = size;
    let products = GramMatrix::sum(subtask, data)?.to_dense();
    let rows = products[(0, 0)];
    let mean = |i: usize| products[(0, 1 + i)] / rows;
    let centered = |i: usize, j: usize| products[(1 + i, 1 + j)] - mean(i) * products[(0, 1 + j)];
    let mut coefficients = DVector::zeros(size);
    if size > 0 {
        let eigen = DMatrix::from_fn(size, size, centered).symmetric_eigen();
        let targets = DVector::from_fn(size, |i, _| centered(label, i));
        let least = RELATIVE_EIGENVALUE_MIN * eigen.eigenvalues.max().max(rows);
        for (vector, value) in eigen.eigenvectors.column_iter().zip(&eigen.eigenvalues) {
            if *value > least {
                coefficients.axpy(vector.dot(&targets) / (value + l2), &vector, 1.0);
            }
        }
    }
    let intercept = mean(label) - (0..size).map(|i| coefficients[i] * mean(i)).sum::<f64>();
    Ok(Linear { intercepts: vec![intercept], coefficients: vec![coefficients.as_slice().to_vec()] })
}

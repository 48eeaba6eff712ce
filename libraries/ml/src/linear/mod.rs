//! Linear and logistic regression.

mod coefficients;
mod products;
mod normal_equations;
mod quasi_newton;
mod training;

pub use coefficients::Linear;
pub use training::LinearOptions;

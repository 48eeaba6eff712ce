//! K-means.

mod centers;
mod far_rows;
mod training;

pub use centers::KMeans;
pub use training::KMeansOptions;

//! Adds far rows to the sample of k-means. A uniform sample misses small distant groups, although they can
//! cause most of the loss.
//!
//! One pass draws rows in proportion to their squared distance from preliminary centers. The draw depends on
//! a row's hash, so the result is the same in any order and at any parallelism.

use thalweg_library::{Result, Subtask};

use super::centers::KMeans;
use crate::{
    dataset::Dataset,
    random::{Random, mix},
    sample::{Sample, Sampler, Sampling},
};

const UNIFORM_ROWS_PER_FAR_ROW: usize = 4;

/// Collective: returns the standardized sample `uniform` with far rows. A row's weight is then an estimate of
/// the number of rows that it represents.
pub fn add_far_rows(
    subtask: &mut Subtask,
    data: &mut Dataset,
    uniform: Sample,
    centers: &KMeans,
    seed: u64,
) -> Result<Sample> {
    let Some(hash_max) = uniform.hash_max else { return Ok(uniform) };
    let count = uniform.weights.len().div_ceil(UNIFORM_ROWS_PER_FAR_ROW);
    let far = draw(subtask, data, centers, Sampling { rows_min: count, rows_max: count, seed })?;
    let features =
        uniform.block.chunks_exact(uniform.weights.len()).zip(far.block.chunks_exact(far.weights.len()));
    let block = Vec::from_iter(features.flat_map(|(uniform, far)| uniform.iter().chain(far)).copied());
    let mut weights = [uniform.weights, far.weights].concat();

    let uniform_chance = hash_max as f64 / u64::MAX as f64;
    let (_, distances) = centers.nearest(&data.features, &block, weights.len());
    for (weight, distance) in weights.iter_mut().zip(distances) {
        let far_chance = far.hash_max.map_or(1.0, |key| (f64::from_bits(key) * distance).min(1.0));
        *weight /= uniform_chance + far_chance;
    }
    Ok(Sample { block, weights, hash_max: None })
}

/// Collective: returns the rows with the smallest keys. A key is a random fraction divided by the squared
/// distance. It serves as the sampler's hash, since positive floats have the order of their bits.
fn draw(subtask: &mut Subtask, data: &mut Dataset, centers: &KMeans, sampling: Sampling) -> Result<Sample> {
    let mut sampler = Sampler::new(subtask, sampling, data.features.len())?;
    data.scan(|features, block, _, rows| {
        let mut keys = vec![sampling.seed; rows];
        for values in block.chunks_exact(rows) {
            keys.iter_mut().zip(values).for_each(|(key, value)| *key = mix(*key, value.to_bits()));
        }
        let (_, distances) = centers.nearest(features, block, rows);
        for (key, distance) in keys.iter_mut().zip(distances) {
            *key = (Random(*key).fraction() / distance.max(f64::MIN_POSITIVE)).to_bits();
        }
        sampler.add(block, &keys);
    })?;
    sampler.gather(subtask, |_| {})
}

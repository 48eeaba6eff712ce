//! Chooses the seed of the tests that inject random faults.

use std::env;

/// Returns `THALWEG_SEED`, or else a fixed seed, so that every run injects the same faults.
pub fn seed() -> u64 {
    let given = env::var("THALWEG_SEED").ok().filter(|seed| !seed.is_empty());
    given.map_or(1, |seed| seed.parse().expect("`THALWEG_SEED` must be an unsigned integer"))
}

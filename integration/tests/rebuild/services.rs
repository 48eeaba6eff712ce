//! An empty test target for each package whose binary the tests in `../services` run.
//!
//! Cargo builds a package's binaries only for that package's own test targets. With this one,
//! `cargo test --workspace --test services` selects the package, so the tests never run a stale binary.

fn main() {}

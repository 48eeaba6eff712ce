//! An empty test target for each package whose binary the tests in `../integration` run.
//!
//! Cargo builds a package's binaries only for that package's own test targets. With this one,
//! `cargo test --workspace --test integration` selects the package, so the tests never run a stale binary.

fn main() {}

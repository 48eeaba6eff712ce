//! Links `cpu_check.c` into a binary that is built for AVX2.
//!
//! `THALWEG_FALLBACK` may name a build for all processors, compressed with zstd, which the check then holds.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=cpu_check.c");
    println!("cargo::rerun-if-env-changed=THALWEG_FALLBACK");
    let is_glibc = env::var("TARGET").is_ok_and(|target| target == "x86_64-unknown-linux-gnu");
    let features = env::var("CARGO_CFG_TARGET_FEATURE").unwrap_or_default();
    if !is_glibc || !features.split(',').any(|feature| feature == "avx2") {
        return;
    }
    let mut check = cc::Build::new();
    check.file("cpu_check.c").inherit_rustflags(false).flag("-march=x86-64");
    if let Ok(fallback) = env::var("THALWEG_FALLBACK") {
        println!("cargo::rerun-if-changed={fallback}");
        check.define("FALLBACK", format!("{fallback:?}").as_str());
    }
    for object in check.compile_intermediates() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

//! Gives the linker its arguments for the binary.

use std::{env, fs, path::PathBuf, process::Command};

/// Keeps one copy of identical functions. Each crate compiles its own instances of generic ones.
const FOLD_IDENTICAL_CODE: &str = "-Wl,--icf=all";

fn main() {
    let is_optimised = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    if is_optimised && linker_accepts(FOLD_IDENTICAL_CODE) == Some(true) {
        println!("cargo::rustc-link-arg-bins={FOLD_IDENTICAL_CODE}");
    }
    link_cpu_check();
}

/// Links an empty program, because the linker depends on the target, the toolchain and the user's flags.
fn linker_accepts(argument: &str) -> Option<bool> {
    let folder = PathBuf::from(env::var_os("OUT_DIR")?);
    let source = folder.join("empty.rs");
    fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.arg(source).arg("--out-dir").arg(folder).arg("--target").arg(env::var_os("TARGET")?);
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.args(env::var("CARGO_ENCODED_RUSTFLAGS").ok()?.split_terminator('\x1f'));
    Some(rustc.arg(format!("-Clink-arg={argument}")).output().ok()?.status.success())
}

/// Links `cpu_check.c` into a binary that is built for AVX2.
///
/// `THALWEG_FALLBACK` may name a build for all processors, compressed with zstd, which the check then holds.
fn link_cpu_check() {
    println!("cargo::rerun-if-changed=cpu_check.c");
    println!("cargo::rerun-if-env-changed=THALWEG_FALLBACK");
    let is_glibc = env::var("TARGET").is_ok_and(|target| target == "x86_64-unknown-linux-gnu");
    let features = env::var("CARGO_CFG_TARGET_FEATURE").unwrap_or_default();
    if !is_glibc || !features.split(',').any(|feature| feature == "avx2") {
        return;
    }
    let mut check = cc::Build::new();
    check.file("cpu_check.c").inherit_rustflags(false).std("c23").flag("-march=x86-64");
    if let Ok(fallback) = env::var("THALWEG_FALLBACK") {
        println!("cargo::rerun-if-changed={fallback}");
        check.define("FALLBACK", format!("{fallback:?}").as_str());
    }
    for object in check.compile_intermediates() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

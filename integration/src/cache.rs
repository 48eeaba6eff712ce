//! Locates the cache directory, which keeps downloads and generated data outside the checkout between runs.

use std::{env, path::PathBuf};

/// Returns `$THALWEG_CACHE`, or else `thalweg` in the user's cache directory. The Makefile and the service
/// scripts use the same rule.
pub fn folder() -> PathBuf {
    let path = |name: &str| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    path("THALWEG_CACHE")
        .or_else(|| path("XDG_CACHE_HOME").map(|cache| cache.join("thalweg")))
        .or_else(|| path("HOME").map(|home| home.join(".cache/thalweg")))
        .unwrap_or_else(|| env::temp_dir().join("thalweg-cache"))
}

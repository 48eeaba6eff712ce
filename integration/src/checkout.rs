//! Locates the files of the checkout.

use std::{env, path::PathBuf};

/// Returns the root of the checkout in which Cargo or the user started this process. Checkouts share build
/// outputs, so the directory at compile time may be another.
pub fn root() -> PathBuf {
    let package =
        env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| env::current_dir().unwrap(), PathBuf::from);
    let root = package.ancestors().find(|folder| folder.join("integration/sql").is_dir());
    root.unwrap_or_else(|| panic!("`{}` is not in a checkout", package.display())).to_owned()
}

/// Resolves a path in the directory `integration`.
pub fn integration(path: &str) -> PathBuf {
    root().join("integration").join(path)
}

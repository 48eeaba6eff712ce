//! Asks Cargo about the workspace.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use serde::Deserialize;
use thalweg_integration::checkout;

/// A member of the workspace.
#[derive(Debug, Deserialize)]
pub struct Package {
    pub name: String,
    pub description: Option<String>,
    pub dependencies: Vec<Dependency>,
    manifest_path: PathBuf,
}

#[derive(Debug, Deserialize)]
pub struct Dependency {
    pub name: String,
    /// `dev`, `build`, or `None` for a normal dependency.
    pub kind: Option<String>,
}

impl Package {
    /// Returns the package's directory, relative to the root of the checkout.
    pub fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap().strip_prefix(checkout::root()).unwrap()
    }
}

pub fn members() -> Vec<Package> {
    #[derive(Deserialize)]
    struct Metadata {
        packages: Vec<Package>,
    }
    let metadata = run(&["metadata", "--no-deps", "--format-version=1"]);
    serde_json::from_str::<Metadata>(&metadata).unwrap().packages
}

/// Runs a Cargo command that builds nothing, and returns its output.
pub fn run(arguments: &[&str]) -> String {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    let output = cargo.args(arguments).arg("--locked").current_dir(checkout::root()).output().unwrap();
    assert!(output.status.success(), "cargo {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

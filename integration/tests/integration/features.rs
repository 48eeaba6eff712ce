//! Checks that the installed product is the tested one. Cargo unifies the features of all packages that it
//! builds together, so a dependency of the tests can change how the product's dependencies behave.

use std::collections::BTreeSet;

use crate::cargo;

/// Features that only the workspace's build has, as `crate/feature`. The product does not depend on these
/// crates directly, and the features only add API that it does not call.
const EXCEPTIONS: &[&str] = &[
    // Implementations of `Serialize` and `Deserialize`.
    "ahash/serde",
    "email_address/default",
    "email_address/serde",
    "email_address/serde_support",
    // They enable no code of these crates.
    "email_address/std",
    "md-5/default",
    "md-5/std",
    "num-integer/default",
];

/// One compilation of a crate. A crate that build scripts also use has a second one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Build {
    /// The name and the version.
    package: String,
    /// Each as `crate/feature`.
    features: BTreeSet<String>,
}

#[test]
fn the_installed_product_has_the_tested_features() {
    let installed = builds(&["--package=thalweg", "--edges=normal,build"]);
    let tested = builds(&["--workspace", "--edges=normal,build,dev"]);
    let mut differences = BTreeSet::new();
    for build in &installed {
        let candidates = tested.iter().filter(|tested| tested.package == build.package);
        let difference = |tested: &Build| -> Vec<String> {
            tested.features.symmetric_difference(&build.features).cloned().collect()
        };
        differences.extend(candidates.map(difference).min_by_key(Vec::len).unwrap());
    }
    let exceptions: BTreeSet<String> = EXCEPTIONS.iter().map(|&feature| feature.to_owned()).collect();
    let unexpected = Vec::from_iter(differences.difference(&exceptions));
    assert!(unexpected.is_empty(), "only the tests have {unexpected:?}; enable them in the root Cargo.toml");
    let stale = Vec::from_iter(exceptions.difference(&differences));
    assert!(stale.is_empty(), "the exceptions {stale:?} are not needed");
}

#[test]
fn tests_reuse_the_dependencies_of_make_run() {
    let without_drivers = ["--workspace", "--no-default-features", "--exclude=thalweg-mongodb"];
    let built = builds(&[&without_drivers[..], &["--edges=normal,build"]].concat());
    assert!(!built.iter().any(|build| build.package.starts_with("aws-lc")), "some crate turns aws-lc on");
    let tested =
        builds(&[&without_drivers[..], &["--edges=normal,build,dev", "--features=drivers"]].concat());
    let changed = Vec::from_iter(built.difference(&tested));
    assert!(changed.is_empty(), "the tests compile {changed:?} again, with other features");
}

/// Returns the builds of the third-party crates in a dependency tree.
fn builds(selection: &[&str]) -> BTreeSet<Build> {
    let tree =
        cargo::run(&[&["tree", "--prefix=none", "--color=never", "--format={p}|{f}|"], selection].concat());
    let parse = |line: &str| {
        let [package, features, _] = line.split('|').collect::<Vec<_>>()[..] else { return None };
        let name = package.split(' ').next()?;
        let features = features.split_terminator(',').map(|feature| format!("{name}/{feature}")).collect();
        Some(Build { package: package.to_owned(), features })
    };
    tree.lines().filter(|line| !line.starts_with("thalweg")).filter_map(parse).collect()
}

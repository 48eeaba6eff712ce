//! Checks that each test is compiled, and that the filter `NAME::` selects exactly the suite of that name.

use std::{fs, path::Path};

use thalweg_integration::{checkout, docs::files};

fn module_name(file: &Path) -> &str {
    file.file_stem().unwrap().to_str().unwrap()
}

#[test]
fn every_file_is_a_module_of_its_target() {
    for target in ["tests/integration", "tests/services"].map(checkout::integration) {
        for file in files(&target, "rs").iter().filter(|file| !file.ends_with("main.rs")) {
            let folder = file.parent().unwrap();
            let parent = if folder == target { folder.join("main.rs") } else { folder.with_extension("rs") };
            let declaration = format!("mod {};", module_name(file));
            let is_declared = fs::read_to_string(&parent).unwrap().contains(&declaration);
            assert!(is_declared, "{} lacks `{declaration}`", parent.display());
        }
    }
}

/// The test harness matches a filter anywhere in a test's path.
#[test]
fn no_module_name_ends_with_that_of_a_suite() {
    let target = checkout::integration("tests/services");
    let modules = files(&target, "rs");
    for suite in modules.iter().filter(|file| file.parent().unwrap() == target && !file.ends_with("main.rs"))
    {
        let name = module_name(suite);
        let other = modules.iter().find(|module| *module != suite && module_name(module).ends_with(name));
        assert_eq!(other, None, "the filter `{name}::` would select this module too");
    }
}

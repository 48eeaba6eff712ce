//! `thalweg new`. `make test-new-project` builds such a project with Cargo.

use std::{env, fs, process::Command};

use serde_json::{Value, json};

use crate::site::Site;

/// Compiles the template and runs its test, without a second build of the engine.
#[path = "../../template/main.rs"]
#[expect(dead_code, reason = "nothing calls its `main`")]
mod template;

#[test]
fn a_new_project_has_its_name_and_its_source_of_thalweg() {
    let site = Site::new();
    site.stdout(&["new", "page-views", "--git", "file:///src/thalweg", "--rev", "v1"]);
    let main = fs::read_to_string(site.path("page-views/src/main.rs")).unwrap();
    assert!(main.contains("thalweg::program(\"page-views\"") && !main.contains("\"alerts\""), "{main}");

    let mut cargo = Command::new(env::var_os("CARGO").expect("`cargo test` sets it"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1"]);
    let output = cargo.current_dir(site.path("page-views")).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    let package = &serde_json::from_slice::<Value>(&output.stdout).unwrap()["packages"][0];
    let described = json!([package["name"], package["dependencies"][1]["source"]]);
    assert_eq!(described, json!(["page-views", "git+file:///src/thalweg?rev=v1"]));
}

#[test]
fn nothing_is_written_for_a_wrong_name_or_over_a_directory() {
    let site = Site::new();
    for (arguments, reason) in [
        (&["new", "conf"][..], "cannot create `conf`"),
        (&["new", "7up"], "begins with a letter"),
        (&["new", "thalweg"], "cannot be called `thalweg`"),
        (&["new", "alerts", "--git", "/src/thalweg"], "takes a URL"),
    ] {
        let refused = site.run(arguments);
        assert!(refused.code == 1 && refused.stderr.contains(reason), "{}", refused.stderr);
        assert!(!site.path(arguments[1]).join("Cargo.toml").exists());
    }
    assert!(site.path("conf/config.yaml").exists());
}

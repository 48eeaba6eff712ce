//! Runs the examples of the manual as they are written, and checks what its prose names against the product.
//!
//! `integration/manual` has the script that runs a page, and the fixtures. `docs/internals/testing.md`
//! describes both.

mod page;
mod fixture;
mod sandbox;
mod commands;
mod options;
mod routes;
mod mentions;

use std::{env, time::Instant};

use fixture::Fixture;
use page::Page;
use sandbox::Sandbox;
use thalweg_integration::docs;

/// Limits the run to the pages whose names contain one of its words.
const PAGES_VARIABLE: &str = "THALWEG_MANUAL_PAGES";

/// The other pages run in the suites `yarn`, `kerberos` and `kubernetes`, which have their clusters.
#[tokio::test]
async fn examples_run_as_written() {
    run_pages(|fixture| !fixture.needs_yarn() && !fixture.needs_kubernetes()).await;
}

#[test]
fn every_fixture_has_a_page() {
    let used: Vec<_> = Page::all().iter().map(|page| Fixture::of(page).path).collect();
    let mut stale = docs::files(&fixture::folder(), "sh");
    stale.retain(|path| !used.contains(path));
    assert!(stale.is_empty(), "fixtures without a page: {stale:?}");
}

#[tokio::test]
async fn a_broken_page_fails_with_its_line_command_and_output() {
    let cases: [(&str, &str, &[&str]); 10] = [
        ("```sh\ntrue\nthalweg lisst\n```", "", &["broken.md:3", "thalweg lisst", "unrecognized subcommand"]),
        ("```sh\nfalse | cat\ntrue\n```", "", &["broken.md:2", "false | cat"]),
        ("```sh\nthalweg jobmanager --slow &\n```", "", &["broken.md:2", "unexpected argument '--slow'"]),
        ("\n```sql\nSELECT nam;\n```", "", &["broken.md:3", "SELECT nam;", "does not exist"]),
        (
            "```sql\nCREATE TABLE t (a INT) WITH ('connector' = 'datagen', 'x' = '1');\n```",
            "",
            &["option `x`"],
        ),
        ("```yaml\nrest.prot: 1\n```", "", &["broken.md:2", "did you mean `rest.port`"]),
        ("```sh\necho http://elsewhere.invalid/\n```", "", &["names the host `elsewhere.invalid`"]),
        ("```text\n42\n```", "", &["broken.md:2", "cannot be run"]),
        ("```sh\necho 41\n```\n```text\n42\n```", "run echo; shown 42", &["broken.md:5", "-42", "+41"]),
        ("```sh\ntrue\n```", "skip 'make gone' 'It builds.'", &["no further example contains `make gone`"]),
    ];
    for (text, script, expected) in cases {
        let report = format!("{:#}", run_text(text, script).await.unwrap_err());
        assert!(expected.iter().all(|part| report.contains(part)), "{text}\ngave\n{report}");
    }
}

#[tokio::test]
async fn a_page_leaves_no_process_behind() {
    let text = "```sh\nsetsid sleep 600 &\necho \"left $! behind\"; false\n```";
    let report = format!("{:#}", run_text(text, "").await.unwrap_err());
    let pid: u32 = report.split("left ").find_map(|rest| rest.split(' ').next()?.parse().ok()).unwrap();
    // A process that has ended has no environment, even before its parent has waited for it.
    assert_eq!(std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default(), b"");
}

/// Runs the pages whose fixtures are `wanted`, and panics with the failures of all.
pub async fn run_pages(wanted: impl Fn(&Fixture) -> bool) {
    let names = env::var(PAGES_VARIABLE).unwrap_or_default();
    let is_named = |page: &Page| names.split(' ').any(|name| page.name.contains(name));
    let mut failures = Vec::new();
    for page in Page::all().iter().filter(|page| is_named(page)) {
        let fixture = Fixture::of(page);
        if !wanted(&fixture) || (page.examples.is_empty() && !fixture.path.exists()) {
            continue;
        }
        let started = Instant::now();
        match run(page, &fixture).await {
            Ok(summary) => eprintln!("{}: {summary} ({:.1?})", page.name, started.elapsed()),
            Err(error) => failures.push(format!("{}: {error:#}", page.name)),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

async fn run(page: &Page, fixture: &Fixture) -> anyhow::Result<String> {
    Sandbox::new(page, fixture).await?.run().await
}

async fn run_text(text: &str, script: &str) -> anyhow::Result<String> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, script)?;
    run(&Page::parse("broken.md", text), &Fixture::read(file.path().to_owned())).await
}

//! Checks every command, flag, option and REST operation that the manual names, whether or not it is run.

use std::fs;

use serde_json::Value;
use thalweg_integration::{checkout, deployment::shared_cluster};

use super::{
    commands::{self, Extent},
    options,
    page::{Mention, Page},
    routes,
};

/// Lists the texts that only look like Thalweg's.
const EXCEPTIONS: &str = "integration/manual/exceptions.txt";

#[tokio::test]
async fn what_the_manual_names_exists() {
    let exceptions = fs::read_to_string(checkout::root().join(EXCEPTIONS)).unwrap();
    let found = unexcused(&Page::all(), &exceptions, &openapi().await);
    assert!(found.is_empty(), "{}\nCorrect the page, or see `{EXCEPTIONS}`.", found.join("\n"));
}

#[tokio::test]
async fn wrong_names_and_stale_exceptions_are_found() {
    let openapi = openapi().await;
    let count =
        |text: &str, exceptions: &str| unexcused(&[Page::parse("a.md", text)], exceptions, &openapi).len();
    let right_and_wrong = [
        ("`thalweg run [-d] [-p N] SCRIPT`", "`thalweg run [-d] [--nope N] SCRIPT`"),
        ("`thalweg\ncancel`", "| Command |\n| - |\n| `thalweg cancel [-m HOST:PORT]` |"),
        ("| `thalweg schedule ...` |\n| - |\n| `list` |", "| `thalweg schedule ...` |\n| - |\n| `lisst` |"),
        ("`yarn-session -nm x`", "`yarn-session -xy x`"),
        ("`--overlap queue`", "`--overlap wait`"),
        ("```sh\nmake sim SEEDS=1\n```", "```sh\nmake sim SEDS=1\n```"),
        ("`make drill-*`", "`make drills`"),
        ("`bench cluster --rounds 3`", "`bench cluster --round-trips 3`"),
        ("`cargo test --test integration`", "`cargo test --test gone`"),
        ("`GET /v1/jobs/:id/wait`", "`PUT /v1/jobs/:id/wait`"),
        ("`rest.port`", "`rest.prot`"),
        ("`SET 'state.backend.type' = 'lsm'`", "`SET 'state.backend.type' = 'tape'`"),
        ("| `state.backend.type` |\n| - |\n| `lsm` |", "| `state.backend.type` |\n| - |\n| `tape` |"),
        ("| A | Default |\n|-|-|\n| `rest.port` | 8081 |", "| A | Default |\n|-|-|\n| `rest.port` | 80 |"),
    ];
    for (right, wrong) in right_and_wrong {
        assert_eq!((count(right, ""), count(wrong, "")), (0, 1), "{right} and {wrong}");
    }
    assert_eq!(count("`rest.prot`", "a.md: rest.prot"), 0);
    assert_eq!(count("`rest.port`", "a.md: rest.prot"), 1);
}

async fn openapi() -> Value {
    shared_cluster().await.get("/v1/openapi.json").await.unwrap()
}

/// Returns the problems that have no exception, and the exceptions that have no problem.
fn unexcused(pages: &[Page], exceptions: &str, openapi: &Value) -> Vec<String> {
    let exceptions: Vec<_> =
        exceptions.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let mut stale = exceptions.clone();
    let mut found = Vec::new();
    for page in pages {
        for (line, text, error) in problems(page, openapi) {
            let entry = format!("{}: {text}", page.name);
            stale.retain(|exception| *exception != entry);
            if !exceptions.contains(&entry.as_str()) {
                found.push(format!("{}:{line}: `{text}`: {error:#}", page.name));
            }
        }
    }
    found.extend(stale.iter().map(|exception| format!("the exception `{exception}` is not needed")));
    found
}

/// Returns the line, the text and the error of each problem.
fn problems(page: &Page, openapi: &Value) -> Vec<(usize, String, anyhow::Error)> {
    let mut found = Vec::new();
    for example in page.examples.iter().filter(|example| example.language == "sh") {
        let error = commands::check(&example.text, Extent::Whole).err();
        found.extend(error.map(|error| (example.line, example.text.clone(), error)));
    }
    for mention in &page.mentions {
        let error = check(page, mention, openapi).err();
        found.extend(error.map(|error| (mention.line, mention.text.clone(), error)));
    }
    for row in &page.rows {
        found.extend(options::check_row(row).into_iter().map(|(text, error)| (row.line, text, error)));
    }
    found
}

fn check(page: &Page, mention: &Mention, openapi: &Value) -> anyhow::Result<()> {
    let Mention { text, is_subject, .. } = mention;
    let is_synopsis = *is_subject && text.starts_with("thalweg ");
    commands::check(text, if is_synopsis { Extent::Whole } else { Extent::Part })?;
    options::check(text)?;
    // These pages are about other programs and their flags.
    if !["docs/internals/testing", "docs/benchmarks", "docs/internals/decisions"]
        .iter()
        .any(|start| page.name.starts_with(start))
    {
        commands::check_flag(text)?;
    }
    // The scheduler's test `rest_page` checks these tables, which also list operations that are not served.
    if *is_subject && page.name == "docs/operations/rest.md" { Ok(()) } else { routes::check(text, openapi) }
}

//! Checks the manual's form: pages are listed, links lead to files, tables render, and prose is wrapped.

use std::{fs, path::Path};

use thalweg_integration::{checkout, docs::pages};

/// The same as `max_width` in `rustfmt.toml`. Table rows and code blocks cannot be wrapped and are exempt.
const LINE_WIDTH_MAX: usize = 110;

#[test]
fn every_page_is_well_formed() {
    let mut found = Vec::new();
    for page in pages() {
        let problems = problems(&fs::read_to_string(&page).unwrap(), page.parent().unwrap());
        found.extend(problems.iter().map(|problem| format!("{}:{problem}", page.display())));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn every_page_is_in_an_index() {
    let mut listed = vec![checkout::root().join("README.md")];
    for directory in ["docs", "docs/internals/decisions"].map(|name| checkout::root().join(name)) {
        let index = directory.join("README.md");
        let text = fs::read_to_string(&index).unwrap();
        listed.extend(linked_files(&text).map(|target| directory.join(target)));
        listed.push(index);
    }
    let missing: Vec<_> = pages().into_iter().filter(|page| !listed.contains(page)).collect();
    assert!(missing.is_empty(), "neither docs/README.md nor the list of decisions links to {missing:?}");
}

#[test]
fn dead_links_broken_tables_and_long_lines_are_found() {
    let check = |text: &str| problems(text, &checkout::integration(""));
    assert_eq!(check("[a](Cargo.toml#x), [b](gone.md), [c](https://x)"), ["1: dead link to `gone.md`"]);
    assert_eq!(check("| a |\n| - |\n| b \\| c |\n| b | c |"), ["4: the row does not match its header"]);
    assert_eq!(check("| a |\n| - |\n\n| b |"), ["4: the table has no header"]);
    let long = "word ".repeat(30);
    assert_eq!(check(&format!("```\n{long}\n```\n{long}")), ["4: the line is too long"]);
}

/// Returns one `line: message` per problem. Links are resolved against `directory`.
fn problems(text: &str, directory: &Path) -> Vec<String> {
    let lines: Vec<&str> = text.lines().collect();
    let mut found = Vec::new();
    let mut in_code = false;
    let mut header_bars = None;
    for (index, line) in lines.iter().enumerate() {
        let mut report = |message: &str| found.push(format!("{}: {message}", index + 1));
        in_code ^= line.trim_start().starts_with("```");
        if in_code {
            continue;
        }
        for target in linked_files(line).filter(|target| !directory.join(target).exists()) {
            report(&format!("dead link to `{target}`"));
        }
        if !line.starts_with('|') {
            header_bars = None;
            if line.chars().count() > LINE_WIDTH_MAX {
                report("the line is too long");
            }
            continue;
        }
        if header_bars.is_none() && !lines.get(index + 1).is_some_and(|next| is_delimiter_row(next)) {
            report("the table has no header");
        }
        let bars = line.replace("\\|", "").matches('|').count();
        if *header_bars.get_or_insert(bars) != bars {
            report("the row does not match its header");
        }
    }
    found
}

fn linked_files(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
    targets.filter(|target| !target.contains("://"))
}

fn is_delimiter_row(line: &str) -> bool {
    line.contains('-') && line.chars().all(|c| "|-: ".contains(c))
}

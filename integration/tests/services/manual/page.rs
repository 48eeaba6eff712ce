//! Takes a Markdown page apart: the examples in its fenced blocks, the code in its prose, and its tables.

use std::{fs, process::Command};

use thalweg_integration::{checkout, docs};

/// What a page of the manual shows.
#[derive(Debug, Default)]
pub struct Page {
    /// The path from the project's root.
    pub name: String,
    pub examples: Vec<Example>,
    pub mentions: Vec<Mention>,
    pub rows: Vec<Row>,
}

/// One command of an `sh` block, or a whole block in another language.
#[derive(Debug)]
pub struct Example {
    pub line: usize,
    pub language: String,
    pub text: String,
}

/// Code between backticks. In a table it is completed with what the header or its cell leaves out.
#[derive(Debug)]
pub struct Mention {
    pub line: usize,
    pub text: String,
    /// Whether it is in a table's first column, and so is what the row describes.
    pub is_subject: bool,
}

/// A table row below the header.
#[derive(Debug)]
pub struct Row {
    pub line: usize,
    pub header: Vec<String>,
    pub cells: Vec<String>,
}

impl Page {
    /// Reads the README and all pages in `docs`.
    pub fn all() -> Vec<Page> {
        let pages = docs::pages().into_iter().map(|path| {
            let name = path.strip_prefix(checkout::root()).unwrap().display().to_string();
            Page::parse(&name, &fs::read_to_string(path).unwrap())
        });
        pages.collect()
    }

    pub fn parse(name: &str, text: &str) -> Page {
        let mut page = Page { name: name.to_owned(), ..Page::default() };
        let mut lines = (1..).zip(text.lines()).peekable();
        while let Some((line, text)) = lines.next() {
            let mut take_while = |belongs: fn(&str) -> bool| -> Vec<&str> {
                std::iter::from_fn(|| Some(lines.next_if(|(_, text)| belongs(text))?.1)).collect()
            };
            if is_fence(text) {
                let (indent, language) = text.split_once("```").unwrap();
                let code = take_while(|text| !is_fence(text));
                let code: Vec<_> =
                    code.iter().map(|text| text.strip_prefix(indent).unwrap_or(text)).collect();
                page.add_block(line + 1, language, &code);
                lines.next();
            } else if is_row(text) {
                let rows = take_while(is_row);
                page.add_table(line, text, &rows);
            } else if is_prose(text) {
                let paragraph = [vec![text], take_while(is_prose)].concat().join("\n");
                page.add_prose(line, &paragraph);
            }
        }
        page
    }

    fn add_block(&mut self, first_line: usize, language: &str, code: &[&str]) {
        let mut start = 0;
        for end in 1..=code.len() {
            let text = code[start..end].join("\n");
            if language == "sh" && (text.trim().is_empty() || text.starts_with('#')) {
                start = end;
            } else if end == code.len() || (language == "sh" && !is_unfinished(&text)) {
                self.examples.push(Example { line: first_line + start, language: language.to_owned(), text });
                start = end;
            }
        }
    }

    fn add_prose(&mut self, first_line: usize, text: &str) {
        let mention = |(offset, text)| Mention { line: first_line + offset, text, is_subject: false };
        self.mentions.extend(spans(text).into_iter().map(mention));
    }

    fn add_table(&mut self, header_line: usize, header: &str, rows: &[&str]) {
        let header = cells(header);
        for (line, row) in (header_line + 1..).zip(rows).skip(1) {
            let row = Row { line, header: header.clone(), cells: cells(row) };
            let subjects = row.subjects().into_iter().map(|text| Mention { line, text, is_subject: true });
            self.mentions.extend(subjects);
            row.cells.iter().skip(1).for_each(|cell| self.add_prose(line, cell));
            self.rows.push(row);
        }
    }
}

impl Row {
    /// Returns the code in the first cell, in full.
    pub fn subjects(&self) -> Vec<String> {
        let (heading, subjects) =
            (code_in(&self.header[0]).pop().unwrap_or_default(), code_in(&self.cells[0]));
        let complete = |text: &String| {
            if let Some(start) = heading.strip_suffix("...").or(heading.strip_suffix('*')) {
                return format!("{start}{text}");
            }
            if heading.starts_with('/') {
                return format!("GET {heading}{text}");
            }
            // As in "`thalweg token list`, `revoke NAME`".
            match subjects[0].split(' ').collect::<Vec<_>>()[..] {
                ["thalweg", command, _, ..] if !text.starts_with("thalweg") => {
                    format!("thalweg {command} {text}")
                }
                _ => text.clone(),
            }
        };
        subjects.iter().map(complete).collect()
    }

    /// Returns the cell under a heading.
    pub fn cell(&self, heading: &str) -> Option<&str> {
        self.cells.get(self.header.iter().position(|name| name == heading)?).map(String::as_str)
    }
}

/// Returns the code between backticks.
pub fn code_in(text: &str) -> Vec<String> {
    spans(text).into_iter().map(|(_, code)| code).collect()
}

/// Returns each piece of code on one line, with the number of line ends before it.
fn spans(text: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find('`') {
        let inside = rest[start..].trim_start_matches('`');
        let ticks = &rest[start..rest.len() - inside.len()];
        let Some((code, after)) = inside.split_once(ticks) else { break };
        let offset = text[..text.len() - inside.len()].matches('\n').count();
        found.push((offset, code.split_whitespace().collect::<Vec<_>>().join(" ")));
        rest = after;
    }
    found
}

fn cells(row: &str) -> Vec<String> {
    let row = row.trim().replace("\\|", "\0");
    let inside = row.strip_prefix('|').and_then(|row| row.strip_suffix('|')).unwrap_or(&row);
    inside.split('|').map(|cell| cell.trim().replace('\0', "|")).collect()
}

/// Returns whether a shell would ask for another line.
fn is_unfinished(command: &str) -> bool {
    let syntax = Command::new("bash").args(["-n", "-c", command]).env("LC_ALL", "C").output().unwrap();
    let complaint = String::from_utf8_lossy(&syntax.stderr);
    command.ends_with('\\') || ["end of file", "end-of-file", "EOF"].iter().any(|end| complaint.contains(end))
}

fn is_fence(line: &str) -> bool {
    line.trim_start().starts_with("```")
}

fn is_row(line: &str) -> bool {
    line.starts_with('|')
}

fn is_prose(line: &str) -> bool {
    !is_fence(line) && !is_row(line) && !line.is_empty()
}

#[test]
fn a_shell_block_is_split_into_commands() {
    let text =
        "1. Do:\n   ```sh\n   # why\n   a \\\n     b\n\n   cat <<END\n   c\n   END\n   d 'e\n   f'\n   ```";
    let examples = Page::parse("", text).examples;
    let commands: Vec<_> = examples.iter().map(|example| (example.line, example.text.as_str())).collect();
    assert_eq!(commands, [(4, "a \\\n  b"), (7, "cat <<END\nc\nEND"), (10, "d 'e\nf'")]);
}

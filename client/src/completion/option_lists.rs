//! Completes the names and values of options: in `SET` and `RESET`, in `WITH (...)` and in `OPTIONS` hints.

use std::collections::BTreeMap;

use thalweg_connectors::vocabulary::{Vocabulary, likely_format, table_options};
use thalweg_graph::options;
use thalweg_schedules::settings;

use super::lexer::{Kind, Token, tokens};

/// The options and columns of a declared table, from which its further options follow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Declared {
    pub options: BTreeMap<String, String>,
    pub columns: Vec<String>,
}

/// Returns what can stand in the string that opens after `before`, or `None` if that is no part of an option.
/// `before` has the tokens of one statement, without spaces and comments.
pub fn candidates(before: &[Token<'_>], tables: &BTreeMap<String, Declared>) -> Option<Vec<String>> {
    let (key, start) = match before {
        [start @ .., key, equals] if equals.text == "=" && key.kind == Kind::Text => {
            (Some(unquoted(key)), start)
        }
        _ => (None, before),
    };
    let (mut vocabulary, given) = match start {
        [verb] if verb.is_word("SET") || verb.is_word("RESET") => (session_options(), BTreeMap::new()),
        _ => {
            let (head, given) = open_list(start)?;
            (vocabulary_after(head, &given, tables)?, given)
        }
    };
    Some(match key {
        Some(key) => vocabulary.remove(&key).unwrap_or_default().into_iter().map(str::to_owned).collect(),
        None => vocabulary.into_keys().filter(|name| !given.contains_key(name)).collect(),
    })
}

/// Returns the tokens of a hint that is still open, which the lexer takes for one comment.
pub fn within_hint<'a>(comment: &Token<'a>) -> Option<Vec<Token<'a>>> {
    let text = comment.text.strip_prefix("/*+").filter(|_| !comment.closed)?;
    let offset = comment.start + comment.text.len() - text.len();
    Some(tokens(text).into_iter().map(|token| Token { start: token.start + offset, ..token }).collect())
}

fn session_options() -> Vocabulary {
    let settable = options::KNOWN.iter().filter(|known| !options::is_operators(known.name));
    settable.map(|known| (known.name.to_owned(), known.examples())).collect()
}

/// Splits `head ('a' = 'b', 'c' = 'd',` into the head and the options. Returns `None` for anything else.
fn open_list<'a, 'b>(mut tokens: &'a [Token<'b>]) -> Option<(&'a [Token<'b>], BTreeMap<String, String>)> {
    let mut given = BTreeMap::new();
    loop {
        tokens = match tokens {
            [head @ .., open] if open.text == "(" => return Some((head, given)),
            [rest @ .., key, equals, value, comma] if equals.text == "=" && comma.text == "," => {
                given.insert(unquoted(key), unquoted(value));
                rest
            }
            // `RESET` lists names alone.
            [rest @ .., key, comma] if key.kind == Kind::Text && comma.text == "," => rest,
            _ => return None,
        };
    }
}

/// Returns the options that the list after `head` may have.
fn vocabulary_after(
    head: &[Token<'_>],
    given: &BTreeMap<String, String>,
    tables: &BTreeMap<String, Declared>,
) -> Option<Vocabulary> {
    let is_about = |kind| {
        head.iter().take(4).take_while(|token| token.kind == Kind::Word).any(|token| token.is_word(kind))
    };
    let mut table = match head {
        [.., list]
            if (list.is_word("WITH") || list.is_word("SET") || list.is_word("RESET"))
                && is_about("SCHEDULE") =>
        {
            return Some(schedule_options());
        }
        [.., path, hint] if hint.is_word("OPTIONS") && path.kind == Kind::Text => {
            return Some(path_options(&unquoted(path), given));
        }
        [.., name, verb] if ["OPTIONS", "SET", "RESET"].iter().any(|word| verb.is_word(word)) => {
            tables.get(&unquoted(name))?.clone()
        }
        [.., with] if with.is_word("WITH") && is_about("TABLE") => {
            Declared { options: BTreeMap::new(), columns: column_names(head) }
        }
        [.., with] if with.is_word("WITH") && is_about("CATALOG") => return Some(catalog_options()),
        _ => return None,
    };
    table.options.extend(given.clone());
    Some(table_options(&table.options, &table.columns))
}

fn path_options(path: &str, given: &BTreeMap<String, String>) -> Vocabulary {
    let mut options = BTreeMap::from([("connector".to_owned(), "filesystem".to_owned())]);
    options.insert("format".to_owned(), likely_format(path).to_owned());
    options.extend(given.clone());
    let mut vocabulary = table_options(&options, &[]);
    vocabulary
        .retain(|name, _| !["connector", "path"].contains(&name.as_str()) && !name.starts_with("sink."));
    vocabulary
}

fn schedule_options() -> Vocabulary {
    let values = |key: &str| match key {
        "on-timeout" => vec!["fail", "run", "skip"],
        "catch-up" => vec!["none", "last", "all"],
        "overlap" => vec!["skip", "queue", "cancel-running", "allow"],
        _ => Vec::new(),
    };
    settings::KEYS.into_iter().map(|key| (key.to_owned(), values(key))).collect()
}

fn catalog_options() -> Vocabulary {
    let options = [
        ("type", vec!["generic_in_memory", "thalweg"]),
        ("path", Vec::new()),
        ("default-database", Vec::new()),
    ];
    options.map(|(name, values)| (name.to_owned(), values)).into()
}

/// Returns the first name of each item in the first parentheses of a `CREATE TABLE`.
fn column_names(head: &[Token<'_>]) -> Vec<String> {
    let (mut names, mut depth) = (Vec::new(), 0);
    for pair in head.windows(2) {
        match pair[0].text {
            "(" | "<" => depth += 1,
            ")" if depth == 1 => break,
            ")" | ">" => depth -= 1,
            _ => {}
        }
        let is_constraint = ["WATERMARK", "PRIMARY", "CONSTRAINT"].iter().any(|word| pair[1].is_word(word));
        if depth == 1 && ["(", ","].contains(&pair[0].text) && !is_constraint {
            names.push(unquoted(&pair[1]));
        }
    }
    names
}

fn unquoted(token: &Token<'_>) -> String {
    token.text.trim_matches(['\'', '`']).to_owned()
}

//! Finds the `?` of a prepared statement, and the type that each is likely to have.
//!
//! Arrow's JDBC driver binds a value only if it has the announced type. That comes from a `CAST` around the
//! placeholder, from the column that it is compared with, or from the column that it is inserted into. The
//! statement itself is planned with the types of the values that arrive.

use std::ops::Range;

use thalweg_client::completion::lexer::{Kind, Token, tokens};
use thalweg_graph::table::Column;
use thalweg_plan::sql_type::SqlType;
use thalweg_sql::Session;

use super::catalog::table_path;

const BEFORE_TABLE: [&str; 5] = ["FROM", "JOIN", "INTO", "OVERWRITE", "UPDATE"];
const BEFORE_COUNT: [&str; 4] = ["LIMIT", "OFFSET", "FIRST", "NEXT"];
const COMPARISONS: [&str; 6] = ["=", "<", ">", "IN", "BETWEEN", "LIKE"];
const WITHIN_COMPARISON: [&str; 6] = ["?", "(", ",", "!", "NOT", "AND"];

const PLACEHOLDERS_MAX: usize = 10_000;

pub struct Template {
    pub text: String,
    pub placeholders: Vec<Placeholder>,
    /// For `INSERT .. VALUES (..)` with all placeholders in its one row: the bytes of that row.
    pub row: Option<Range<usize>>,
}

pub struct Placeholder {
    pub offset: usize,
    pub sql_type: Option<SqlType>,
    /// Whether it counts rows, as after `LIMIT`.
    pub is_count: bool,
    /// Whether it is the whole value of a column in `INSERT .. VALUES`.
    pub is_inserted: bool,
}

impl Template {
    /// Returns `None` if the statement has too many placeholders.
    pub fn new(text: String, session: &Session) -> Option<Self> {
        let mut tokens = tokens(&text);
        tokens.retain(|token| !matches!(token.kind, Kind::Space | Kind::Comment | Kind::Semicolon));
        let found = positions(&tokens);
        if found.len() > PLACEHOLDERS_MAX {
            return None;
        }
        let Some(first) = found.first() else {
            return Some(Self { text, placeholders: Vec::new(), row: None });
        };
        let columns = named_columns(&tokens, session);
        let row = inserted_row(&tokens).filter(|open| open < first);
        let placeholder = |at: usize| {
            let is_count = at > 0 && is_among(&tokens[at - 1], &BEFORE_COUNT);
            let column = || match row {
                Some(open) => inserted_column(&tokens, open, at, &columns),
                None => compared_column(&tokens[..at], &columns),
            };
            let sql_type = is_count.then_some(SqlType::BigInt).or_else(|| cast_type(&text, &tokens, at));
            let sql_type = sql_type.or_else(|| column()?.data_type.parse().ok());
            let is_inserted = row.is_some()
                && is_among(&tokens[at - 1], &["(", ","])
                && is_among(&tokens[at + 1], &[",", ")"]);
            Placeholder { offset: tokens[at].start, sql_type, is_count, is_inserted }
        };
        let placeholders = found.into_iter().map(placeholder).collect();
        let row = row.zip(tokens.last()).map(|(open, close)| tokens[open].start..close.start + 1);
        Some(Self { text, placeholders, row })
    }

    /// Writes the statement for rows of values, which are SQL. Several rows need [`row`](Self::row).
    pub fn filled(&self, rows: &[Vec<String>]) -> String {
        let Range { start, end } = self.row.clone().unwrap_or(0..self.text.len());
        let filled_row = |values: &Vec<String>| {
            let (mut row, mut copied) = (String::new(), start);
            for (Placeholder { offset, .. }, value) in self.placeholders.iter().zip(values) {
                row.extend([&self.text[copied..*offset], " ", value.as_str(), " "]);
                copied = offset + 1;
            }
            row + &self.text[copied..end]
        };
        [&self.text[..start], &Vec::from_iter(rows.iter().map(filled_row)).join(", "), &self.text[end..]]
            .concat()
    }
}

/// Returns the indexes of the placeholders. In the `PATTERN` of `MATCH_RECOGNIZE`, `?` is a quantifier.
fn positions(tokens: &[Token<'_>]) -> Vec<usize> {
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some(token) = tokens.get(at) {
        if token.is_word("PATTERN") && tokens.get(at + 1).is_some_and(|next| next.text == "(") {
            at = closing(tokens, at + 1).unwrap_or(tokens.len());
        } else if token.text == "?" {
            found.push(at);
        }
        at += 1;
    }
    found
}

/// Returns the index of the parenthesis that closes the one at `open`.
fn closing(tokens: &[Token<'_>], open: usize) -> Option<usize> {
    let mut depth = 0;
    (open..tokens.len()).find(|at| {
        depth += nesting(&tokens[*at]);
        depth == 0
    })
}

fn nesting(token: &Token<'_>) -> i32 {
    i32::from(matches!(token.text, "(" | "[")) - i32::from(matches!(token.text, ")" | "]"))
}

fn is_among(token: &Token<'_>, texts: &[&str]) -> bool {
    texts.iter().any(|text| token.text.eq_ignore_ascii_case(text))
}

fn name(token: &Token<'_>) -> String {
    let quoted = token.text.strip_prefix('`').and_then(|name| name.strip_suffix('`'));
    quoted.map_or_else(|| token.text.to_owned(), |name| name.replace("``", "`"))
}

/// Returns the columns of the tables that the statement names, in the order of their first mention.
fn named_columns(tokens: &[Token<'_>], session: &Session) -> Vec<Column> {
    let mut paths = Vec::new();
    for start in (1..tokens.len()).filter(|at| is_among(&tokens[at - 1], &BEFORE_TABLE)) {
        let qualifiers = tokens[start + 1..].chunks_exact(2).take(2).take_while(|pair| pair[0].text == ".");
        let mut parts = vec![name(&tokens[start])];
        parts.extend(qualifiers.map(|pair| name(&pair[1])));
        let (table, database, catalog) = (parts.pop(), parts.pop(), parts.pop());
        let path = table_path(session, catalog, database, table.unwrap_or_default());
        if session.catalogs().find(&path).is_some() && !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths.iter().flat_map(|path| session.columns(path).unwrap_or_default()).collect()
}

fn cast_type(text: &str, tokens: &[Token<'_>], at: usize) -> Option<SqlType> {
    let [cast, _, _, as_word, first, ..] = tokens.get(at.checked_sub(2)?..)? else { return None };
    let close = (is_among(cast, &["CAST", "TRY_CAST"]) && as_word.is_word("AS"))
        .then(|| closing(tokens, at - 1))??;
    text.get(first.start..tokens[close].start)?.parse().ok()
}

fn compared_column<'a>(before: &[Token<'_>], columns: &'a [Column]) -> Option<&'a Column> {
    let is_between = |token: &Token<'_>| {
        is_among(token, &COMPARISONS)
            || is_among(token, &WITHIN_COMPARISON)
            || matches!(token.kind, Kind::Number | Kind::Text)
    };
    let at = before.iter().rposition(|token| !is_between(token))?;
    let wanted = name(&before[at]);
    let is_compared = before[at + 1..].iter().take(2).any(|token| is_among(token, &COMPARISONS));
    columns.iter().find(|column| is_compared && column.name == wanted)
}

/// For `INSERT .. VALUES` with one row, returns the index of the parenthesis that opens it.
fn inserted_row(tokens: &[Token<'_>]) -> Option<usize> {
    let open = tokens.iter().position(|token| token.is_word("VALUES"))? + 1;
    let is_row = tokens[0].is_word("INSERT") && tokens.get(open)?.text == "(";
    (is_row && closing(tokens, open)? == tokens.len() - 1).then_some(open)
}

fn inserted_column<'a>(
    tokens: &[Token<'_>],
    open: usize,
    at: usize,
    columns: &'a [Column],
) -> Option<&'a Column> {
    let (mut depth, mut position) = (0, 0);
    for token in &tokens[open..at] {
        depth += nesting(token);
        position += usize::from(depth == 1 && token.text == ",");
    }
    if depth != 1 {
        return None;
    }
    // A list of columns has names and commas alone, unlike `PARTITION (day = '..')`.
    let head = &tokens[..open - 1];
    let list = head.iter().rposition(|token| token.text == "(").map(|start| &head[start + 1..]);
    match list.filter(|list| list.iter().all(|token| token.text != "=")) {
        Some(list) => {
            let wanted = name(list.get(2 * position)?);
            columns.iter().find(|column| column.name == wanted)
        }
        None => columns.get(position),
    }
}

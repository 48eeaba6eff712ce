//! Finds the `?` of a prepared statement, and the type that each is likely to have.
//!
//! Arrow's JDBC driver binds a value only if it has the announced type. That comes from a `CAST` around the
//! placeholder, from the column that it is compared with, or from the column that it is inserted into. The
//! statement itself is planned with the types of the values that arrive.

use std::{collections::BTreeMap, ops::Range};

use thalweg_client::completion::lexer::{Kind, Token, is_hiveql, tokens_in};
use thalweg_graph::table::{Column, TablePath};
use thalweg_plan::sql_type::SqlType;
use thalweg_sql::{
    Session,
    catalog::{ColumnKind, Entry},
};

use super::catalog::table_path;

const BEFORE_TABLE: [&str; 6] = ["FROM", "JOIN", "INTO", "OVERWRITE", "TABLE", "UPDATE"];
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
    pub role: Role,
    pub is_hiveql: bool,
}

/// What a placeholder stands for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A number of rows, as after `LIMIT` or before `PRECEDING`.
    Count,
    /// The digits of `ROUND` or `TRUNCATE`, which decide the type of the result.
    Digits,
    /// The text of an `INTERVAL` literal.
    Interval,
    /// The whole value of a column in `INSERT .. VALUES`.
    Inserted,
    Other,
}

impl Template {
    /// Returns `None` if the statement has too many placeholders.
    pub fn new(text: String, session: &Session) -> Option<Self> {
        let mut tokens = tokens_in(&text, is_hiveql(session.options()));
        tokens.retain(|token| !matches!(token.kind, Kind::Space | Kind::Comment | Kind::Semicolon));
        let found = positions(&tokens);
        if found.len() > PLACEHOLDERS_MAX {
            return None;
        }
        let Some(first) = found.first() else {
            return Some(Self { text, placeholders: Vec::new(), row: None });
        };
        let tables = named_tables(&tokens, session);
        let columns =
            Vec::from_iter(tables.iter().flat_map(|path| session.columns(path).unwrap_or_default()));
        let inserted = inserted_types(&tokens, session);
        let row = inserted_row(&tokens).filter(|open| open < first);
        let placeholder = |at: usize| {
            let role = role(&tokens, at, inserted.contains_key(&at));
            let sql_type = match role {
                Role::Count | Role::Digits => Some(SqlType::BigInt),
                Role::Interval => None,
                Role::Inserted | Role::Other => cast_type(&text, &tokens, at)
                    .or_else(|| inserted.get(&at).cloned())
                    .or_else(|| compared_column(&tokens[..at], &columns)?.data_type.parse().ok()),
            };
            Placeholder { offset: tokens[at].start, sql_type, role, is_hiveql: tokens[at].is_hiveql }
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

fn role(tokens: &[Token<'_>], at: usize, is_in_values: bool) -> Role {
    let follows = |texts: &[&str]| at > 0 && is_among(&tokens[at - 1], texts);
    let precedes = |texts: &[&str]| tokens.get(at + 1).is_some_and(|next| is_among(next, texts));
    if follows(&BEFORE_COUNT) || precedes(&["PRECEDING", "FOLLOWING"]) {
        Role::Count
    } else if follows(&["INTERVAL"]) {
        Role::Interval
    } else if is_in_values && follows(&["(", ","]) && precedes(&[",", ")"]) {
        Role::Inserted
    } else if follows(&[","]) && precedes(&[")"]) && is_in_call(&tokens[..at], &["ROUND", "TRUNCATE"]) {
        Role::Digits
    } else {
        Role::Other
    }
}

/// Returns whether the innermost parenthesis that is open after `before` belongs to one of the functions.
fn is_in_call(before: &[Token<'_>], functions: &[&str]) -> bool {
    let mut depth = 0;
    let call = before.windows(2).rfind(|pair| {
        depth += nesting(&pair[1]);
        depth == 1
    });
    call.is_some_and(|pair| is_among(&pair[0], functions))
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

fn names_column(token: &Token<'_>, column: &Column) -> bool {
    let written = name(token);
    written == column.name || (token.is_hiveql && written.eq_ignore_ascii_case(&column.name))
}

/// Returns the tables that the statement names, in the order of their first mention.
fn named_tables(tokens: &[Token<'_>], session: &Session) -> Vec<TablePath> {
    let mut paths = Vec::new();
    for start in (1..tokens.len()).filter(|at| is_among(&tokens[at - 1], &BEFORE_TABLE)) {
        let qualifiers =
            tokens[start + 1..].as_chunks::<2>().0.iter().take(2).take_while(|pair| pair[0].text == ".");
        let mut parts = vec![name(&tokens[start])];
        parts.extend(qualifiers.map(|pair| name(&pair[1])));
        if tokens[start].is_hiveql {
            parts = session.exact_name(&parts);
        }
        let (table, database, catalog) = (parts.pop(), parts.pop(), parts.pop());
        let path = table_path(session, catalog, database, table.unwrap_or_default());
        if session.catalogs().find(&path).is_some() && !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths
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
    let is_compared = before[at + 1..].iter().take(2).any(|token| is_among(token, &COMPARISONS));
    columns.iter().find(|column| is_compared && names_column(&before[at], column))
}

/// For `INSERT .. VALUES` with one row, returns the index of the parenthesis that opens it.
fn inserted_row(tokens: &[Token<'_>]) -> Option<usize> {
    let open = tokens.iter().position(|token| token.is_word("VALUES"))? + 1;
    let is_row = tokens[0].is_word("INSERT") && tokens.get(open)?.text == "(";
    (is_row && closing(tokens, open)? == tokens.len() - 1).then_some(open)
}

/// Returns the column's type for each placeholder that is directly in a row of an `INSERT .. VALUES`, by its
/// index. A statement set has several inserts.
fn inserted_types(tokens: &[Token<'_>], session: &Session) -> BTreeMap<usize, SqlType> {
    let mut types = BTreeMap::new();
    let mut insert = None;
    let mut columns: Vec<Column> = Vec::new();
    let mut depth = 0;
    let mut position = 0_usize;
    for (at, token) in tokens.iter().enumerate() {
        depth += nesting(token);
        match (depth, token.text) {
            (0, _) if is_among(token, &["INSERT", "SELECT"]) => {
                insert = token.is_word("INSERT").then_some(at);
                columns.clear();
            }
            (0, _)
                if token.is_word("VALUES")
                    && let Some(start) = insert.take() =>
            {
                columns = inserted_columns(&tokens[start..at], session);
                position = 0;
            }
            (0, _) => position = 0,
            (1, ",") => position += 1,
            (1, "?") => {
                let sql_type =
                    columns.get(position).and_then(|column| column.data_type.parse::<SqlType>().ok());
                types.extend(sql_type.map(|sql_type| (at, sql_type)));
            }
            _ => {}
        }
    }
    types
}

/// Returns the columns that get the values of a row. `head` reaches from `INSERT` to before `VALUES`.
fn inserted_columns(head: &[Token<'_>], session: &Session) -> Vec<Column> {
    let Some(path) = named_tables(head, session).pop() else { return Vec::new() };
    let Some(Entry::Table(table)) = session.catalogs().find(&path) else { return Vec::new() };
    let mut columns = session.columns(&path).unwrap_or_default();
    let open = head.iter().rposition(|token| token.text == "(");
    if let Some(open) = open.filter(|open| !is_among(&head[open - 1], &["PARTITION", "CHECK"])) {
        let listed = head[open + 1..].iter().step_by(2);
        return listed
            .map_while(|wanted| columns.iter().find(|column| names_column(wanted, column)).cloned())
            .collect();
    }
    columns.retain(|column| {
        let kind = table.column(&column.name).map(|declared| &declared.kind);
        let is_static = table.partition_keys.contains(&column.name)
            && head.windows(2).any(|pair| pair[1].text == "=" && names_column(&pair[0], column));
        !is_static
            && !matches!(
                kind,
                Some(ColumnKind::Computed { .. } | ColumnKind::Metadata { is_virtual: true, .. })
            )
    });
    columns
}

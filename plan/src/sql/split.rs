//! Splits a script into statements in one pass over its bytes. It builds no tokens, which keeps large scripts
//! cheap.

use std::ops::Range;

use thalweg_graph::sql_error::Position;

/// The location of one statement in a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatementSpan {
    /// The byte range, without surrounding whitespace.
    pub range: Range<usize>,
    /// The line and column of the first character.
    pub position: Position,
}

/// Splits a script at semicolons, except those in strings, quoted identifiers, comments and statement sets.
pub fn split(script: &str) -> Vec<StatementSpan> {
    let mut scanner = Scanner { script, at: 0, line: 1, counted_to: 0, counted_chars: 0 };
    let mut statements: Vec<StatementSpan> = Vec::new();
    let mut set: Option<StatementSpan> = None;
    while let Some(statement) = scanner.next_statement() {
        let first = first_words(&script[statement.range.clone()]);
        let statement = match set.take() {
            Some(mut open) => {
                open.range.end = statement.range.end;
                if first.first().is_some_and(|word| word == "END") {
                    open
                } else {
                    set = Some(open);
                    continue;
                }
            }
            None if opens_set(&first) => {
                set = Some(statement);
                continue;
            }
            None => statement,
        };
        statements.push(statement);
    }
    statements.extend(set); // the parser reports the missing `END`
    statements
}

/// Returns whether these leading words open a statement set, which continues until `END`.
fn opens_set(words: &[String]) -> bool {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    matches!(words[..], ["BEGIN", "STATEMENT", "SET", ..])
        || words.windows(3).any(|words| words == ["STATEMENT", "SET", "BEGIN"])
}

/// Returns the leading words in upper case, skipping comments and commas. It reads enough of them to
/// recognize a statement set after `EXPLAIN` and its details.
fn first_words(text: &str) -> Vec<String> {
    const WORDS_MAX: usize = 8;
    let mut words = Vec::new();
    let mut rest = text;
    while words.len() < WORDS_MAX {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        if let Some(comment) = rest.strip_prefix("--") {
            rest = comment.split_once('\n').map_or("", |(_, after)| after);
        } else if let Some(comment) = rest.strip_prefix("/*") {
            rest = comment.split_once("*/").map_or("", |(_, after)| after);
        } else {
            let length =
                rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_').count();
            if length == 0 {
                break;
            }
            words.push(rest[..length].to_ascii_uppercase());
            rest = &rest[length..];
        }
    }
    words
}

struct Scanner<'a> {
    script: &'a str,
    at: usize,
    line: u64,
    /// The byte offset up to which `counted_chars` covers the current line. It keeps column counting linear
    /// when many statements share a line.
    counted_to: usize,
    counted_chars: u64,
}

impl Scanner<'_> {
    /// Returns the text up to the next semicolon or the end of the script. Skips statements that hold only
    /// whitespace and comments.
    fn next_statement(&mut self) -> Option<StatementSpan> {
        let bytes = self.script.as_bytes();
        let mut first: Option<(usize, Position)> = None;
        let mut end = self.at;
        while self.at < bytes.len() {
            let (start, byte) = (self.at, bytes[self.at]);
            match byte {
                b';' => {
                    self.at += 1;
                    if let Some((first, position)) = first {
                        return Some(StatementSpan { range: first..end, position });
                    }
                    continue;
                }
                b'\n' => {
                    self.newline();
                    continue;
                }
                b' ' | b'\t' | b'\r' => {
                    self.at += 1;
                    continue;
                }
                b'-' if bytes[start..].starts_with(b"--") => {
                    self.skip_line();
                    continue;
                }
                b'/' if bytes[start..].starts_with(b"/*") => {
                    self.skip_block_comment();
                    // A hint is part of the statement, even at its end.
                    if first.is_some() && bytes[start..].starts_with(b"/*+") {
                        end = self.at;
                    }
                    continue;
                }
                _ => {}
            }
            if first.is_none() {
                first = Some((start, self.position()));
            }
            match byte {
                b'\'' => self.skip_quoted(b'\'', is_escape_string(&bytes[..start])),
                b'`' | b'"' => self.skip_quoted(byte, false),
                _ => self.at += 1,
            }
            end = self.at;
        }
        first.map(|(first, position)| StatementSpan { range: first..end, position })
    }

    fn position(&mut self) -> Position {
        self.counted_chars += self.script[self.counted_to..self.at].chars().count() as u64;
        self.counted_to = self.at;
        Position { line: self.line, column: self.counted_chars + 1 }
    }

    fn newline(&mut self) {
        self.at += 1;
        self.line += 1;
        self.counted_to = self.at;
        self.counted_chars = 0;
    }

    fn skip_line(&mut self) {
        let rest = &self.script.as_bytes()[self.at..];
        self.at += rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
    }

    fn skip_block_comment(&mut self) {
        let bytes = self.script.as_bytes();
        self.at += 2;
        while self.at < bytes.len() {
            match bytes[self.at] {
                b'\n' => self.newline(),
                b'*' if bytes.get(self.at + 1) == Some(&b'/') => {
                    self.at += 2;
                    return;
                }
                _ => self.at += 1,
            }
        }
    }

    /// Skips a quoted string or identifier. A doubled quote needs no special case, because it scans as two
    /// adjacent strings.
    fn skip_quoted(&mut self, quote: u8, escapes: bool) {
        let bytes = self.script.as_bytes();
        self.at += 1;
        while self.at < bytes.len() {
            match bytes[self.at] {
                b'\n' => self.newline(),
                b'\\' if escapes => self.at = (self.at + 2).min(bytes.len()),
                byte if byte == quote => {
                    self.at += 1;
                    return;
                }
                _ => self.at += 1,
            }
        }
    }
}

/// Returns whether the quote that follows `before` opens an `e'...'` string, which has backslash escapes.
fn is_escape_string(before: &[u8]) -> bool {
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    match before {
        [.., previous, b'e' | b'E'] => !is_part(previous),
        [b'e' | b'E'] => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(script: &str) -> Vec<&str> {
        split(script).into_iter().map(|statement| &script[statement.range]).collect()
    }

    #[test]
    fn semicolons_in_strings_names_and_comments_do_not_split() {
        let script = "SELECT 'a;''b', `c;d`; -- e; f\n/* g; */ SELECT e'h\\';i' ; ;;\nSELECT 1";
        assert_eq!(texts(script), ["SELECT 'a;''b', `c;d`", "SELECT e'h\\';i'", "SELECT 1"]);
    }

    #[test]
    fn a_statement_set_is_one_statement() {
        let set = "EXECUTE STATEMENT SET BEGIN\nINSERT INTO a SELECT 1;\nINSERT INTO b SELECT 2;\nEND";
        let old = "BEGIN STATEMENT SET; INSERT INTO a SELECT 1; END";
        let explained = "EXPLAIN ESTIMATED_COST, PLAN_ADVICE STATEMENT SET BEGIN INSERT INTO a SELECT 1; END";
        assert_eq!(
            texts(&format!("{set};\n{old}; {explained};SELECT 3;")),
            [set, old, explained, "SELECT 3"]
        );
    }

    #[test]
    fn statements_record_their_position() {
        let statements = split("SELECT 1;\n\n  -- ä\n  SELECT\n2; SELECT 'ü\n'; ä");
        let positions: Vec<_> =
            statements.iter().map(|statement| (statement.position.line, statement.position.column)).collect();
        assert_eq!(positions, [(1, 1), (4, 3), (5, 4), (6, 4)]);
    }

    #[test]
    fn many_statements_on_one_line_are_counted_once() {
        let statements = split(&"SET;".repeat(200_000));
        assert_eq!(statements.last().map(|last| last.position.column), Some(4 * 200_000 - 3));
    }

    #[test]
    fn an_unterminated_construct_is_one_statement() {
        assert_eq!(texts("SELECT 'a; b"), ["SELECT 'a; b"]);
        assert_eq!(texts("SELECT 1 /* a; b"), ["SELECT 1"]);
        assert_eq!(texts("EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT 1;").len(), 1);
        assert_eq!(texts("SELECT * FROM t /*+ OPTIONS('k'=';') */ /* x */;").len(), 1);
        assert!(texts("SELECT * FROM t /*+ OPTIONS('k'=';') */ /* x */")[0].ends_with("') */"));
        assert!(texts(" ; -- nothing\n;/* at all */").is_empty());
    }
}

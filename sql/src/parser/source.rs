//! Maps between the text of one statement and line and column positions in its script.

use std::{collections::BTreeMap, ops::Range};

use sqlparser::tokenizer::{Location, Span, TokenWithSpan, Tokenizer, TokenizerError};
use thalweg_graph::{parameters::Parameters, secret::secrets_in, sql_error::Position};

use super::dialect::FlinkDialect;

static NO_PARAMETERS: Parameters = Parameters(BTreeMap::new());

/// A statement's text, with the position of its first character in the script.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    pub text: &'a str,
    pub start: Position,
    /// The values of `@name`. With `None`, they are not known yet, and only the syntax is checked.
    pub parameters: Option<&'a Parameters>,
}

impl<'a> Source<'a> {
    /// Wraps a standalone text, which starts at line 1, column 1.
    pub fn new(text: &'a str) -> Self {
        Self { text, start: Position { line: 1, column: 1 }, parameters: Some(&NO_PARAMETERS) }
    }

    /// Wraps the text of a schedule, whose parameters get their values in each run.
    pub fn unbound(text: &'a str) -> Self {
        Self { parameters: None, ..Self::new(text) }
    }

    /// Returns the tokens with whitespace and comments. Their locations are relative to the text.
    pub(super) fn tokens(&self) -> Result<Vec<TokenWithSpan>, TokenizerError> {
        Tokenizer::new(&FlinkDialect, self.text).tokenize_with_location()
    }

    /// Returns the location of each character, relative to the text, and its byte offset.
    pub(super) fn offsets(&self) -> impl Iterator<Item = (Location, usize)> {
        self.text.char_indices().scan(Location::new(1, 1), |next, (offset, character)| {
            let Location { line, column } = *next;
            *next =
                if character == '\n' { Location::new(line + 1, 1) } else { Location::new(line, column + 1) };
            Some((Location::new(line, column), offset))
        })
    }

    /// Returns a part of the text with its own position.
    pub fn slice(&self, range: Range<usize>) -> Source<'a> {
        let before = &self.text[..range.start];
        let lines = before.matches('\n').count() as u64;
        let last = before.rsplit('\n').next().unwrap_or_default().chars().count() as u64;
        let column = if lines == 0 { self.start.column + last } else { last + 1 };
        Source { text: &self.text[range], start: Position { line: self.start.line + lines, column }, ..*self }
    }

    /// Converts a span relative to the statement into one relative to the script.
    pub fn shift(&self, span: Span) -> Span {
        Span::new(self.shift_location(span.start), self.shift_location(span.end))
    }

    fn shift_location(&self, at: Location) -> Location {
        if at.line == 0 {
            return at; // line 0 marks an empty span
        }
        let column = if at.line == 1 { at.column + self.start.column - 1 } else { at.column };
        Location::new(at.line + self.start.line - 1, column)
    }

    /// Returns the position after the last non-whitespace character.
    pub fn end(&self) -> Position {
        let end = self.text.trim_end().len();
        self.slice(end..end).start
    }

    /// Returns the text between two script locations, without trailing whitespace.
    pub fn between(&self, start: Location, end: Location) -> &'a str {
        let (start, end) = (self.offset(start), self.offset(end));
        self.text.get(start..end).unwrap_or_default().trim_end()
    }

    /// Describes the token at a position of the script, if it may be a secret or a part of one.
    pub fn secret_at(&self, Position { line, column }: Position) -> Option<&'static str> {
        let offset = self.offset(Location::new(line, column));
        if self.text[offset..].starts_with('@') {
            return Some("a parameter, which is a string");
        }
        // The position of a string is that of its opening quote, or of a prefix such as `U&`.
        let start = offset + self.text[offset..].bytes().take(3).position(|byte| byte == b'\'').unwrap_or(0);
        let is_secret = secrets_in(self.text).any(|secret| (secret.start - 1..secret.end).contains(&start));
        is_secret.then_some("the value of a secret option")
    }

    fn offset(&self, at: Location) -> usize {
        let lines_before = at.line.saturating_sub(self.start.line) as usize;
        let first_column = if lines_before == 0 { self.start.column } else { 1 };
        let line_start = match lines_before {
            0 => 0,
            count => self.text.match_indices('\n').nth(count - 1).map_or(self.text.len(), |(at, _)| at + 1),
        };
        let columns = at.column.saturating_sub(first_column) as usize;
        let rest = &self.text[line_start..];
        line_start + rest.char_indices().nth(columns).map_or(rest.len(), |(offset, _)| offset)
    }
}

/// Returns the position at which a token starts.
pub fn position(token: &TokenWithSpan) -> Position {
    position_of(token.span.start)
}

/// Converts a `sqlparser` location into the position type used in errors.
pub fn position_of(location: Location) -> Position {
    Position { line: location.line, column: location.column }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_locations_map_to_statement_text() {
        let source =
            Source { start: Position { line: 7, column: 5 }, ..Source::new("SELECT ä,\n  b FROM t") };
        let (start, end) = (Location::new(7, 12), Location::new(8, 4));
        assert_eq!(source.between(start, end), "ä,\n  b");
        assert_eq!(source.shift(Span::new(Location::new(1, 8), Location::new(2, 4))), Span::new(start, end));
    }
}

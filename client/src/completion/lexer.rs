//! A forgiving SQL lexer for highlighting, completion and finding the end of a statement. It never fails: an
//! unterminated string or comment runs to the end of the input.

/// The classes of tokens that highlighting and completion tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A keyword or an unquoted identifier.
    Word,
    /// An identifier in backticks.
    Name,
    /// A string literal in single quotes.
    Text,
    Comment,
    Number,
    Semicolon,
    Space,
    /// Any other single character.
    Symbol,
}

/// A piece of the input, with its class and its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token<'a> {
    pub kind: Kind,
    /// Byte offset in the input.
    pub start: usize,
    pub text: &'a str,
    /// False for an unterminated string, identifier or comment.
    pub closed: bool,
}

impl Token<'_> {
    /// Returns whether this is the keyword `word`, ignoring case.
    pub fn is_word(&self, word: &str) -> bool {
        self.kind == Kind::Word && self.text.eq_ignore_ascii_case(word)
    }
}

/// Splits `text` into tokens that cover all of it, including whitespace.
pub fn tokens(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut start = 0;
    while start < text.len() {
        let (kind, length, closed) = next(&text[start..]);
        tokens.push(Token { kind, start, text: &text[start..start + length], closed });
        start += length;
    }
    tokens
}

/// Returns the first token's kind and length, and whether it is terminated. `text` must not be empty.
fn next(text: &str) -> (Kind, usize, bool) {
    let first = text.chars().next().unwrap_or(' ');
    let run = |accept: fn(char) -> bool| text.find(|c| !accept(c)).unwrap_or(text.len());
    match first {
        '\'' => quoted(Kind::Text, text, '\''),
        '`' => quoted(Kind::Name, text, '`'),
        '-' if text.starts_with("--") => (Kind::Comment, text.find('\n').unwrap_or(text.len()), true),
        '/' if text.starts_with("/*") => match text[2..].find("*/") {
            Some(end) => (Kind::Comment, end + 4, true),
            None => (Kind::Comment, text.len(), false),
        },
        ';' => (Kind::Semicolon, 1, true),
        c if c.is_whitespace() => (Kind::Space, run(char::is_whitespace), true),
        c if c.is_alphabetic() || c == '_' => {
            (Kind::Word, run(|c| c.is_alphanumeric() || c == '_' || c == '$'), true)
        }
        c if c.is_ascii_digit() => (Kind::Number, run(|c| c.is_ascii_alphanumeric() || c == '.'), true),
        c => (Kind::Symbol, c.len_utf8(), true),
    }
}

/// Scans a quoted token, in which a doubled quote is an escape.
fn quoted(kind: Kind, text: &str, quote: char) -> (Kind, usize, bool) {
    let mut chars = text.char_indices().skip(1).peekable();
    while let Some((position, c)) = chars.next() {
        if c == quote && chars.next_if(|(_, next)| *next == quote).is_none() {
            return (kind, position + 1, true);
        }
    }
    (kind, text.len(), false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_the_whole_text() {
        let text = "SELECT `a``b`, 'it''s; -- no' FROM t1 -- end;\nWHERE x >= 1.5e3 /* open ;";
        let tokens = tokens(text);
        assert_eq!(tokens.iter().map(|token| token.text).collect::<String>(), text);
        let kinds = |kind| {
            tokens.iter().filter(|token| token.kind == kind).map(|token| token.text).collect::<Vec<_>>()
        };
        assert_eq!(kinds(Kind::Name), ["`a``b`"]);
        assert_eq!(kinds(Kind::Text), ["'it''s; -- no'"]);
        assert_eq!(kinds(Kind::Comment), ["-- end;", "/* open ;"]);
        assert_eq!(kinds(Kind::Number), ["1.5e3"]);
        assert!(kinds(Kind::Semicolon).is_empty());
        assert!(!tokens.last().unwrap().closed);
    }
}

//! Parses JSON text into tokens, one object at a time.
//!
//! It also accepts what common writers produce beyond the standard: `NaN` and `Infinity`, leading zeros,
//! trailing commas, and control characters in strings.

use memchr::memchr2;

use super::value::{Kind, Token, Value, escape};
use crate::format::{bad_values::shortened, records::Framing};

/// The deepest nesting that is read, as in Flink. It bounds the stack.
const LEVELS_MAX: usize = 1000;
/// The reason given for text that is valid as far as it goes.
pub const TRUNCATED: &str = "the object does not end";

/// A parser with the tokens of its current object.
#[derive(Default)]
pub struct Tape<'a> {
    text: &'a str,
    position: usize,
    tokens: Vec<Token<'a>>,
}

impl<'a> Tape<'a> {
    /// Calls `visit` with each object of `text`, whether it stands alone or in an array.
    pub fn for_each_object(
        &mut self,
        text: &'a str,
        framing: Framing,
        mut visit: impl FnMut(Value<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        (self.text, self.position) = (text, 0);
        while let Some(byte) = self.peek() {
            match byte {
                b'[' | b',' | b']' if framing == Framing::Array => self.position += 1,
                b'[' => self.sequence(b']', |tape| visit(tape.object()?))?,
                _ => visit(self.object()?)?,
            }
        }
        Ok(())
    }

    fn object(&mut self) -> Result<Value<'_>, String> {
        if !self.is_at(b'{') {
            return Err(self.unexpected("an object or an array of objects"));
        }
        self.tokens.clear();
        self.value(0)?;
        Ok(Value(&self.tokens))
    }

    fn value(&mut self, level: usize) -> Result<(), String> {
        let start = self.tokens.len();
        match self.peek() {
            Some(b'"') => return self.string(),
            Some(b'{' | b'[') if level == LEVELS_MAX => {
                return Err(format!("the object nests too deep: more than {LEVELS_MAX} levels"));
            }
            Some(b'{') => {
                self.push(Kind::Object, "");
                self.sequence(b'}', |tape| tape.entry(level + 1))?;
            }
            Some(b'[') => {
                self.push(Kind::Array, "");
                self.sequence(b']', |tape| tape.value(level + 1))?;
            }
            _ => return self.word(),
        }
        self.tokens[start].size = self.tokens.len() - start;
        Ok(())
    }

    /// Consumes an opening bracket, items with commas between them, and `close`.
    fn sequence(
        &mut self,
        close: u8,
        mut item: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.position += 1;
        while !self.is_at(close) {
            item(self)?;
            match self.peek() {
                Some(b',') => self.position += 1,
                Some(byte) if byte == close => break,
                _ => return Err(self.unexpected(&format!("`,` or `{}`", char::from(close)))),
            }
        }
        self.position += 1;
        Ok(())
    }

    fn entry(&mut self, level: usize) -> Result<(), String> {
        if !self.is_at(b'"') {
            return Err(self.unexpected("a name in double quotes"));
        }
        self.string()?;
        if !self.is_at(b':') {
            return Err(self.unexpected("`:`"));
        }
        self.position += 1;
        self.value(level)
    }

    fn string(&mut self) -> Result<(), String> {
        let (bytes, start) = (self.text.as_bytes(), self.position + 1);
        let (mut end, mut kind) = (start, Kind::String);
        loop {
            end += memchr2(b'"', b'\\', &bytes[end..]).ok_or(TRUNCATED)?;
            if bytes[end] == b'"' {
                break;
            }
            self.position = end;
            end += escape(&bytes[end..]).ok_or_else(|| self.unexpected("a valid escape"))?.1;
            kind = Kind::Escaped;
        }
        self.push(kind, &self.text[start..end]);
        self.position = end + 1;
        Ok(())
    }

    /// Consumes a number or a keyword. A number is fully checked only by the column that reads it.
    fn word(&mut self) -> Result<(), String> {
        let rest = &self.text[self.position..];
        let bytes = rest.as_bytes();
        let (kind, length) = match bytes {
            [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..] => (Kind::Number, number_length(bytes)),
            [b'n', b'u', b'l', b'l', ..] => (Kind::Null, 4),
            [b't', b'r', b'u', b'e', ..] => (Kind::Boolean, 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Kind::Boolean, 5),
            _ => match ["NaN", "Infinity", "-Infinity"].into_iter().find(|word| rest.starts_with(word)) {
                Some(word) => (Kind::Number, word.len()),
                None => return Err(self.unexpected("a value")),
            },
        };
        self.push(kind, &rest[..length]);
        self.position += length;
        Ok(())
    }

    fn push(&mut self, kind: Kind, text: &'a str) {
        self.tokens.push(Token { kind, size: 1, text });
    }

    fn is_at(&mut self, wanted: u8) -> bool {
        matches!(self.peek(), Some(byte) if byte == wanted)
    }

    /// Skips white space and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        while self.position < bytes.len() {
            match bytes[self.position] {
                b' ' | b'\n' | b'\r' | b'\t' => self.position += 1,
                byte => return Some(byte),
            }
        }
        None
    }

    #[cold]
    fn unexpected(&self, expected: &str) -> String {
        match shortened(&self.text[self.position..]).lines().next() {
            Some(found) => format!("expected {expected}, found '{found}'"),
            None => TRUNCATED.to_owned(),
        }
    }
}

fn number_length(bytes: &[u8]) -> usize {
    let mut length = 1;
    while length < bytes.len() && matches!(bytes[length], b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-') {
        length += 1;
    }
    length
}

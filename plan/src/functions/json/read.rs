//! Parses JSON text.

use std::borrow::Cow;

use super::value::Json;

/// The nesting limit, which keeps the recursive parser from overflowing the stack.
const DEPTH_MAX: usize = 256;

impl<'a> Json<'a> {
    /// Parses `text`. Returns `None` unless it is exactly one JSON value.
    pub fn parse(text: &'a str) -> Option<Json<'a>> {
        let mut reader = Reader { text, at: 0 };
        let value = reader.value(DEPTH_MAX)?;
        reader.skip_space();
        (reader.at == text.len()).then_some(value)
    }

    /// Parses the first value in `text` and ignores the rest, as Flink does with a document.
    pub fn parse_first(text: &'a str) -> Option<Json<'a>> {
        let mut reader = Reader { text, at: 0 };
        let value = reader.value(DEPTH_MAX)?;
        let is_closed = matches!(value, Json::String(_) | Json::Array(_) | Json::Object(_));
        (is_closed || reader.peek().is_none_or(|next| next.is_ascii_whitespace())).then_some(value)
    }
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.at += 1;
        }
    }

    fn take(&mut self, expected: u8) -> Option<()> {
        self.skip_space();
        (self.peek() == Some(expected)).then(|| self.at += 1)
    }

    fn word(&mut self, word: &str, value: Json<'a>) -> Option<Json<'a>> {
        self.text[self.at..].starts_with(word).then(|| {
            self.at += word.len();
            value
        })
    }

    fn value(&mut self, depth: usize) -> Option<Json<'a>> {
        let depth = depth.checked_sub(1)?;
        self.skip_space();
        match self.peek()? {
            b'{' => self.object(depth),
            b'[' => self.array(depth),
            b'"' => self.string().map(Json::String),
            b't' => self.word("true", Json::Bool(true)),
            b'f' => self.word("false", Json::Bool(false)),
            b'n' => self.word("null", Json::Null),
            _ => self.number(),
        }
    }

    fn array(&mut self, depth: usize) -> Option<Json<'a>> {
        self.take(b'[')?;
        let mut items = vec![];
        if self.take(b']').is_some() {
            return Some(Json::Array(items));
        }
        loop {
            items.push(self.value(depth)?);
            if self.take(b',').is_none() {
                return self.take(b']').map(|()| Json::Array(items));
            }
        }
    }

    fn object(&mut self, depth: usize) -> Option<Json<'a>> {
        self.take(b'{')?;
        let mut members = vec![];
        if self.take(b'}').is_some() {
            return Some(Json::Object(members));
        }
        loop {
            self.skip_space();
            let name = self.string()?;
            self.take(b':')?;
            members.push((name, self.value(depth)?));
            if self.take(b',').is_none() {
                return self.take(b'}').map(|()| Json::Object(members));
            }
        }
    }

    fn digits(&mut self) -> Option<()> {
        let start = self.at;
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.at += 1;
        }
        (self.at > start).then_some(())
    }

    fn number(&mut self) -> Option<Json<'a>> {
        let start = self.at;
        if self.peek() == Some(b'-') {
            self.at += 1;
        }
        match self.peek()? {
            b'0' => self.at += 1,
            _ => self.digits()?,
        }
        if self.peek() == Some(b'.') {
            self.at += 1;
            self.digits()?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.at += 1;
            }
            self.digits()?;
        }
        Some(Json::Number(self.text[start..self.at].into()))
    }

    fn string(&mut self) -> Option<Cow<'a, str>> {
        self.take(b'"')?;
        let start = self.at;
        let end = start + find_quote_or_escape(&self.text[start..])?;
        if self.text.as_bytes()[end] == b'"' {
            self.at = end + 1;
            return Some(Cow::Borrowed(&self.text[start..end]));
        }
        self.at = end;
        let mut value = self.text[start..end].to_owned();
        loop {
            let rest = &self.text[self.at..];
            let plain = find_quote_or_escape(rest)?;
            value.push_str(&rest[..plain]);
            self.at += plain + 1;
            if rest.as_bytes()[plain] == b'"' {
                return Some(Cow::Owned(value));
            }
            value.push(self.escape()?);
        }
    }

    fn escape(&mut self) -> Option<char> {
        let letter = self.peek()?;
        self.at += 1;
        Some(match letter {
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'"' | b'\\' | b'/' => letter.into(),
            b'u' => {
                let high = self.unit()?;
                if !(0xD800..0xDC00).contains(&high) || !self.text[self.at..].starts_with("\\u") {
                    return Some(char::from_u32(high).unwrap_or(char::REPLACEMENT_CHARACTER));
                }
                self.at += 2;
                let units = [high as u16, self.unit()? as u16];
                let decoded = char::decode_utf16(units).next()?;
                decoded.unwrap_or(char::REPLACEMENT_CHARACTER)
            }
            _ => return None,
        })
    }

    fn unit(&mut self) -> Option<u32> {
        let digits = self.text.get(self.at..self.at + 4)?;
        self.at += 4;
        u32::from_str_radix(digits, 16).ok()
    }
}

#[inline]
fn find_quote_or_escape(text: &str) -> Option<usize> {
    memchr::memchr2(b'"', b'\\', text.as_bytes())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::functions::json::value::write_string;

    fn compact(text: &str) -> Option<String> {
        Json::parse(text).map(|value| {
            let mut out = String::new();
            value.write(&mut out);
            out
        })
    }

    #[test]
    fn keeps_digits_and_sorts_members() {
        assert_eq!(
            compact(r#" {"b" : 1.50, "a":[ true ,null,"x\u00e9\n"] } "#).as_deref(),
            Some("{\"a\":[true,null,\"xé\\n\"],\"b\":1.50}")
        );
    }

    #[test]
    fn invalid_json_is_rejected() {
        let deep = "[".repeat(100_000);
        for text in ["", "abc", "{", "[1,]", "{\"a\"}", "01", "1.", "\"\\x\"", "1 2", "'a'", deep.as_str()] {
            assert_eq!(Json::parse(text), None, "{text:.20}");
        }
    }

    proptest! {
        #[test]
        fn any_string_round_trips(text in ".*") {
            let mut quoted = String::new();
            write_string(&text, &mut quoted);
            prop_assert_eq!(Json::parse(&quoted), Some(Json::String(text.into())));
        }

        #[test]
        fn parsing_never_panics(text in "[\\[\\]{}\",:0-9eE.+\\-\\\\ua-f ]*") {
            let _ = Json::parse(&text);
        }
    }
}

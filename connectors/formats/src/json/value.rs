//! A parsed JSON value: a run of tokens that point into the text.

use std::borrow::Cow;

use thalweg_plan::functions::conversion::write_double;

/// A number of this many characters loses no digit as a double.
const EXACT_NUMBER_CHARS: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Null,
    Boolean,
    Number,
    String,
    /// A string with backslash escapes.
    Escaped,
    Array,
    Object,
}

/// A scalar, or the start of an array or object. The tokens of its elements, or keys and values, follow it.
#[derive(Debug, Clone, Copy)]
pub struct Token<'a> {
    pub kind: Kind,
    /// The number of tokens of the whole value.
    pub size: usize,
    /// A scalar as it is written, without quotes.
    pub text: &'a str,
}

impl<'a> Token<'a> {
    /// Returns a scalar's text with its escapes resolved.
    pub fn content(self) -> Cow<'a, str> {
        if self.kind == Kind::Escaped { Cow::Owned(unescape(self.text)) } else { Cow::Borrowed(self.text) }
    }
}

/// The value that begins with the first of these tokens. They reach to the end of the tape.
#[derive(Debug, Clone, Copy)]
pub struct Value<'a>(pub &'a [Token<'a>]);

impl<'a> Value<'a> {
    pub fn kind(self) -> Kind {
        self.0[0].kind
    }

    /// Returns the content of a string, or the compact JSON text of any other value.
    pub fn text(self) -> Cow<'a, str> {
        match self.kind() {
            Kind::Array | Kind::Object => {
                let mut text = String::new();
                self.write(&mut text);
                Cow::Owned(text)
            }
            _ => self.0[0].content(),
        }
    }

    /// Yields an array's elements, or an object's keys and values in turn.
    pub fn children(self) -> impl Iterator<Item = Value<'a>> {
        let mut place = 1;
        std::iter::from_fn(move || {
            if place == self.0[0].size {
                return None;
            }
            let child = self.at(place);
            place += child.0[0].size;
            Some(child)
        })
    }

    /// Yields an object's keys with their values.
    pub fn entries(self) -> impl Iterator<Item = (Value<'a>, Value<'a>)> {
        let mut children = self.children();
        std::iter::from_fn(move || Some((children.next()?, children.next()?)))
    }

    /// Returns the place of a value within this one, which unlike the value does not borrow the tape.
    pub fn place_of(self, inner: Value<'a>) -> usize {
        self.0.len() - inner.0.len()
    }

    /// Returns the value at a place that [`Self::place_of`] returned.
    pub fn at(self, place: usize) -> Value<'a> {
        Value(&self.0[place..])
    }

    /// Writes the value as Flink prints it: without spaces, and with the usual spelling of each scalar.
    fn write(self, out: &mut String) {
        let text = self.0[0].text;
        match self.kind() {
            Kind::Array => self.write_children(['[', ']'], ',', out),
            Kind::Object => self.write_children(['{', '}'], ':', out),
            Kind::String if !text.contains(char::is_control) => out.extend(["\"", text, "\""]),
            Kind::String | Kind::Escaped => out.push_str(&serde_json::Value::from(self.text()).to_string()),
            Kind::Number if text.len() <= EXACT_NUMBER_CHARS && text.contains(['.', 'e', 'E']) => {
                match text.parse::<f64>() {
                    Ok(number) if number.is_finite() => write_double(number, out),
                    _ => out.push_str(text),
                }
            }
            Kind::Null | Kind::Boolean | Kind::Number => out.push_str(text),
        }
    }

    fn write_children(self, [open, close]: [char; 2], within_pair: char, out: &mut String) {
        out.push(open);
        for (index, child) in self.children().enumerate() {
            if index > 0 {
                out.push(if index % 2 == 1 { within_pair } else { ',' });
            }
            child.write(out);
        }
        out.push(close);
    }
}

/// Resolves escapes that the parser has checked. Half a surrogate pair becomes U+FFFD.
fn unescape(mut text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    while let Some(backslash) = text.find('\\') {
        plain.push_str(&text[..backslash]);
        text = &text[backslash..];
        let characters = char::decode_utf16(std::iter::from_fn(|| {
            let (unit, length) = escape(text.as_bytes())?;
            text = &text[length..];
            Some(unit)
        }));
        plain.extend(characters.map(|character| character.unwrap_or(char::REPLACEMENT_CHARACTER)));
    }
    plain + text
}

/// Returns the UTF-16 unit and the length of the escape that `bytes` begin with.
pub fn escape(bytes: &[u8]) -> Option<(u16, usize)> {
    let byte = match bytes.strip_prefix(b"\\")? {
        [b'u', rest @ ..] => {
            let add = |unit: u16, digit: &u8| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16);
            return Some((rest.get(..4)?.iter().try_fold(0, add)?, 6));
        }
        [literal @ (b'"' | b'\\' | b'/'), ..] => *literal,
        [b'b', ..] => 0x08,
        [b'f', ..] => 0x0c,
        [b'n', ..] => b'\n',
        [b'r', ..] => b'\r',
        [b't', ..] => b'\t',
        _ => return None,
    };
    Some((byte.into(), 2))
}

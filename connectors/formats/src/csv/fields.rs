//! Splits CSV records into fields. Only a field with an escape or a doubled quote is copied.

use memchr::memchr2;

use super::options::CsvOptions;
use crate::records::Quoting;

/// Splits records off the front of a text.
#[derive(Debug)]
pub struct Splitter {
    quoting: Quoting,
    multi_line: bool,
    trims_spaces: bool,
    ignores_blank_rows: bool,
    null_literal: Option<String>,
    /// For each byte, whether it interrupts a field without quotes.
    is_special: [bool; 256],
    unescaped: String,
}

impl Splitter {
    pub fn new(options: &CsvOptions) -> Self {
        let quoting = options.quoting();
        let mut is_special = [false; 256];
        for byte in [quoting.delimiter, b'\n', b'\r'].into_iter().chain(quoting.escape) {
            is_special[usize::from(byte)] = byte.is_ascii();
        }
        let (multi_line, null_literal) = (options.multi_line, options.null_literal.clone());
        Self {
            quoting,
            multi_line,
            trims_spaces: options.trims_spaces,
            ignores_blank_rows: options.ignores_blank_rows,
            null_literal,
            is_special,
            unescaped: String::new(),
        }
    }

    /// Skips comments, and empty lines unless they are records. Returns whether a record follows.
    pub fn find_record(&self, text: &mut &str, empty_is_record: bool) -> bool {
        loop {
            let line_bytes = match text.as_bytes() {
                [] => return false,
                [b'\n' | b'\r', ..] if !empty_is_record => 0,
                bytes if self.quoting.comment == Some(bytes[0]) => {
                    memchr2(b'\n', b'\r', bytes).unwrap_or(bytes.len())
                }
                _ => return true,
            };
            *text = past_line_end(&text[line_bytes..]);
        }
    }

    /// Consumes a line that `csv.ignore-blank-rows` skips, or with `skips_spaces` one of only spaces. Returns
    /// whether there was one.
    pub fn skip_blank(&self, text: &mut &str, skips_spaces: bool) -> bool {
        if (skips_spaces || self.ignores_blank_rows)
            && let Some(rest) = self.past_blank(text, self.ignores_blank_rows)
        {
            *text = rest;
            return true;
        }
        false
    }

    /// Returns the text behind the first line, if that has only spaces, and delimiters where allowed.
    pub fn past_blank<'a>(&self, text: &'a str, allows_delimiters: bool) -> Option<&'a str> {
        let is_blank = |byte: &u8| match *byte == self.quoting.delimiter {
            true => allows_delimiters,
            false => matches!(byte, b' ' | b'\t'),
        };
        let rest = &text[text.bytes().take_while(is_blank).count()..];
        matches!(rest.as_bytes(), [] | [b'\n' | b'\r', ..]).then(|| past_line_end(rest))
    }

    /// Consumes one record, calls `visit` with the position and text of each field, and returns their number.
    pub fn split(&mut self, text: &mut &str, visit: impl FnMut(usize, &str)) -> Result<usize, String> {
        if self.multi_line {
            return self.split_record(text, visit);
        }
        let (mut line, rest) = text.split_at(memchr2(b'\n', b'\r', text.as_bytes()).unwrap_or(text.len()));
        *text = past_line_end(rest);
        self.split_record(&mut line, visit)
    }

    fn split_record(&mut self, text: &mut &str, mut visit: impl FnMut(usize, &str)) -> Result<usize, String> {
        let mut fields = 0;
        loop {
            match (text.as_bytes(), self.quoting.quote) {
                ([first, ..], Some(quote)) if *first == quote => visit(fields, self.quoted(text, quote)?),
                _ if self.trims_spaces => visit(fields, self.trimmed(text)?),
                _ => visit(fields, self.plain(text)),
            }
            fields += 1;
            match text.as_bytes() {
                [] | [b'\n' | b'\r', ..] => break,
                [first, ..] if *first == self.quoting.delimiter => *text = &text[1..],
                _ => {
                    return Err(format!(
                        "field {fields} goes on after its closing quote (if quotes are written as \\\", set \
                         `csv.escape-character` to `\\`)"
                    ));
                }
            }
        }
        *text = past_line_end(text);
        Ok(fields)
    }

    /// Consumes a field that may have spaces around it.
    fn trimmed<'a: 'b, 'b>(&'b mut self, text: &mut &'a str) -> Result<&'b str, String> {
        let delimiter = char::from(self.quoting.delimiter);
        let is_space = |space: char| matches!(space, ' ' | '\t' | '\u{a0}') && space != delimiter;
        *text = text.trim_start_matches(is_space);
        match self.quoting.quote.filter(|quote| text.as_bytes().first() == Some(quote)) {
            // The search for the ends of records takes such a quote for text.
            Some(_) if self.multi_line => {
                Err("a field has spaces before its quote (set `csv.multi-line` to `false`)".to_owned())
            }
            Some(quote) => self.quoted(text, quote),
            None => Ok(self.plain(text).trim_end_matches(is_space)),
        }
    }

    fn plain<'a: 'b, 'b>(&'b mut self, text: &mut &'a str) -> &'b str {
        let start = *text;
        let field = self.ordinary(text);
        if !self.is_at_escape(text) {
            return field;
        }
        field.clone_into(&mut self.unescaped);
        while self.is_at_escape(text) {
            self.unescape(text);
            self.unescaped.push_str(self.ordinary(text));
        }
        // MySQL and Hive write NULL as `\N`, beside backslash escapes.
        let written = &start[..start.len() - text.len()];
        if self.null_literal.as_deref() == Some(written) { written } else { &self.unescaped }
    }

    /// Consumes the text before the next special byte.
    fn ordinary<'a>(&self, text: &mut &'a str) -> &'a str {
        let (bytes, mut length) = (text.as_bytes(), 0);
        while length < bytes.len() && !self.is_special[bytes[length] as usize] {
            length += 1;
        }
        let (ordinary, rest) = text.split_at(length);
        *text = rest;
        ordinary
    }

    fn quoted<'a: 'b, 'b>(&'b mut self, text: &mut &'a str, quote: u8) -> Result<&'b str, String> {
        *text = &text[1..];
        self.unescaped.clear();
        let not_closed = match self.multi_line {
            true => "a quote is not closed",
            false => {
                "a quote is not closed in its line (if fields hold line ends, set `csv.multi-line` to `true`)"
            }
        };
        let last_part = loop {
            let length = memchr2(quote, self.quoting.escape.unwrap_or(quote), text.as_bytes());
            let (part, rest) = text.split_at(length.ok_or(not_closed)?);
            *text = rest;
            if !self.is_at_escape(text) && text.as_bytes().get(1) != Some(&quote) {
                break part;
            }
            self.unescaped.push_str(part);
            self.unescape(text);
        };
        let delimiter = char::from(self.quoting.delimiter);
        *text = text[1..].trim_start_matches(|blank| matches!(blank, ' ' | '\t') && blank != delimiter);
        if self.unescaped.is_empty() {
            return Ok(last_part);
        }
        self.unescaped.push_str(last_part);
        Ok(&self.unescaped)
    }

    fn is_at_escape(&self, text: &str) -> bool {
        matches!((text.as_bytes(), self.quoting.escape), ([first, ..], Some(escape)) if *first == escape)
    }

    /// Consumes an escape sequence or a doubled quote, and keeps the character that it stands for.
    fn unescape(&mut self, text: &mut &str) {
        let mut characters = text.chars();
        let escape = characters.next();
        self.unescaped.extend(characters.next().or(escape).map(|escaped| match escaped {
            '0' => '\0',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            other => other,
        }));
        *text = characters.as_str();
    }
}

fn past_line_end(text: &str) -> &str {
    match text.as_bytes() {
        [] => text,
        [b'\r', b'\n', ..] => &text[2..],
        _ => &text[1..],
    }
}

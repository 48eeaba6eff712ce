//! Finds record boundaries in text files. A record ends at a line end (LF, CRLF or CR) outside quotes.

use memchr::{memchr, memchr_iter, memrchr_iter, memrchr2};

/// The syntax that decides whether a newline ends a record. With the default, every newline does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Quoting {
    /// Encloses a field. A doubled quote inside a quoted field is a literal quote.
    pub quote: Option<u8>,
    /// Makes the next byte literal.
    pub escape: Option<u8>,
    pub delimiter: u8,
    /// Starts a comment line, in which quotes have no meaning.
    pub comment: Option<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    RecordStart,
    FieldStart,
    Plain,
    Quoted,
    /// Just after a quote in a quoted field, which either ends the field or starts a doubled quote.
    QuoteInQuoted,
    EscapedInPlain,
    EscapedInQuoted,
    Comment,
    /// Just after a CR that ends a record. An LF would still belong to that record.
    Return,
}

/// A state machine that finds record boundaries across chunks of input.
#[derive(Debug, Clone)]
pub struct Scanner {
    quoting: Quoting,
    state: State,
}

impl Scanner {
    /// Creates a scanner positioned at the start of a record.
    pub fn new(quoting: Quoting) -> Self {
        Self { quoting, state: State::RecordStart }
    }

    /// Scans the next chunk and yields the offset just past each record that ends in it.
    pub fn ends<'a>(&'a mut self, bytes: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
        let mut end = 0;
        std::iter::from_fn(move || {
            end += self.first_end(&bytes[end..])?;
            Some(end)
        })
        .fuse()
    }

    /// Returns the offset just past the first record that ends in the chunk, and scans no further.
    pub fn first_end(&mut self, bytes: &[u8]) -> Option<usize> {
        for (position, &byte) in bytes.iter().enumerate() {
            if matches!(self.state, State::Return) && byte != b'\n' {
                self.state = State::RecordStart;
                return Some(position);
            }
            self.state = self.after(byte);
            if matches!(self.state, State::RecordStart) {
                return Some(position + 1);
            }
        }
        None
    }

    fn after(&self, byte: u8) -> State {
        let Quoting { quote, escape, delimiter, comment } = self.quoting;
        let is_quote = quote == Some(byte);
        let is_escape = escape == Some(byte) && !is_quote;
        match self.state {
            State::EscapedInPlain => State::Plain,
            State::Quoted if is_escape => State::EscapedInQuoted,
            State::Quoted if is_quote => State::QuoteInQuoted,
            State::Quoted | State::EscapedInQuoted => State::Quoted,
            _ if byte == b'\n' => State::RecordStart,
            _ if byte == b'\r' => State::Return,
            State::Comment => State::Comment,
            State::RecordStart if comment == Some(byte) => State::Comment,
            State::RecordStart | State::FieldStart | State::QuoteInQuoted if is_quote => State::Quoted,
            _ if byte == delimiter => State::FieldStart,
            _ if is_escape => State::EscapedInPlain,
            _ => State::Plain,
        }
    }
}

/// How a file is divided into records. The methods take bytes that begin with a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    /// A record is a line. Only such a file can be read from the middle.
    Lines(Quoting),
    /// A record is a JSON object, which may span lines.
    Objects,
    /// The file is one JSON array. A record is an object with the punctuation before it.
    Array,
}

impl Framing {
    /// Returns the offset just past the first record.
    pub(super) fn first_end(self, bytes: &[u8]) -> Option<usize> {
        match self {
            Framing::Lines(quoting) => Scanner::new(quoting).first_end(bytes),
            Framing::Objects | Framing::Array => object_end(bytes),
        }
    }

    /// Yields the offset just past each complete record.
    pub(super) fn ends(self, bytes: &[u8]) -> impl Iterator<Item = usize> {
        std::iter::successors(self.first_end(bytes), move |end| Some(end + self.first_end(&bytes[*end..])?))
    }

    /// Returns the offset just past the last complete record.
    pub(super) fn last_end(self, bytes: &[u8]) -> Option<usize> {
        let quick = match self {
            Framing::Lines(quoting) => last_line_end(quoting, bytes),
            Framing::Objects | Framing::Array => None,
        };
        quick.or_else(|| self.ends(bytes).last())
    }
}

/// Looks for the end of the last record from behind. Returns `None` if only a full scan can tell.
fn last_line_end(quoting: Quoting, bytes: &[u8]) -> Option<usize> {
    // A final CR may be the first half of a CRLF.
    let line_end = memrchr2(b'\n', b'\r', bytes.strip_suffix(b"\r").unwrap_or(bytes))?;
    let occurs = |byte: Option<u8>| byte.is_some_and(|byte| memchr(byte, bytes).is_some());
    if !occurs(quoting.quote) && !occurs(quoting.escape) {
        return Some(line_end + 1);
    }
    // A single quote behind ordinary text closes a field or is text itself. Either way, no quote is open
    // after it.
    let quote = quoting.quote.filter(|_| !occurs(quoting.comment))?;
    let special = [quote, quoting.escape.unwrap_or(quote), quoting.delimiter, b'\n', b'\r'];
    let closes = |&at: &usize| at > 0 && !special.contains(&bytes[at - 1]) && bytes[at + 1] != quote;
    let start = memrchr_iter(quote, &bytes[..line_end]).find(closes)? + 1;
    Some(start + Framing::Lines(quoting).ends(&bytes[start..]).last()?)
}

fn object_end(bytes: &[u8]) -> Option<usize> {
    let (mut depth, mut in_string) = (0_usize, false);
    let mut bytes = bytes.iter().enumerate();
    while let Some((position, byte)) = bytes.next() {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => _ = bytes.next(),
            _ if in_string => {}
            b'{' => depth += 1,
            b'}' if depth <= 1 => return Some(position + 1),
            b'}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Counts the line ends in `bytes`.
pub(super) fn line_ends(bytes: &[u8]) -> u64 {
    let lone_returns = memchr_iter(b'\r', bytes).filter(|position| bytes.get(position + 1) != Some(&b'\n'));
    (memchr_iter(b'\n', bytes).count() + lone_returns.count()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const CSV: Quoting = Quoting { quote: Some(b'"'), escape: None, delimiter: b',', comment: Some(b'#') };

    fn ends(quoting: Quoting, text: &str) -> Vec<usize> {
        Scanner::new(quoting).ends(text.as_bytes()).collect()
    }

    #[test]
    fn a_quoted_newline_does_not_end_a_record() {
        assert_eq!(ends(CSV, "a,\"b\nc\"\nd\n"), [8, 10]);
        assert_eq!(ends(CSV, "\"a\"\"\n\"\nb\n"), [7, 9]);
        assert_eq!(ends(Quoting::default(), "\"a\nb\"\n"), [3, 6]);
    }

    #[test]
    fn a_quote_inside_a_plain_field_is_text() {
        assert_eq!(ends(CSV, "5\" pipe,x\ny\n"), [10, 12]);
    }

    #[test]
    fn comments_hide_quotes() {
        assert_eq!(ends(CSV, "# it\"s\na\n"), [7, 9]);
    }

    #[test]
    fn escapes_hide_quotes() {
        let quoting = Quoting { escape: Some(b'\\'), ..CSV };
        assert_eq!(ends(quoting, "\"a\\\"\n\",b\n"), [9]);
    }

    #[test]
    fn chunk_boundaries_make_no_difference() {
        let text = b"a,\"b\nc\"\rd\r\n";
        for cut in 0..text.len() {
            let mut scanner = Scanner::new(CSV);
            let mut found: Vec<usize> = scanner.ends(&text[..cut]).collect();
            found.extend(scanner.ends(&text[cut..]).map(|end| cut + end));
            assert_eq!(found, [8, 11], "cut at {cut}");
        }
    }

    proptest::proptest! {
        #[test]
        fn the_search_from_behind_agrees_with_a_full_scan(text in r#"(a"|[a",\\\r\n]){0,16}"#) {
            for escape in [None, Some(b'\\')] {
                let quoting = Quoting { escape, ..CSV };
                assert_eq!(Framing::Lines(quoting).last_end(text.as_bytes()), ends(quoting, &text).pop());
            }
        }
    }
}

//! Finds record boundaries in text files. A record ends at a line end (LF, CRLF or CR) outside quotes.

use std::ops::Range;

use memchr::{memchr, memchr_iter, memchr2_iter, memrchr_iter, memrchr2};
use thalweg_plan::lanes::{self, Window};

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

impl Quoting {
    /// Returns whether no byte has two meanings, as when the delimiter is also the quote.
    pub(crate) fn is_unambiguous(self) -> bool {
        let special = [self.quote, self.escape, self.comment, Some(self.delimiter), Some(b'\n'), Some(b'\r')];
        (0..special.len()).all(|at| special[at].is_none() || !special[..at].contains(&special[at]))
    }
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
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scanner {
    quoting: Quoting,
    state: State,
}

/// What a scanner has met in a chunk.
#[derive(Debug, Default)]
pub(super) struct Found {
    /// The offset just past the last record that ends in the chunk.
    pub last_end: Option<usize>,
    /// Whether a field goes on after its closing quote, which makes its record malformed.
    pub text_after_quote: bool,
}

impl Scanner {
    /// Creates a scanner positioned at the start of a record.
    pub fn new(quoting: Quoting) -> Self {
        Self { quoting, state: State::RecordStart }
    }

    /// Creates a scanner in each state that it may be in at an unknown place of a file.
    pub(super) fn in_every_state(quoting: Quoting) -> Vec<Self> {
        use State::*;
        let mut states = vec![RecordStart, FieldStart, Plain, EscapedInPlain, Comment, Return];
        if quoting.quote.is_some() {
            states.extend([Quoted, QuoteInQuoted, EscapedInQuoted]);
        }
        states.into_iter().map(|state| Self { quoting, state }).collect()
    }

    /// Scans the next chunk from one quote or escape to the next.
    pub(super) fn skim(&mut self, bytes: &[u8]) -> Found {
        let (mut from, mut found) = (0, Found::default());
        let Quoting { quote, escape, .. } = self.quoting;
        let stops = quote.or(escape).map(|one| memchr2_iter(one, escape.unwrap_or(one), bytes));
        // A final CR leaves open where its record ends, so it must not hide the line end before it.
        let Some(final_byte) = bytes.len().checked_sub(1) else { return found };
        for stop in stops.into_iter().flatten().filter(|stop| *stop < final_byte).chain([final_byte]) {
            self.pass(bytes, from..stop, &mut found);
            self.step(bytes, stop, &mut found);
            from = stop + 1;
        }
        found
    }

    /// Consumes a run without quotes and escapes. Only its first and last bytes matter, and its last line end
    /// with the byte after that.
    fn pass(&mut self, bytes: &[u8], mut run: Range<usize>, found: &mut Found) {
        let Some(first) = run.next() else { return };
        self.step(bytes, first, found);
        if self.state == State::Quoted {
            return;
        }
        if let Some(line_end) = memrchr2(b'\n', b'\r', &bytes[run.clone()]) {
            self.step(bytes, run.start + line_end, found);
            run.start += line_end + 1;
        }
        for at in [run.next(), run.next_back()].into_iter().flatten() {
            self.step(bytes, at, found);
        }
    }

    /// Consumes the byte at `at`.
    fn step(&mut self, bytes: &[u8], at: usize, found: &mut Found) {
        if self.state == State::Return && bytes[at] != b'\n' {
            (self.state, found.last_end) = (State::RecordStart, Some(at));
        }
        let follows_quote = self.state == State::QuoteInQuoted;
        self.state = self.after(bytes[at]);
        found.text_after_quote |= follows_quote && self.state == State::Plain && !b" \t".contains(&bytes[at]);
        if self.state == State::RecordStart {
            found.last_end = Some(at + 1);
        }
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
        match self {
            Framing::Lines(quoting) => {
                last_line_end(quoting, bytes).or_else(|| Scanner::new(quoting).skim(bytes).last_end)
            }
            Framing::Objects | Framing::Array => self.ends(bytes).last(),
        }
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
    Some(start + Scanner::new(quoting).skim(&bytes[start..]).last_end?)
}

fn object_end(bytes: &[u8]) -> Option<usize> {
    let (mut depth, mut in_string, mut is_escaped) = (0_usize, false, false);
    for at in (0..bytes.len()).step_by(Window::BYTES) {
        let window = Window::of(&bytes[at..]);
        let mut escaped = u64::from(std::mem::take(&mut is_escaped));
        for place in lanes::places(window.equal(b'\\')) {
            if escaped >> place & 1 == 0 {
                escaped |= 2 << place;
                is_escaped = place == Window::BYTES - 1;
            }
        }
        let strings = lanes::quoted(window.equal(b'"') & !escaped, in_string);
        in_string = strings >> 63 == 1;
        for place in lanes::places((window.equal(b'{') | window.equal(b'}')) & !strings & !escaped) {
            match bytes[at + place] {
                b'{' => depth += 1,
                _ if depth <= 1 => return Some(at + place + 1),
                _ => depth -= 1,
            }
        }
    }
    None
}

/// Copies Kafka records into one text, with a line end behind each, and returns where they are in it.
pub(super) fn joined<'a>(records: impl Iterator<Item = &'a [u8]> + Clone) -> (Vec<u8>, Vec<Range<usize>>) {
    let mut text = Vec::with_capacity(records.clone().map(|record| record.len() + 1).sum());
    let ranges = records.map(|record| {
        let start = text.len();
        text.extend_from_slice(record);
        text.push(b'\n');
        start..start + record.len()
    });
    let ranges = ranges.collect();
    (text, ranges)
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
        #![proptest_config(proptest::test_runner::Config::with_cases(2000))]

        #[test]
        fn skipping_agrees_with_a_full_scan(text in r#"(aa|[a",#\\\r\n]){0,16}"#) {
            for (quote, escape) in [(CSV.quote, None), (CSV.quote, Some(b'\\')), (None, Some(b'\\')), (None, None)] {
                for mut skipping in Scanner::in_every_state(Quoting { quote, escape, ..CSV }) {
                    let mut full = skipping.clone();
                    assert_eq!(skipping.skim(text.as_bytes()).last_end, full.ends(text.as_bytes()).last());
                    assert_eq!(skipping, full);
                }
            }
        }

        #[test]
        fn an_object_ends_where_serde_says(key in r#"[a{}"\\]{0,70}"#, value in r#"[a{}"\\]{0,70}"#) {
            let object = serde_json::json!({ key: { "k": value } }).to_string();
            assert_eq!(object_end(format!("{object},{object}").as_bytes()), Some(object.len()));
            assert_eq!(object_end(&object.as_bytes()[..object.len() - 1]), None);
        }

        #[test]
        fn the_search_from_behind_agrees_with_a_full_scan(text in r#"(a"|[a",\\\r\n]){0,16}"#) {
            for escape in [None, Some(b'\\')] {
                let quoting = Quoting { escape, ..CSV };
                assert_eq!(Framing::Lines(quoting).last_end(text.as_bytes()), ends(quoting, &text).pop());
            }
        }
    }
}

//! Finds record boundaries in text files. A record ends at a newline outside quotes.

/// The syntax that decides whether a newline ends a record. With the default, every newline does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Quoting {
    /// Encloses a field. A doubled quote inside a quoted field is a literal quote.
    pub quote: Option<u8>,
    /// Makes the next byte in a quoted field literal.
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
    Escaped,
    Comment,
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
        bytes.iter().enumerate().filter_map(|(position, byte)| self.step(*byte).then_some(position + 1))
    }

    /// Returns the offset just past the first record that ends in the chunk, and scans no further.
    pub fn first_end(&mut self, bytes: &[u8]) -> Option<usize> {
        self.ends(bytes).next()
    }

    /// Advances by one byte and returns whether it ends a record.
    fn step(&mut self, byte: u8) -> bool {
        let Quoting { quote, escape, delimiter, comment } = self.quoting;
        let quote_is = quote == Some(byte);
        self.state = match self.state {
            State::Escaped => State::Quoted,
            State::Quoted if escape == Some(byte) && escape != quote => State::Escaped,
            State::Quoted if quote_is => State::QuoteInQuoted,
            State::Quoted => State::Quoted,
            State::QuoteInQuoted if quote_is => State::Quoted,
            _ if byte == b'\n' => {
                self.state = State::RecordStart;
                return true;
            }
            State::Comment => State::Comment,
            State::RecordStart if comment == Some(byte) => State::Comment,
            State::RecordStart | State::FieldStart if quote_is => State::Quoted,
            _ if byte == delimiter => State::FieldStart,
            _ => State::Plain,
        };
        false
    }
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
        let text = b"a,\"b\nc\"\nd\n";
        for cut in 0..text.len() {
            let mut scanner = Scanner::new(CSV);
            let mut found: Vec<usize> = scanner.ends(&text[..cut]).collect();
            found.extend(scanner.ends(&text[cut..]).map(|end| cut + end));
            assert_eq!(found, [8, 10], "cut at {cut}");
        }
    }
}

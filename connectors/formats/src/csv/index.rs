//! Finds the fields of regular CSV records, 64 bytes at a time.
//!
//! In a regular record, quotes enclose whole fields, no escape hides a special byte, and the number of fields
//! is right. The index ends before any other record, which the `Splitter` then reads or refuses.

use std::ops::Range;

use thalweg_plan::lanes::{self, Window};

use super::options::CsvOptions;
use crate::{records::Quoting, scalar::Cell};

/// An index is full at this many fields or bytes, so that the text is still in the cache for each column.
const FIELDS_MAX: usize = 4096;
const BYTES_MAX: usize = 64 << 10;
/// The separators of a window are listed in groups of this size, to save a branch for each.
const GROUP: usize = 12;

/// The places of the fields of some records.
#[derive(Debug)]
pub struct Index {
    quoting: Quoting,
    /// All bits are set if a line end within quotes is irregular, and none otherwise.
    single_lines: u64,
    width: usize,
    empty_is_record: bool,
    /// Where each field starts. It ends one byte before the next. Only the first `used` entries count.
    starts: Vec<usize>,
    used: usize,
    /// For each record, the number of its first field.
    records: Vec<usize>,
    /// For each field up to the last such, whether it has an escape or a doubled quote.
    is_escaped: Vec<bool>,
}

/// What a window's last byte means for the next window. The numbers are 0 or 1.
#[derive(Default)]
struct Carry {
    is_quoted: bool,
    /// Whether the byte is neither a separator nor a closing quote, so that no quote may open after it.
    text: u64,
    closing: u64,
    escape: u64,
}

/// The bytes of a window that matter, up to the first irregular one.
struct Marks {
    separators: u64,
    line_ends: u64,
    escapes: u64,
    is_regular: bool,
}

impl Index {
    /// Returns `None` for a dialect in which one byte has two meanings, or whose spaces need the `Splitter`.
    pub fn new(options: &CsvOptions, width: usize, empty_is_record: bool) -> Option<Self> {
        let (starts, records, is_escaped) = Default::default();
        let (quoting, single_lines) = (options.quoting(), if options.multi_line { 0 } else { !0 });
        let index =
            Self { quoting, single_lines, width, empty_is_record, starts, used: 0, records, is_escaped };
        (quoting.is_unambiguous() && !options.trims_spaces && !options.ignores_blank_rows).then_some(index)
    }

    pub fn records(&self) -> usize {
        self.records.len()
    }

    pub fn is_full(&self) -> bool {
        self.used >= FIELDS_MAX
    }

    pub fn clear(&mut self) {
        self.used = 0;
        self.records.clear();
        self.is_escaped.clear();
    }

    /// Fills `cells` with the field at `position` of each record, without its quotes. One with escapes is
    /// `Cell::Other`.
    pub fn find_cells(&self, text: &[u8], position: usize, cells: &mut Vec<Cell>) {
        let (starts, quote) = (&self.starts[position..], self.quoting.quote.map_or(u16::MAX, u16::from));
        cells.clear();
        cells.extend(self.records.iter().map(move |&first| {
            let (end, start) = (starts[first + 1] - 1, starts[first]);
            let quotes = usize::from(u16::from(text[start]) == quote);
            Cell::Text { start: start + quotes, end: end - quotes }
        }));
        if !self.is_escaped.is_empty() {
            for (cell, first) in cells.iter_mut().zip(&self.records) {
                if self.is_escaped.get(first + position) == Some(&true) {
                    *cell = Cell::Other;
                }
            }
        }
    }

    /// Returns the place of the field at `position` of one record, with any quotes around it.
    pub fn written(&self, record: usize, position: usize) -> Range<usize> {
        let field = self.records[record] + position;
        self.starts[field]..self.starts[field + 1] - 1
    }

    /// Adds `text[range]` if it is exactly one regular record with its line end.
    pub fn add_one(&mut self, text: &[u8], range: Range<usize>) -> bool {
        let before = self.records.len();
        let is_one = self.add(text, range.clone()) == range.end && self.records.len() == before + 1;
        self.records.truncate(before + usize::from(is_one));
        is_one
    }

    /// Adds some of the records that `text[range]` begins with, and returns the offset behind them.
    pub fn add(&mut self, text: &[u8], range: Range<usize>) -> usize {
        let (mut carry, mut line) = (Carry::default(), self.used);
        let (first_line, fields_max) = (line, self.used + FIELDS_MAX);
        self.list(range.start, 1);
        'windows: for at in range.clone().step_by(Window::BYTES) {
            let marks = self.marks(&text[at..], range.end - at, &mut carry);
            let current = self.used - 1;
            let field_at = |place: usize| current + (marks.separators & !(!0 << place)).count_ones() as usize;
            self.list(at + 1, marks.separators);
            for field in lanes::places(marks.escapes).map(field_at) {
                self.is_escaped.resize(field + 1, false);
                self.is_escaped[field] = true;
            }
            for last in lanes::places(marks.line_ends).map(field_at) {
                if !self.add_line(text, line, last) {
                    break 'windows;
                }
                line = last + 1;
            }
            let is_full = self.used >= fields_max || at - range.start >= BYTES_MAX;
            if !marks.is_regular || is_full && line > first_line {
                break;
            }
        }
        let end = self.starts[line];
        end + usize::from(end < range.end && line > first_line && is_within_crlf(text, end))
    }

    /// Looks at the first `bytes` of `text`, but at no more than a window.
    #[inline(always)]
    fn marks(&self, text: &[u8], bytes: usize, carry: &mut Carry) -> Marks {
        let window = Window::of(text);
        let find = |byte: Option<u8>| byte.map_or(0, |byte| window.equal(byte));
        let line_ends = window.equal(b'\n') | window.equal(b'\r');
        let (breaks, quotes) = (line_ends | window.equal(self.quoting.delimiter), find(self.quoting.quote));
        let escapes = find(self.quoting.escape);

        let quoted = lanes::quoted(quotes, carry.is_quoted);
        let (separators, opening, closing) = (breaks & !quoted, quotes & quoted, quotes & !quoted);
        let plain = !(separators | closing);
        let after_closing = closing << 1 | carry.closing;
        let irregular = opening & (plain << 1 | carry.text)
            | after_closing & !(separators | opening)
            | (escapes << 1 | carry.escape) & (breaks | quotes | escapes)
            | line_ends & quoted & self.single_lines
            | (!0_u64).unbounded_shl(bytes.min(Window::BYTES) as u32);
        *carry = Carry {
            is_quoted: quoted >> 63 == 1,
            text: plain >> 63,
            closing: closing >> 63,
            escape: escapes >> 63,
        };

        let regular = !irregular & irregular.wrapping_sub(1);
        Marks {
            separators: separators & regular,
            line_ends: separators & line_ends & regular,
            escapes: (escapes | opening & after_closing) & regular,
            is_regular: irregular == 0,
        }
    }

    /// Appends `offset` plus the place of each bit to `starts`.
    #[inline(always)]
    fn list(&mut self, offset: usize, mut bits: u64) {
        let room = self.used..self.used + Window::BYTES.next_multiple_of(GROUP);
        if self.starts.len() < room.end {
            self.starts.resize(2 * room.end, 0);
        }
        self.used += bits.count_ones() as usize;
        for group in self.starts[room].as_chunks_mut::<GROUP>().0 {
            for start in group {
                *start = offset + bits.trailing_zeros() as usize;
                bits &= bits.wrapping_sub(1);
            }
            if bits == 0 {
                break;
            }
        }
    }

    /// Takes the line with the fields `first..=last` as a record, or skips it. Returns whether it is regular.
    #[inline(always)]
    fn add_line(&mut self, text: &[u8], first: usize, last: usize) -> bool {
        let (start, fields) = (self.starts[first], last + 1 - first);
        let ends_empty = self.starts[last + 1] - self.starts[last] == 1;
        if fields == 1 && ends_empty {
            return !self.empty_is_record || is_within_crlf(text, start);
        }
        let fits = fields == self.width || fields == self.width + 1 && ends_empty;
        let is_regular = fits && self.quoting.comment != Some(text[start]);
        if is_regular {
            self.records.push(first);
        }
        is_regular
    }
}

fn is_within_crlf(text: &[u8], at: usize) -> bool {
    at > 0 && text[at - 1..].starts_with(b"\r\n")
}

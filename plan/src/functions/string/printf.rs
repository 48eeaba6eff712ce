//! `PRINTF`. It supports the conversions of Java's `Formatter` that apply to SQL values
//! (`%s %d %x %o %f %e %g %c %b %n %%`), with argument indexes, flags, width and precision.

use std::iter::repeat_n;

use arrow::{
    array::{Array, ArrayRef, AsArray, StringViewArray},
    datatypes::DataType,
};
use datafusion::common::Result;

use super::digits::Digits;
use crate::functions::{
    argument::{Call, texts},
    conversion::Writer,
    zone::Zone,
};

/// A longer result is NULL, so that a width or precision in the data cannot exhaust the memory.
const RESULT_BYTES_MAX: usize = 1 << 20;

/// Implements `PRINTF(format, value, ...)`. Returns NULL if the format does not match the values.
pub fn printf(call: &Call) -> Result<ArrayRef> {
    let format = call.text(0)?;
    let values =
        (1..call.count()).map(|index| Values::of(&call.column(index)?)).collect::<Result<Vec<_>>>()?;
    texts(call.rows, |row, out| {
        Ok(format.get(row).and_then(|format| write_format(format, &values, row, out)))
    })
}

/// An argument column as strings, with its original type.
struct Values {
    text: StringViewArray,
    data_type: DataType,
}

impl Values {
    fn of(column: &ArrayRef) -> Result<Self> {
        let text = match column.data_type().is_floating() {
            true => Writer::of(column, Zone::UTC)?.write_all()?,
            false => arrow::compute::cast(column, &DataType::Utf8View)?,
        };
        Ok(Values { text: text.as_string_view().clone(), data_type: column.data_type().clone() })
    }
}

fn write_format(mut format: &str, values: &[Values], row: usize, out: &mut String) -> Option<()> {
    let (mut unused, mut previous) = (values.iter(), None);
    while let Some((literal, rest)) = format.split_once('%') {
        out.push_str(literal);
        let (directive, rest) = Directive::parse(rest)?;
        format = rest;
        let text = match directive.conversion {
            '%' => "%".to_owned(),
            'n' => "\n".to_owned(),
            _ => {
                let column: &Values = match directive.index {
                    _ if directive.has('<') => previous?,
                    Some(index) => values.get(index.checked_sub(1)?)?,
                    None => unused.next()?,
                };
                previous = Some(column);
                directive
                    .format(column.text.is_valid(row).then(|| column.text.value(row)), &column.data_type)?
            }
        };
        directive.pad(&text, out);
        if out.len() > RESULT_BYTES_MAX {
            return None;
        }
    }
    out.push_str(format);
    Some(())
}

/// One format specifier, `%[index$][flags][width][.precision]conversion`.
struct Directive<'a> {
    index: Option<usize>,
    flags: &'a str,
    width: usize,
    precision: Option<usize>,
    conversion: char,
}

impl<'a> Directive<'a> {
    /// Parses the text after a `%`, and returns the rest of it too.
    fn parse(text: &'a str) -> Option<(Self, &'a str)> {
        let number = |digits: &str| digits.parse().ok().filter(|number| *number <= RESULT_BYTES_MAX);
        let (end, conversion) = text.char_indices().find(|(_, c)| c.is_ascii_alphabetic() || *c == '%')?;
        let (index, options) = match text[..end].split_once('$') {
            Some((index, options)) => (Some(number(index)?), options),
            None => (None, &text[..end]),
        };
        let (options, precision) = match options.split_once('.') {
            Some((options, precision)) => (options, Some(number(precision)?)),
            None => (options, None),
        };
        let (flags, width) =
            options.split_at(options.find(|c| !"-#+ 0,(<".contains(c)).unwrap_or(options.len()));
        let width = if width.is_empty() { 0 } else { number(width)? };
        Some((Self { index, flags, width, precision, conversion }, &text[end + 1..]))
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    fn format(&self, value: Option<&str>, data_type: &DataType) -> Option<String> {
        let cut = |text: &str| text.chars().take(self.precision.unwrap_or(usize::MAX)).collect::<String>();
        let text = match (self.conversion, value) {
            ('b' | 'B', None) => cut("false"),
            ('b' | 'B', Some(_)) if *data_type != DataType::Boolean => cut("true"),
            (_, None) => cut("null"),
            ('s' | 'S' | 'b' | 'B', Some(value)) => cut(value),
            (_, Some(value)) if data_type.is_integer() => {
                self.integer(value, data_type.primitive_width()?)?
            }
            (_, Some(value)) if data_type.is_numeric() => self.real(value, data_type)?,
            _ => return None,
        };
        Some(if self.conversion.is_ascii_uppercase() { text.to_uppercase() } else { text })
    }

    fn integer(&self, value: &str, bytes: usize) -> Option<String> {
        let bits = value.parse::<i64>().ok()?.cast_unsigned() & (u64::MAX >> (64 - 8 * bytes));
        let radix = |prefix| if self.has('#') { prefix } else { "" };
        Some(match self.conversion {
            'd' => self.signed(value, value.trim_start_matches('-')),
            'x' | 'X' => self.zero_filled(radix("0x"), &format!("{bits:x}"), ""),
            'o' => self.zero_filled(radix("0"), &format!("{bits:o}"), ""),
            'c' | 'C' => char::from_u32(value.parse().ok()?)?.into(),
            _ => return None,
        })
    }

    fn real(&self, value: &str, data_type: &DataType) -> Option<String> {
        let precision = self.precision.unwrap_or(6) as i64;
        let digits = match data_type {
            DataType::Float32 => Digits::parse(&format!("{:E}", f64::from(value.parse::<f32>().ok()?))),
            _ => Digits::parse(value),
        };
        let digits = match self.conversion {
            'f' => digits.map(|digits| digits.fixed(precision)),
            'e' | 'E' => digits.map(|digits| digits.scientific(precision)),
            'g' | 'G' => digits.map(|digits| digits.general(precision.max(1))),
            _ => return None,
        };
        Some(digits.map_or_else(|| value.to_owned(), |digits| self.signed(value, &digits)))
    }

    /// Groups `digits` and gives them the sign of `value`.
    fn signed(&self, value: &str, digits: &str) -> String {
        let (before, after) = match value.starts_with('-') {
            true if self.has('(') => ("(", ")"),
            true => ("-", ""),
            false if self.has('+') => ("+", ""),
            false if self.has(' ') => (" ", ""),
            false => ("", ""),
        };
        let mut digits = digits.to_owned();
        if self.has(',') {
            let whole = digits.find(['.', 'e']).unwrap_or(digits.len());
            (1..whole).rev().skip(2).step_by(3).for_each(|at| digits.insert(at, ','));
        }
        self.zero_filled(before, &digits, after)
    }

    fn zero_filled(&self, before: &str, digits: &str, after: &str) -> String {
        let width = if self.has('0') && !self.has('-') { self.width } else { 0 };
        let zeros = "0".repeat(width.saturating_sub(before.len() + digits.len() + after.len()));
        [before, &zeros, digits, after].concat()
    }

    fn pad(&self, text: &str, out: &mut String) {
        let spaces = repeat_n(' ', self.width.saturating_sub(text.chars().count()));
        match self.has('-') {
            true => out.extend(text.chars().chain(spaces)),
            false => out.extend(spaces.chain(text.chars())),
        }
    }
}

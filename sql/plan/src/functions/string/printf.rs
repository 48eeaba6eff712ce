//! `PRINTF`. It supports the conversions of Java's `Formatter` that apply to SQL values
//! (`%s %d %x %o %f %e %g %c %b %n %%`), with argument indexes, flags, width and precision.

use std::{borrow::Cow, iter::repeat_n};

use arrow::{
    array::{Array, ArrayRef, AsArray, Float64Array, StringViewArray},
    datatypes::DataType,
};
use datafusion::common::Result;

use super::digits::Digits;
use crate::functions::{
    argument::{Call, texts},
    characters::{length, split_after},
    conversion::Writer,
    exact::Rounding,
    numerals::push_decimal,
    prepared::Prepared,
    shortest::round_small,
    zone::Zone,
};

/// A longer result is NULL, so that a width or precision in the data cannot exhaust the memory.
const RESULT_BYTES_MAX: usize = 1 << 20;

/// Implements `PRINTF(format, value, ...)`. Returns NULL if the format does not match the values.
pub fn printf(call: &Call) -> Result<ArrayRef> {
    let mut formats = Prepared::new(call.text(0)?);
    let values =
        (1..call.count()).map(|index| Values::of(&call.column(index)?)).collect::<Result<Vec<_>>>()?;
    texts(call.rows, |row, out| {
        Ok(formats.get(row, Format::parse).and_then(|format| format.as_ref()?.write(&values, row, out)))
    })
}

/// An argument column as strings, with its original type.
struct Values {
    text: StringViewArray,
    doubles: Option<Float64Array>,
    data_type: DataType,
}

impl Values {
    fn of(column: &ArrayRef) -> Result<Self> {
        let text = match column.data_type().is_floating() || column.data_type().is_integer() {
            true => Writer::of(column, Zone::UTC)?.write_all()?,
            false => arrow::compute::cast(column, &DataType::Utf8View)?,
        };
        Ok(Values {
            text: text.as_string_view().clone(),
            doubles: column.as_primitive_opt().cloned(),
            data_type: column.data_type().clone(),
        })
    }
}

/// A parsed format: each directive with the literal before it, and the literal at the end.
struct Format<'a> {
    parts: Vec<(&'a str, Directive<'a>)>,
    end: &'a str,
}

impl<'a> Format<'a> {
    fn parse(mut text: &'a str) -> Option<Self> {
        let mut parts = Vec::new();
        while let Some((literal, rest)) = text.split_once('%') {
            let (directive, rest) = Directive::parse(rest)?;
            parts.push((literal, directive));
            text = rest;
        }
        Some(Self { parts, end: text })
    }

    fn write(&self, values: &[Values], row: usize, out: &mut String) -> Option<()> {
        let (mut unused, mut previous) = (values.iter(), None);
        for (literal, directive) in &self.parts {
            out.push_str(literal);
            let text = match directive.conversion {
                '%' => "%".into(),
                'n' => "\n".into(),
                _ => {
                    let column: &Values = match directive.index {
                        _ if directive.has('<') => previous?,
                        Some(index) => values.get(index.checked_sub(1)?)?,
                        None => unused.next()?,
                    };
                    previous = Some(column);
                    let value = column.text.is_valid(row).then(|| column.text.value(row));
                    let double = column.doubles.as_ref().zip(value).map(|(doubles, _)| doubles.value(row));
                    let plain = double.and_then(|double| directive.plain_fixed(double));
                    plain.map(Cow::from).or_else(|| directive.format(value, &column.data_type))?
                }
            };
            directive.pad(&text, out);
            if out.len() > RESULT_BYTES_MAX {
                return None;
            }
        }
        out.push_str(self.end);
        Some(())
    }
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
        self.flags.chars().any(|known| known == flag)
    }

    fn format<'v>(&self, value: Option<&'v str>, data_type: &DataType) -> Option<Cow<'v, str>> {
        let cut = |text: &'v str| Cow::from(split_after(text, self.precision.unwrap_or(usize::MAX)).0);
        let text = match (self.conversion, value) {
            ('b' | 'B', None) => cut("false"),
            ('b' | 'B', Some(_)) if *data_type != DataType::Boolean => cut("true"),
            (_, None) => cut("null"),
            ('s' | 'S' | 'b' | 'B', Some(value)) => cut(value),
            ('d', Some(value)) if data_type.is_signed_integer() && self.flags.is_empty() => value.into(),
            (_, Some(value)) if data_type.is_integer() => {
                self.integer(value, data_type.primitive_width()?)?.into()
            }
            (_, Some(value)) if data_type.is_numeric() => self.real(value, data_type)?.into(),
            _ => return None,
        };
        Some(if self.conversion.is_ascii_uppercase() { text.to_uppercase().into() } else { text })
    }

    /// Formats as `%f` without flags does, if the result has so few digits that [`Digits`] are not needed.
    fn plain_fixed(&self, value: f64) -> Option<String> {
        let decimals =
            (self.conversion == 'f' && self.flags.is_empty()).then(|| self.precision.unwrap_or(6))?;
        let unscaled = round_small(value.abs(), decimals as i64, Rounding::HalfUp)?;
        let mut text = String::with_capacity(32);
        text.extend(value.is_sign_negative().then_some('-'));
        push_decimal(unscaled.into(), decimals, &mut text);
        Some(text)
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
        let spaces = repeat_n(' ', if self.width > 0 { self.width.saturating_sub(length(text)) } else { 0 });
        if self.has('-') {
            out.push_str(text);
            out.extend(spaces);
        } else {
            out.extend(spaces);
            out.push_str(text);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, sample::select};

    use super::*;
    use crate::functions::conversion::write_double;

    proptest! {
        #[test]
        fn few_decimals_look_as_from_digits(whole in -99_999..99_999, exponent in -12..12, decimals in 0..24, odd in select(vec![-0.0, f64::NAN, f64::INFINITY, 1e-300])) {
            let format = format!(".{decimals}f");
            let (directive, _) = Directive::parse(&format).expect("a directive");
            for value in [format!("{whole}5e{exponent}").parse()?, f64::from(whole) / 7.0, odd] {
                let mut text = String::new();
                write_double(value, &mut text);
                if let Some(plain) = directive.plain_fixed(value) {
                    prop_assert_eq!(Some(plain), directive.real(&text, &DataType::Float64));
                }
            }
        }
    }
}

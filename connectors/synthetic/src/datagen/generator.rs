//! Generates the values of one `datagen` column, or of a field, element, key or value within it.
//!
//! A value depends only on the column's name and seed and on the row number. A table therefore has the same
//! rows in every run and at every parallelism.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{
        ArrayRef, BooleanArray, Float64Array, Int64Array, ListArray, StringArray, StructArray,
        Time32SecondArray,
    },
    buffer::{NullBuffer, OffsetBuffer},
    compute::{CastOptions, cast_with_options},
    datatypes::{DataType, Field},
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::{OptionSpec, TableOptions, ValueType, option},
};
use thalweg_formats::schema::{children, type_text};
use thalweg_graph::options::Value as _;

use super::maps::with_distinct_keys;
use crate::random::{Sequence, fraction, mix};

/// The per-column options, written as `fields.<column>.<name>`.
pub const COLUMN_OPTIONS: &[OptionSpec] = &[
    option("kind", ValueType::OneOf(&["random", "sequence"]), "How values are generated. Default: `random`"),
    option("min", ValueType::Text, "Bounds of random numbers. Default: the type's range"),
    option("max", ValueType::Text, "Bounds of random numbers. Default: the type's range"),
    option("start", ValueType::Text, "Inclusive bounds, required for a sequence"),
    option("end", ValueType::Text, "Inclusive bounds, required for a sequence"),
    option(
        "length",
        ValueType::Number,
        "Length of strings and bytes. For arrays, maps and multisets the default is 3. Default: 100",
    ),
    option("var-len", ValueType::Bool, "Vary the length from 1 to `length`. Default: `false`"),
    option("null-rate", ValueType::Text, "Fraction of NULL values. Default: 0"),
    option("max-past", ValueType::Duration, "How far before 2024-01-01 timestamps may be. Default: 365 days"),
    option("seed", ValueType::Number, "The column's random seed. Default: 0"),
];

/// The default string length, the same as in Flink.
const DEFAULT_LENGTH: u64 = 100;
/// The longest string that Arrow holds.
const LENGTH_MAX: u64 = i32::MAX as u64;
/// The default length of arrays and maps, the same as in Flink.
const DEFAULT_ELEMENTS: u64 = 3;
/// The largest count of an element in a multiset, the same as in Flink.
const MULTISET_COUNT_MAX: i64 = 10;
/// Keeps the elements in a batch of 8,192 rows within Arrow's 32-bit offsets.
const COLLECTION_BYTES_MAX: u64 = 128 << 10;
/// The default `max-past`: how far before 2024-01-01 (`BASE_MS`) a timestamp may be.
const DEFAULT_PAST_MS: u64 = 365 * 86_400_000;
const BASE_MS: i64 = 1_704_067_200_000;

#[derive(Debug, Clone)]
pub(super) struct Generator {
    random: Sequence,
    null_rate: f64,
    values: Values,
}

#[derive(Debug, Clone)]
enum Values {
    Sequence {
        start: i64,
        end: i64,
    },
    Integers {
        min: i64,
        max: i64,
    },
    Floats {
        min: f64,
        max: f64,
    },
    /// Values between `min` and `max`, rounded down to `scale` digits.
    Decimals {
        min: f64,
        max: f64,
        scale: i32,
    },
    Booleans,
    Strings {
        length: u64,
        var_len: bool,
    },
    Timestamps {
        past_ms: u64,
    },
    Dates,
    Times,
    Rows(Vec<Generator>),
    /// Arrays, whose one part is the element, or maps, whose parts are the key and the value.
    Collections {
        length: u64,
        parts: Vec<Generator>,
    },
}

impl Generator {
    pub(super) fn of(field: &Field, options: TableOptions<'_>) -> Result<Self> {
        Self::new(field, &ColumnOptions { name: field.name(), options, outer_seed: None })
    }

    fn new(field: &Field, column: &ColumnOptions<'_>) -> Result<Self> {
        let values = match column.text("kind").unwrap_or("random") {
            kind if kind.eq_ignore_ascii_case("sequence") => column.sequence(field.data_type())?,
            _ => column.random(field.data_type())?,
        };
        let null_rate = column.number("null-rate", 0.0)?;
        if !(0.0..=1.0).contains(&null_rate) {
            return Err(column.invalid("null-rate", "a number from 0 to 1"));
        }
        if null_rate > 0.0 && column.outer_seed.is_some() && !field.is_nullable() {
            return Err(column.invalid("null-rate", "0 for a map's key, and for a type that is NOT NULL"));
        }
        Ok(Self { random: Sequence::named(column.seed(), column.name), null_rate, values })
    }

    /// Returns the length of the sequence, or `None` for a random column.
    pub(super) fn rows(&self) -> Option<u64> {
        match self.values {
            Values::Sequence { start, end } => {
                Some(end.saturating_sub(start).unsigned_abs().saturating_add(1))
            }
            _ => None,
        }
    }

    /// Generates the values for the given ranges of row numbers.
    pub(super) fn column(&self, field: &Field, numbers: &[Range<u64>]) -> Result<ArrayRef> {
        let random = |row: u64| self.random.at(row);
        let fraction = |row: u64| fraction(random(row));
        let is_null =
            |row: u64| self.null_rate > 0.0 && crate::random::fraction(mix(random(row))) < self.null_rate;
        let rows = || numbers.iter().cloned().flatten().map(|row| (!is_null(row)).then_some(row));
        let plain: ArrayRef = match &self.values {
            Values::Sequence { start, .. } => Arc::new(
                rows().map(|row| row.map(|row| start.wrapping_add(row as i64))).collect::<Int64Array>(),
            ),
            Values::Integers { min, max } => {
                let span = (*max as i128 - *min as i128 + 1) as u128;
                let value = |row| (*min as i128 + (u128::from(random(row)) % span) as i128) as i64;
                Arc::new(rows().map(|row| row.map(value)).collect::<Int64Array>())
            }
            Values::Floats { min, max } => Arc::new(
                rows().map(|row| row.map(|row| min + fraction(row) * (max - min))).collect::<Float64Array>(),
            ),
            Values::Decimals { min, max, scale } => {
                let factor = 10f64.powi(*scale);
                let value = |row| {
                    format!(
                        "{:.*}",
                        *scale as usize,
                        ((min + fraction(row) * (max - min)) * factor).floor() / factor
                    )
                };
                Arc::new(rows().map(|row| row.map(value)).collect::<StringArray>())
            }
            Values::Booleans => {
                Arc::new(rows().map(|row| row.map(|row| random(row) & 1 == 1)).collect::<BooleanArray>())
            }
            Values::Strings { length, var_len } => {
                let value = |row| text(random(row), *length, *var_len);
                Arc::new(rows().map(|row| row.map(value)).collect::<StringArray>())
            }
            Values::Timestamps { past_ms } => {
                let value = |row| BASE_MS - (random(row) % past_ms.max(&1)) as i64;
                let milliseconds = rows().map(|row| row.map(value)).collect::<Int64Array>();
                let instants = DataType::Timestamp(arrow::datatypes::TimeUnit::Millisecond, None);
                cast(field, &(Arc::new(milliseconds) as ArrayRef), &instants)?
            }
            Values::Dates => {
                let value = |row| (BASE_MS / 86_400_000 - (random(row) % 365) as i64) as i32;
                let days = rows().map(|row| row.map(value)).collect::<arrow::array::Date32Array>();
                Arc::new(days)
            }
            Values::Times => {
                // Whole seconds fit every precision.
                let value = |row| (random(row) % 86_400) as i32;
                Arc::new(rows().map(|row| row.map(value)).collect::<Time32SecondArray>())
            }
            Values::Rows(parts) => {
                let nulls = NullBuffer::from_iter(rows().map(|row| row.is_some()));
                let columns = nested_columns(parts, field, numbers)?;
                let count = nulls.len();
                let fields = children(field.data_type()).into();
                let values = StructArray::try_new_with_length(fields, columns, Some(nulls), count);
                Arc::new(values.map_err(|error| Error::Rows(error.into()))?)
            }
            Values::Collections { length, parts } => collections(field, parts, *length, rows().collect())?,
        };
        cast(field, &plain, field.data_type())
    }
}

impl Values {
    /// Returns about how large one value is.
    fn bytes(&self) -> u64 {
        let sum =
            |parts: &[Generator]| parts.iter().map(|part| part.values.bytes()).fold(0, u64::saturating_add);
        match self {
            Values::Strings { length, .. } => (*length).max(8),
            Values::Rows(parts) => sum(parts).max(8),
            Values::Collections { length, parts } => length.saturating_mul(sum(parts)).max(8),
            _ => 8,
        }
    }
}

/// Returns the names under which the parts of the value `name` take their options.
pub(super) fn nested_names(name: &str, data_type: &DataType, options: TableOptions<'_>) -> Vec<String> {
    let parts = match data_type {
        DataType::Struct(fields) => fields.iter().map(|field| field.name().as_str()).collect(),
        DataType::List(_) => vec!["element"],
        DataType::Map(..) if is_multiset(name, data_type, options) => vec!["element", "value"],
        DataType::Map(..) => vec!["key", "value"],
        _ => Vec::new(),
    };
    parts.into_iter().map(|part| format!("{name}.{part}")).collect()
}

/// A multiset has the type `MAP<T, INT NOT NULL>`, so only options tell such a map from it.
fn is_multiset(name: &str, data_type: &DataType, options: TableOptions<'_>) -> bool {
    let (DataType::Map(..), [_, count]) = (data_type, children(data_type)) else { return false };
    let prefixes = ["key", "value"].map(|part| format!("fields.{name}.{part}."));
    *count.data_type() == DataType::Int32
        && !count.is_nullable()
        && !options.keys().any(|option| prefixes.iter().any(|prefix| option.starts_with(prefix)))
}

fn nested_columns(parts: &[Generator], field: &Field, numbers: &[Range<u64>]) -> Result<Vec<ArrayRef>> {
    parts.iter().zip(children(field.data_type())).map(|(part, field)| part.column(field, numbers)).collect()
}

/// Generates an array or a map for each row number, or NULL.
fn collections(field: &Field, parts: &[Generator], length: u64, rows: Vec<Option<u64>>) -> Result<ArrayRef> {
    // Without its highest bit, a first number leaves room for the others.
    let firsts = rows.iter().flatten().map(|row| row.wrapping_mul(length) & (u64::MAX >> 1));
    let mut columns =
        nested_columns(parts, field, &Vec::from_iter(firsts.map(|first| first..first + length)))?;
    let offsets = OffsetBuffer::from_lengths(rows.iter().map(|row| row.map_or(0, |_| length as usize)));
    let nulls = Some(rows.iter().map(Option::is_some).collect());
    let values = match field.data_type() {
        DataType::Map(entries, _) => with_distinct_keys(entries, &offsets, &columns, nulls),
        list => ListArray::try_new(Arc::clone(&children(list)[0]), offsets, columns.remove(0), nulls)
            .map(|lists| Arc::new(lists) as ArrayRef),
    };
    values.map_err(|error| Error::Rows(error.into()))
}

fn cast(field: &Field, values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    let strict = CastOptions { safe: false, ..Default::default() };
    cast_with_options(values, to, &strict).map_err(|error| {
        Error::Invalid(format!("a value of `datagen` does not fit column `{}`: {error}", field.name()))
    })
}

fn text(mut random: u64, length: u64, var_len: bool) -> String {
    let length = if var_len { random % length.max(1) + 1 } else { length };
    let mut letters = vec![0; length.next_multiple_of(16) as usize];
    for chunk in letters.as_chunks_mut().0 {
        random = mix(random);
        *chunk = hex_digits(random);
    }
    letters.truncate(length as usize);
    String::from_utf8(letters).expect("hexadecimal digits are ASCII")
}

/// Returns the digits of a number, lowest first. Texts of 100 letters take 0.4 of the time of a loop.
fn hex_digits(number: u64) -> [u8; 16] {
    const ONES: u128 = u128::MAX / 0xff;
    let mut digits = u128::from(number);
    digits = (digits | digits << 32) & 0x0000_0000_ffff_ffff_0000_0000_ffff_ffff;
    digits = (digits | digits << 16) & 0x0000_ffff_0000_ffff_0000_ffff_0000_ffff;
    digits = (digits | digits << 8) & 0x00ff_00ff_00ff_00ff_00ff_00ff_00ff_00ff;
    digits = (digits | digits << 4) & (0x0f * ONES);
    let above_nine = ((digits + 6 * ONES) >> 4) & ONES;
    (digits + u128::from(b'0') * ONES + u128::from(b'a' - b'9' - 1) * above_nine).to_le_bytes()
}

/// Reads the `fields.<name>.*` options of one column.
struct ColumnOptions<'a> {
    name: &'a str,
    options: TableOptions<'a>,
    /// The seed of the row, array or map around the value. `None` for a column.
    outer_seed: Option<u64>,
}

impl ColumnOptions<'_> {
    fn text(&self, option: &str) -> Option<&str> {
        self.options.text(&format!("fields.{}.{option}", self.name))
    }

    fn seed(&self) -> u64 {
        self.text("seed").and_then(u64::parse).or(self.outer_seed).unwrap_or(0)
    }

    fn invalid(&self, option: &str, expected: &str) -> Error {
        let given = self.text(option).unwrap_or_default();
        Error::InvalidOption(format!(
            "option `fields.{}.{option}` cannot be `{given}`: expected {expected}",
            self.name
        ))
    }

    fn number<T: std::str::FromStr>(&self, option: &str, default: T) -> Result<T> {
        match self.text(option) {
            None => Ok(default),
            Some(text) => {
                text.trim().parse().map_err(|_| self.invalid(option, "a number that fits the column"))
            }
        }
    }

    fn sequence(&self, data_type: &DataType) -> Result<Values> {
        if self.outer_seed.is_some() {
            return Err(self.invalid("kind", "`random`: only a whole column can be a sequence"));
        }
        if !(data_type.is_numeric() || matches!(data_type, DataType::Utf8 | DataType::Utf8View)) {
            return Err(self.invalid("kind", "`random`: only numbers and strings can be a sequence"));
        }
        let missing =
            |option| self.text(option).ok_or_else(|| self.invalid(option, "a number: a sequence needs it"));
        missing("start")?;
        missing("end")?;
        let (start, end) = (self.number("start", 0)?, self.number("end", 0)?);
        if end < start {
            return Err(self.invalid("end", "a number that is not below `start`"));
        }
        Ok(Values::Sequence { start, end })
    }

    fn integers(&self, min: i64, max: i64) -> Result<Values> {
        let (low, high) = (self.number("min", min)?, self.number("max", max)?);
        if low < min || low > high || high > max {
            return Err(self.invalid("max", "`min` <= `max`, both within the range of the column's type"));
        }
        Ok(Values::Integers { min: low, max: high })
    }

    fn nested(&self, data_type: &DataType) -> Result<Vec<Generator>> {
        let names = nested_names(self.name, data_type, self.options);
        let part = |(name, field): (&String, &Arc<Field>)| {
            Generator::new(
                field,
                &ColumnOptions { name, options: self.options, outer_seed: Some(self.seed()) },
            )
        };
        names.iter().zip(children(data_type)).map(part).collect()
    }

    fn collections(&self, data_type: &DataType) -> Result<Values> {
        let mut parts = self.nested(data_type)?;
        if is_multiset(self.name, data_type, self.options) {
            parts[1].values = Values::Integers { min: 1, max: MULTISET_COUNT_MAX };
        }
        let values = Values::Collections { length: self.number("length", DEFAULT_ELEMENTS)?, parts };
        if values.bytes() > COLLECTION_BYTES_MAX {
            return Err(Error::InvalidOption(format!(
                "each value of `{name}` would have about {} bytes, but at most {COLLECTION_BYTES_MAX} are \
                 allowed; lower `fields.{name}.length`, or the length of its elements",
                values.bytes(),
                name = self.name
            )));
        }
        Ok(values)
    }

    fn random(&self, data_type: &DataType) -> Result<Values> {
        match data_type {
            DataType::Boolean => Ok(Values::Booleans),
            DataType::Int8 => self.integers(i8::MIN.into(), i8::MAX.into()),
            DataType::Int16 => self.integers(i16::MIN.into(), i16::MAX.into()),
            DataType::Int32 => self.integers(i32::MIN.into(), i32::MAX.into()),
            DataType::Int64 => self.integers(i64::MIN, i64::MAX),
            DataType::Float32 | DataType::Float64 => {
                let bound = if *data_type == DataType::Float32 { f32::MAX.into() } else { f64::MAX / 2.0 };
                Ok(Values::Floats { min: self.number("min", -bound)?, max: self.number("max", bound)? })
            }
            DataType::Decimal128(precision, scale) => {
                let bound = 10f64.powi(i32::from(*precision) - i32::from(*scale)) - 1.0;
                let (min, max) = (self.number("min", -bound)?, self.number("max", bound)?);
                Ok(Values::Decimals { min, max, scale: i32::from(*scale) })
            }
            DataType::Utf8
            | DataType::LargeUtf8
            | DataType::Utf8View
            | DataType::Binary
            | DataType::BinaryView => {
                let var_len = self.text("var-len").and_then(bool::parse).unwrap_or(false);
                let length = self.number("length", DEFAULT_LENGTH)?;
                if length > LENGTH_MAX {
                    let name = self.name;
                    let message =
                        format!("`fields.{name}.length` is {length}, but can be at most {LENGTH_MAX}");
                    return Err(Error::InvalidOption(message));
                }
                Ok(Values::Strings { length, var_len })
            }
            DataType::Timestamp(..) => {
                let past = self.text("max-past").and_then(std::time::Duration::parse);
                Ok(Values::Timestamps {
                    past_ms: past.map_or(DEFAULT_PAST_MS, |past| past.as_millis() as u64 + 1),
                })
            }
            DataType::Date32 => Ok(Values::Dates),
            DataType::Time32(_) | DataType::Time64(_) => Ok(Values::Times),
            DataType::Struct(_) => self.nested(data_type).map(Values::Rows),
            DataType::List(_) | DataType::Map(..) => self.collections(data_type),
            other => Err(Error::Unsupported(format!(
                "connector `datagen` cannot generate values for column `{}` of type {}",
                self.name,
                type_text(other)
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{mix, text};

    // A job that resumes from a release's savepoint must generate the same rows.
    #[test]
    fn a_text_is_the_digits_of_successive_random_numbers() {
        for seed in 0..33 {
            let digits = format!("{:016x}{:016x}", mix(mix(seed)), mix(seed));
            let expected: String = digits.chars().rev().take(seed as usize).collect();
            assert_eq!(text(seed, seed, false), expected);
        }
    }
}

//! The trait of the values that a stream carries or a state holds.

use std::fmt;

use anyhow::Result;
use arrow::{array::ArrayRef, datatypes::DataType};

/// A value with a SQL type. Derive it for a struct, which is a `ROW`, or for an enum without fields, which is a
/// `STRING`.
///
/// | Rust | SQL |
/// | --- | --- |
/// | `bool`, `f32`, `f64`, `String`, `bytes::Bytes` | `BOOLEAN`, `FLOAT`, `DOUBLE`, `STRING`, `BYTES` |
/// | `i8`, `i16`, `i32`, `i64` | `TINYINT`, `SMALLINT`, `INT`, `BIGINT` |
/// | `u8`, `u16`, `u32`, `u64`, `usize` | `SMALLINT`, `INT`, and else `BIGINT` |
/// | [`Decimal<P, S>`](crate::Decimal) | `DECIMAL(P, S)` |
/// | [`Timestamp`](crate::Timestamp) | `TIMESTAMP(3)` |
/// | chrono's `NaiveDate`, `NaiveDateTime`, `DateTime<Utc>` | `DATE`, `TIMESTAMP(6)`, `TIMESTAMP_LTZ(6)` |
/// | `Vec`, `VecDeque`, `BTreeSet`, `HashSet` | `ARRAY` |
/// | `BTreeMap`, `HashMap` | `MAP` |
/// | Tuples of up to six | `ROW` with the fields `f0`, `f1` and so on |
/// | `Option<T>` | That of `T`, with NULL |
///
/// The trait's items are not a stable interface. Use the derive macro.
pub trait Row: Sized + Send + 'static {
    #[doc(hidden)]
    const IS_NULLABLE: bool = false;
    /// Whether a value can own memory outside of itself.
    #[doc(hidden)]
    const HAS_HEAP: bool;
    #[doc(hidden)]
    const IS_TIME: bool = false;

    /// Returns the Arrow type. All its nested fields are nullable.
    #[doc(hidden)]
    fn data_type() -> DataType;

    #[doc(hidden)]
    fn write(values: &[Option<&Self>]) -> Result<ArrayRef>;

    /// Prepares to read an array of this type, or of one that converts to it without loss.
    #[doc(hidden)]
    fn reader(array: ArrayRef) -> Result<impl Reader<Self>>;

    /// Like `reader`, for reading into an earlier value, whose strings then need no new memory.
    #[doc(hidden)]
    fn rereader(array: ArrayRef) -> Result<impl Rereader<Self>> {
        let read = Self::reader(array)?;
        Ok(move |at, value: &mut Self| read(at).map(|new| *value = new))
    }

    /// Estimates the memory that the value owns outside of itself.
    #[doc(hidden)]
    fn heap_bytes(&self) -> usize {
        0
    }

    #[doc(hidden)]
    fn event_time_field() -> Option<&'static str> {
        None
    }

    /// Returns the type's name in the description of a state, without its parts.
    #[doc(hidden)]
    fn type_name() -> String {
        "ROW".to_owned()
    }

    /// Adds the description of the values within this one.
    #[doc(hidden)]
    fn describe_parts(_path: &str, _lines: &mut Vec<String>) {}
}

/// Returns the value at an index of one array.
pub trait Reader<T>: Fn(usize) -> Result<T, BadValue> + 'static {}

impl<T, F: Fn(usize) -> Result<T, BadValue> + 'static> Reader<T> for F {}

/// Replaces a value with the one at an index of one array.
pub trait Rereader<T>: Fn(usize, &mut T) -> Result<(), BadValue> + 'static {}

impl<T, F: Fn(usize, &mut T) -> Result<(), BadValue> + 'static> Rereader<T> for F {}

/// A value that its Rust type cannot hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BadValue {
    /// The innermost field with the value.
    field: Option<&'static str>,
    reason: &'static str,
}

impl BadValue {
    pub(crate) const NULL: Self = Self::new("is NULL: make its type an `Option`, or filter such rows out");
    pub(crate) const OUT_OF_RANGE: Self = Self::new("is out of the range of its type");
    pub(crate) const NO_VARIANT: Self = Self::new("names no variant of its enum");

    const fn new(reason: &'static str) -> Self {
        Self { field: None, reason }
    }

    pub(crate) fn in_field(self, name: &'static str) -> Self {
        Self { field: self.field.or(Some(name)), ..self }
    }
}

impl fmt::Display for BadValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field {
            Some(field) => write!(f, "the field `{field}` {}", self.reason),
            None => write!(f, "the value {}", self.reason),
        }
    }
}

impl std::error::Error for BadValue {}

/// Converts values to an array.
pub fn to_array<'a, T: Row>(values: impl IntoIterator<Item = &'a T>) -> Result<ArrayRef> {
    T::write(&values.into_iter().map(Some).collect::<Vec<_>>())
}

/// Converts an array to values.
pub fn from_array<T: Row>(array: ArrayRef) -> Result<Vec<T>> {
    let (mut values, length) = (Vec::with_capacity(array.len()), array.len());
    let read = T::reader(array)?;
    for at in 0..length {
        values.push(read(at)?);
    }
    Ok(values)
}

/// Adds one line for the value at `path`, and for each value within it. A restore compares these lines with those
/// in the checkpoint.
#[doc(hidden)]
pub fn describe<T: Row>(path: &str, has_default: bool, lines: &mut Vec<String>) {
    let not_null = if T::IS_NULLABLE { "" } else { " NOT NULL" };
    lines.push(format!("{path}: {}{not_null}{}", T::type_name(), if has_default { " DEFAULT" } else { "" }));
    T::describe_parts(path, lines);
}

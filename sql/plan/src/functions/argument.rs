//! The inputs and outputs of a scalar function's kernel: typed row accessors that treat columns and constants
//! alike, and builders for the result column.

use std::sync::Arc;

use arrow::{
    array::{
        Array, ArrayRef, ArrowPrimitiveType, BinaryArray, BinaryViewArray, BooleanArray,
        BooleanBufferBuilder, LargeBinaryArray, LargeStringArray, PrimitiveArray, StringArray,
        StringViewArray, StringViewBuilder,
    },
    buffer::{BooleanBuffer, NullBuffer},
    datatypes::{DataType, Float64Type, Int64Type},
};
use datafusion::{
    common::{
        Result, ScalarValue,
        cast::{
            as_binary_array, as_binary_view_array, as_boolean_array, as_large_binary_array,
            as_large_string_array, as_primitive_array, as_string_array, as_string_view_array,
        },
        config::ConfigOptions,
        exec_err,
    },
    logical_expr::ColumnarValue,
};

use crate::sql_type::SqlType;

/// The class of types that an argument accepts, and the type that it is coerced to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A string in any Arrow layout.
    Text,
    /// Any integer, coerced to `BIGINT`.
    Integer,
    /// Any number, coerced to `DOUBLE`.
    Double,
    /// Any number, which keeps its type.
    Number,
    Boolean,
    /// A binary value in any Arrow layout.
    Bytes,
    /// A string or binary value, which keeps its type.
    TextOrBytes,
    /// Any value, which keeps its type.
    Any,
}

impl Kind {
    /// Returns the type to cast an argument to, or `None` if this kind does not accept it.
    pub fn coerce(self, given: &DataType) -> Option<DataType> {
        use DataType::*;
        match (self, given) {
            (Kind::Any, _) => Some(given.clone()),
            (Kind::Text | Kind::TextOrBytes, Utf8 | LargeUtf8 | Utf8View) => Some(given.clone()),
            (Kind::Text | Kind::TextOrBytes, Null) => Some(Utf8),
            (Kind::Text, Dictionary(_, value)) if value.is_string() => Some(Utf8),
            (Kind::Bytes | Kind::TextOrBytes, Binary | LargeBinary | BinaryView) => Some(given.clone()),
            (Kind::Bytes | Kind::TextOrBytes, FixedSizeBinary(_)) => Some(Binary),
            (Kind::Bytes, Null) => Some(Binary),
            (Kind::Integer, _) if given.is_integer() || given.is_null() => Some(Int64),
            (Kind::Double, _) if given.is_numeric() || given.is_null() => Some(Float64),
            (Kind::Number, Null) => Some(Int32),
            (Kind::Number, _) if given.is_numeric() => Some(given.clone()),
            (Kind::Boolean, Boolean | Null) => Some(Boolean),
            _ => None,
        }
    }
}

/// Returns the SQL name of a type for use in messages, or Arrow's name if it has none.
pub fn type_name(data_type: &DataType) -> String {
    SqlType::from_arrow(data_type).map_or_else(|_| data_type.to_string(), |sql_type| sql_type.to_string())
}

/// One invocation of a kernel on a batch.
#[derive(Debug)]
pub struct Call<'a> {
    /// The arguments after type coercion.
    pub arguments: &'a [ColumnarValue],
    /// The number of rows that the kernel must return.
    pub rows: usize,
    pub return_type: &'a DataType,
    pub config: &'a ConfigOptions,
}

impl<'a> Call<'a> {
    /// Returns whether the optional argument at `index` was passed.
    pub fn has(&self, index: usize) -> bool {
        index < self.arguments.len()
    }

    /// Returns the number of arguments.
    pub fn count(&self) -> usize {
        self.arguments.len()
    }

    /// Returns the argument at `index` as a column, expanding a constant to `rows` rows.
    pub fn column(&self, index: usize) -> Result<ArrayRef> {
        self.argument(index)?.to_array(self.rows)
    }

    /// Returns an accessor for the string argument at `index`.
    pub fn text(&self, index: usize) -> Result<Text<'a>> {
        match self.argument(index)? {
            ColumnarValue::Scalar(scalar) => match scalar.try_as_str() {
                Some(text) => Ok(Text::Constant(text)),
                None => exec_err!("argument {index} is not a string: {}", scalar.data_type()),
            },
            ColumnarValue::Array(array) => Text::of(array),
        }
    }

    /// Returns accessors for all arguments starting at `first`, which must be strings.
    pub fn texts(&self, first: usize) -> Result<Vec<Text<'a>>> {
        (first..self.count()).map(|index| self.text(index)).collect()
    }

    /// Returns an accessor for the binary argument at `index`. A string is read as its UTF-8 bytes.
    pub fn bytes(&self, index: usize) -> Result<Bytes<'a>> {
        match self.argument(index)? {
            ColumnarValue::Array(array) if array.data_type().is_string() => Ok(Bytes::Text(Text::of(array)?)),
            ColumnarValue::Array(array) => Bytes::of(array),
            ColumnarValue::Scalar(
                ScalarValue::Binary(bytes) | ScalarValue::LargeBinary(bytes) | ScalarValue::BinaryView(bytes),
            ) => Ok(Bytes::Constant(bytes.as_deref())),
            ColumnarValue::Scalar(_) => Ok(Bytes::Text(self.text(index)?)),
        }
    }

    /// Returns an accessor for the `BIGINT` argument at `index`.
    pub fn integers(&self, index: usize) -> Result<Numbers<'a, Int64Type>> {
        self.numbers(index)
    }

    /// Returns an accessor for the `DOUBLE` argument at `index`.
    pub fn doubles(&self, index: usize) -> Result<Numbers<'a, Float64Type>> {
        self.numbers(index)
    }

    /// Returns an accessor for the argument at `index`, which must have the primitive type `T`.
    pub fn numbers<T: ArrowPrimitiveType>(&self, index: usize) -> Result<Numbers<'a, T>> {
        match self.argument(index)? {
            ColumnarValue::Array(array) => Ok(Numbers::Column(as_primitive_array::<T>(array)?)),
            ColumnarValue::Scalar(scalar) => {
                let one = scalar.to_array()?;
                let one = as_primitive_array::<T>(&one)?;
                Ok(Numbers::Constant((!one.is_null(0)).then(|| one.value(0))))
            }
        }
    }

    /// Returns an accessor for the `BOOLEAN` argument at `index`.
    pub fn booleans(&self, index: usize) -> Result<Booleans<'a>> {
        match self.argument(index)? {
            ColumnarValue::Array(array) => Ok(Booleans::Column(as_boolean_array(array)?)),
            ColumnarValue::Scalar(ScalarValue::Boolean(value)) => Ok(Booleans::Constant(*value)),
            ColumnarValue::Scalar(other) => {
                exec_err!("argument {index} is not a boolean: {}", other.data_type())
            }
        }
    }

    fn argument(&self, index: usize) -> Result<&'a ColumnarValue> {
        match self.arguments.get(index) {
            Some(argument) => Ok(argument),
            None => exec_err!("argument {index} of {} is missing", self.arguments.len()),
        }
    }
}

/// Row access to a string constant, or to a string column in any Arrow layout.
#[derive(Debug, Clone, Copy)]
pub enum Text<'a> {
    Constant(Option<&'a str>),
    Utf8(&'a StringArray),
    Large(&'a LargeStringArray),
    View(&'a StringViewArray),
}

impl<'a> Text<'a> {
    /// Wraps a column. Fails if it does not hold strings.
    pub fn of(array: &'a ArrayRef) -> Result<Self> {
        Ok(match array.data_type() {
            DataType::Utf8 => Text::Utf8(as_string_array(array)?),
            DataType::LargeUtf8 => Text::Large(as_large_string_array(array)?),
            _ => Text::View(as_string_view_array(array)?),
        })
    }

    /// Returns the value at `row`, or `None` if it is NULL.
    #[inline]
    pub fn get(&self, row: usize) -> Option<&'a str> {
        match self {
            Text::Constant(value) => *value,
            Text::Utf8(array) => (!array.is_null(row)).then(|| array.value(row)),
            Text::Large(array) => (!array.is_null(row)).then(|| array.value(row)),
            Text::View(array) => (!array.is_null(row)).then(|| array.value(row)),
        }
    }
}

/// Row access to a binary constant, or to a binary column in any Arrow layout.
#[derive(Debug, Clone, Copy)]
pub enum Bytes<'a> {
    Constant(Option<&'a [u8]>),
    Binary(&'a BinaryArray),
    Large(&'a LargeBinaryArray),
    View(&'a BinaryViewArray),
    /// Strings, read as their UTF-8 bytes.
    Text(Text<'a>),
}

impl<'a> Bytes<'a> {
    /// Wraps a column. Fails if it does not hold binary values.
    pub fn of(array: &'a ArrayRef) -> Result<Self> {
        Ok(match array.data_type() {
            DataType::Binary => Bytes::Binary(as_binary_array(array)?),
            DataType::LargeBinary => Bytes::Large(as_large_binary_array(array)?),
            _ => Bytes::View(as_binary_view_array(array)?),
        })
    }

    /// Returns the value at `row`, or `None` if it is NULL.
    #[inline]
    pub fn get(&self, row: usize) -> Option<&'a [u8]> {
        match self {
            Bytes::Constant(value) => *value,
            Bytes::Binary(array) => (!array.is_null(row)).then(|| array.value(row)),
            Bytes::Large(array) => (!array.is_null(row)).then(|| array.value(row)),
            Bytes::View(array) => (!array.is_null(row)).then(|| array.value(row)),
            Bytes::Text(text) => text.get(row).map(str::as_bytes),
        }
    }
}

/// Row access to a constant or column of a primitive type.
#[derive(Debug, Clone, Copy)]
pub enum Numbers<'a, T: ArrowPrimitiveType> {
    Constant(Option<T::Native>),
    Column(&'a PrimitiveArray<T>),
}

impl<T: ArrowPrimitiveType> Numbers<'_, T> {
    /// Returns the value at `row`, or `None` if it is NULL.
    #[inline]
    pub fn get(&self, row: usize) -> Option<T::Native> {
        match self {
            Numbers::Constant(value) => *value,
            Numbers::Column(array) => (!array.is_null(row)).then(|| array.value(row)),
        }
    }
}

/// Row access to a boolean constant or column.
#[derive(Debug, Clone, Copy)]
pub enum Booleans<'a> {
    Constant(Option<bool>),
    Column(&'a BooleanArray),
}

impl Booleans<'_> {
    /// Returns the value at `row`, or `None` if it is NULL.
    #[inline]
    pub fn get(&self, row: usize) -> Option<bool> {
        match self {
            Booleans::Constant(value) => *value,
            Booleans::Column(array) => (!array.is_null(row)).then(|| array.value(row)),
        }
    }
}

/// Builds a string column from borrowed slices, such as substrings of an argument.
pub fn slices<'a>(rows: usize, mut value: impl FnMut(usize) -> Result<Option<&'a str>>) -> Result<ArrayRef> {
    let mut column = StringViewBuilder::with_capacity(rows);
    for row in 0..rows {
        column.append_option(value(row)?);
    }
    Ok(Arc::new(column.finish()))
}

/// Builds a string column. For each row, `write` appends the value to an empty buffer and returns `Some(())`,
/// or returns `None` for NULL.
pub fn texts(
    rows: usize,
    mut write: impl FnMut(usize, &mut String) -> Result<Option<()>>,
) -> Result<ArrayRef> {
    let mut column = StringViewBuilder::with_capacity(rows);
    let mut buffer = String::new();
    for row in 0..rows {
        buffer.clear();
        let value = write(row, &mut buffer)?;
        column.append_option(value.map(|()| &buffer));
    }
    Ok(Arc::new(column.finish()))
}

/// Builds a binary column in the same way as [`texts`].
pub fn binaries(
    rows: usize,
    mut write: impl FnMut(usize, &mut Vec<u8>) -> Result<Option<()>>,
) -> Result<ArrayRef> {
    let mut column = arrow::array::BinaryBuilder::with_capacity(rows, rows * 8);
    let mut buffer = Vec::new();
    for row in 0..rows {
        buffer.clear();
        let value = write(row, &mut buffer)?;
        column.append_option(value.map(|()| &buffer));
    }
    Ok(Arc::new(column.finish()))
}

/// Builds a column of a primitive type.
pub fn numbers<T: ArrowPrimitiveType>(
    rows: usize,
    value: impl FnMut(usize) -> Result<Option<T::Native>>,
) -> Result<ArrayRef> {
    let (values, nulls) = values_and_nulls(rows, value)?;
    Ok(Arc::new(PrimitiveArray::<T>::new(values.into(), nulls)))
}

/// Builds a boolean column by calling `value` for each row.
pub fn booleans(rows: usize, value: impl FnMut(usize) -> Result<Option<bool>>) -> Result<ArrayRef> {
    let (values, nulls) = values_and_nulls(rows, value)?;
    Ok(Arc::new(BooleanArray::new(BooleanBuffer::collect_bool(rows, |row| values[row]), nulls)))
}

/// Unlike with Arrow's builders, a row that is not NULL costs only one store.
#[inline]
fn values_and_nulls<T: Copy + Default>(
    rows: usize,
    mut value: impl FnMut(usize) -> Result<Option<T>>,
) -> Result<(Vec<T>, Option<NullBuffer>)> {
    let (mut values, mut valid) = (vec![T::default(); rows], BooleanBufferBuilder::new(rows));
    valid.append_n(rows, true);
    for (row, slot) in values.iter_mut().enumerate() {
        match value(row)? {
            Some(value) => *slot = value,
            None => valid.set_bit(row, false),
        }
    }
    Ok((values, Some(NullBuffer::new(valid.finish())).filter(|nulls| nulls.null_count() > 0)))
}

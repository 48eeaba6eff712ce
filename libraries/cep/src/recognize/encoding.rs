//! Converts the values of Arrow arrays to bytes and back. Checkpoints store this encoding.
//!
//! A number or time is its little-endian bytes, a boolean is one byte, and a string is its UTF-8. A row, an
//! array or a map is a list of its parts, each after its length as `u32`. The length of a NULL is `u32::MAX`.

use std::sync::Arc;

use arrow::{
    array::{
        Array, ArrayData, ArrayRef, AsArray as _, BinaryArray, BinaryViewArray, BooleanArray, ListArray,
        MapArray, StructArray, make_array, new_null_array,
    },
    buffer::{BooleanBuffer, Buffer, MutableBuffer, NullBuffer, OffsetBuffer},
    compute::cast,
    datatypes::{DataType, Fields},
};
use thalweg_library::{Error, Result};

use super::value::Value;

const NULL: u32 = u32::MAX;

/// Encodes the values of one array.
pub struct Encoder {
    nulls: Option<NullBuffer>,
    values: Values,
}

enum Values {
    Fixed { bytes: Buffer, width: usize },
    Booleans(BooleanBuffer),
    Bytes(BinaryArray),
    Views(BinaryViewArray),
    Rows(Vec<Encoder>),
    Lists { offsets: OffsetBuffer<i32>, elements: Box<Encoder> },
}

impl Encoder {
    pub fn new(array: &dyn Array) -> Result<Self> {
        let lists = |offsets: &OffsetBuffer<i32>, elements: &dyn Array| -> Result<Values> {
            Ok(Values::Lists { offsets: offsets.clone(), elements: Box::new(Self::new(elements)?) })
        };
        let values = match array.data_type() {
            DataType::Null => Values::Rows(Vec::new()),
            DataType::Boolean => Values::Booleans(array.as_boolean().values().clone()),
            DataType::Utf8View | DataType::BinaryView => {
                Values::Views(cast(array, &DataType::BinaryView)?.as_binary_view().clone())
            }
            DataType::Struct(_) => Values::Rows(
                array.as_struct().columns().iter().map(|field| Self::new(field)).collect::<Result<_>>()?,
            ),
            DataType::List(_) => lists(array.as_list().offsets(), array.as_list::<i32>().values())?,
            DataType::Map(..) => lists(array.as_map().offsets(), array.as_map().entries())?,
            other if let Some(width) = other.primitive_width() => {
                let data = array.to_data();
                Values::Fixed { bytes: data.buffers()[0].slice(data.offset() * width), width }
            }
            _ => Values::Bytes(cast(array, &DataType::Binary)?.as_binary().clone()),
        };
        Ok(Self { nulls: array.logical_nulls(), values })
    }

    /// Appends a value. Returns `false` if it is NULL.
    #[inline]
    pub fn write(&self, row: usize, to: &mut Vec<u8>) -> bool {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return false;
        }
        match &self.values {
            Values::Fixed { bytes, width: 8 } => to.extend_from_slice(&bytes[row * 8..][..8]),
            Values::Fixed { bytes, width } => to.extend_from_slice(&bytes[row * width..][..*width]),
            Values::Booleans(values) => to.push(values.value(row).into()),
            Values::Bytes(values) => to.extend_from_slice(values.value(row)),
            Values::Views(values) => to.extend_from_slice(values.value(row)),
            Values::Rows(fields) => fields.iter().for_each(|field| field.write_part(row, to)),
            Values::Lists { offsets, elements } => {
                (offsets[row]..offsets[row + 1])
                    .for_each(|element| elements.write_part(element as usize, to));
            }
        }
        true
    }

    #[inline]
    fn write_part(&self, row: usize, to: &mut Vec<u8>) {
        if let Self { nulls: None, values: Values::Fixed { bytes, width: 8 } } = self {
            let mut part = [8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
            part[size_of::<u32>()..].copy_from_slice(&bytes[row * 8..][..8]);
            return to.extend_from_slice(&part);
        }
        write_part(to, |to| self.write(row, to));
    }
}

/// Appends a part of a row or an array. `write` returns `false` for NULL.
#[inline]
pub fn write_part(to: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> bool) {
    to.extend(NULL.to_le_bytes());
    let start = to.len();
    if write(to) {
        let length = (to.len() - start) as u32;
        to[start - size_of::<u32>()..start].copy_from_slice(&length.to_le_bytes());
    }
}

/// Encodes the keys of each row as one value, which is a row of them.
pub fn encode_keys(keys: &[ArrayRef], rows: usize) -> Result<BinaryArray> {
    let encoders = keys.iter().map(|key| Encoder::new(key)).collect::<Result<Vec<_>>>()?;
    let mut bytes = Vec::with_capacity(rows * keys.len() * 12);
    let lengths = (0..rows).map(|row| {
        let start = bytes.len();
        encoders.iter().for_each(|key| key.write_part(row, &mut bytes));
        bytes.len() - start
    });
    let lengths: Vec<usize> = lengths.collect();
    if bytes.len() > i32::MAX as usize {
        return Err(Error::Invalid("the `PARTITION BY` values of one batch take more than 2 GiB".to_owned()));
    }
    Ok(BinaryArray::try_new(OffsetBuffer::from_lengths(lengths), bytes.into(), None)?)
}

/// Returns the columns of values that [`encode_keys`] has made.
pub fn decode_keys<'a>(fields: &Fields, keys: impl Iterator<Item = &'a [u8]>) -> Result<Vec<ArrayRef>> {
    Ok(decode_rows(fields, &Vec::from_iter(keys.map(Some)), None)?.into_parts().1)
}

/// Collects values, and makes an array of them.
pub struct ColumnBuilder {
    data_type: DataType,
    width: usize,
    pub bytes: Vec<u8>,
    /// The length of each value, or `None` for NULL.
    lengths: Vec<Option<u32>>,
}

impl ColumnBuilder {
    pub fn new(data_type: DataType) -> Self {
        Self { width: width_of(&data_type), data_type, bytes: Vec::new(), lengths: Vec::new() }
    }

    #[inline]
    pub fn push(&mut self, value: Value<'_>) {
        let start = self.bytes.len();
        value.write(self.width, &mut self.bytes);
        self.lengths.push((!matches!(value, Value::Null)).then_some((self.bytes.len() - start) as u32));
    }

    /// Returns the values so far, and starts again.
    pub fn finish(&mut self) -> Result<ArrayRef> {
        let mut rest = &self.bytes[..];
        let values = self.lengths.drain(..).map(|length| rest.split_off(..length? as usize));
        let array = decode(&self.data_type, &values.collect::<Vec<_>>());
        self.bytes.clear();
        array
    }
}

/// Returns the bytes of an encoded number of this type.
pub fn width_of(data_type: &DataType) -> usize {
    data_type.primitive_width().unwrap_or(1)
}

fn decode(data_type: &DataType, values: &[Option<&[u8]>]) -> Result<ArrayRef> {
    let nulls = values.contains(&None).then(|| values.iter().map(Option::is_some).collect::<NullBuffer>());
    let elements = |data_type: &DataType| -> Result<_> {
        let offsets = OffsetBuffer::from_lengths(values.iter().map(|list| parts(*list).count()));
        Ok((offsets, decode(data_type, &values.iter().flat_map(|list| parts(*list)).collect::<Vec<_>>())?))
    };
    Ok(match data_type {
        DataType::Null => new_null_array(data_type, values.len()),
        DataType::Boolean => {
            Arc::new(BooleanArray::from_iter(values.iter().map(|value| Some((*value)? == [1]))))
        }
        DataType::Struct(fields) => Arc::new(decode_rows(fields, values, nulls)?),
        DataType::List(field) => {
            let (offsets, elements) = elements(field.data_type())?;
            Arc::new(ListArray::try_new(Arc::clone(field), offsets, elements, nulls)?)
        }
        DataType::Map(field, is_sorted) => {
            let (offsets, entries) = elements(field.data_type())?;
            Arc::new(MapArray::try_new(
                Arc::clone(field),
                offsets,
                entries.as_struct().clone(),
                nulls,
                *is_sorted,
            )?)
        }
        _ if let Some(width) = data_type.primitive_width() => {
            let mut bytes = MutableBuffer::new(values.len() * width);
            for value in values {
                match value {
                    // A copy of a known size needs no call.
                    Some(value) if let Ok(word) = <[u8; 8]>::try_from(*value) => {
                        bytes.push(u64::from_ne_bytes(word))
                    }
                    Some(value) => bytes.extend_from_slice(value),
                    None => bytes.extend_zeros(width),
                }
            }
            let data = ArrayData::builder(data_type.clone()).len(values.len()).nulls(nulls);
            make_array(data.add_buffer(bytes.into()).build()?)
        }
        _ => cast(&BinaryArray::from_iter(values), data_type)?,
    })
}

fn decode_rows(fields: &Fields, rows: &[Option<&[u8]>], nulls: Option<NullBuffer>) -> Result<StructArray> {
    let mut rest: Vec<_> = rows.iter().map(|row| parts(*row)).collect();
    let mut column =
        |data_type| decode(data_type, &rest.iter_mut().map(|row| row.next().flatten()).collect::<Vec<_>>());
    let columns = fields.iter().map(|field| column(field.data_type())).collect::<Result<_>>()?;
    Ok(StructArray::try_new_with_length(fields.clone(), columns, nulls, rows.len())?)
}

fn parts(list: Option<&[u8]>) -> impl Iterator<Item = Option<&[u8]>> {
    let mut rest = list.unwrap_or_default();
    std::iter::from_fn(move || {
        let (length, after) = rest.split_first_chunk()?;
        rest = after;
        Some(
            Some(u32::from_le_bytes(*length))
                .filter(|length| *length != NULL)
                .and_then(|length| rest.split_off(..length as usize)),
        )
    })
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{
            Decimal128Array, Float32Array, Int16Array, Int32Builder, LargeStringArray, ListBuilder,
            MapBuilder, NullArray, StringArray, StringBuilder, StringViewArray, TimestampMillisecondArray,
        },
        datatypes::Field,
    };

    use super::*;
    use crate::recognize::value::Kind;

    fn columns() -> Vec<ArrayRef> {
        let texts = [Some("a"), None, Some(""), Some("longer than twelve bytes")];
        let mut lists = ListBuilder::new(StringBuilder::new());
        lists.extend([Some(vec![Some("x")]), Some(vec![]), None, Some(vec![None, Some("")])]);
        let mut maps = MapBuilder::new(None, StringBuilder::new(), Int32Builder::new());
        for row in 0..4 {
            (0..row).for_each(|entry| {
                maps.keys().append_value(entry.to_string());
                maps.values().append_option((entry != 1).then_some(entry));
            });
            maps.append(row > 0).unwrap();
        }
        let mut columns: Vec<ArrayRef> = vec![
            Arc::new(NullArray::new(4)),
            Arc::new(BooleanArray::from(vec![Some(true), Some(false), None, Some(true)])),
            Arc::new(Int16Array::from(vec![Some(1), Some(-2), None, Some(i16::MIN)])),
            Arc::new(Float32Array::from(vec![0.1, -0.0, f32::INFINITY, 1e-40])),
            Arc::new(Decimal128Array::from(vec![1, -2, 3, -(10_i128.pow(37))])),
            Arc::new(TimestampMillisecondArray::from(vec![1, 2, -3, 4]).with_timezone("+01:00")),
            Arc::new(StringArray::from(texts.to_vec())),
            Arc::new(LargeStringArray::from(texts.to_vec())),
            Arc::new(StringViewArray::from(texts.to_vec())),
            Arc::new(lists.finish()),
            Arc::new(maps.finish()),
        ];
        let fields = columns.iter().map(|column| Field::new("f", column.data_type().clone(), true)).collect();
        columns.push(Arc::new(StructArray::new(
            fields,
            columns.clone(),
            Some(vec![true, true, false, true].into()),
        )));
        columns
    }

    #[test]
    fn values_of_every_type_come_back() {
        for column in columns().iter().flat_map(|column| [column.clone(), column.slice(1, 3)]) {
            let (encoder, mut builder) =
                (Encoder::new(&column).unwrap(), ColumnBuilder::new(column.data_type().clone()));
            for row in 0..column.len() {
                let mut bytes = Vec::new();
                let is_valid = encoder.write(row, &mut bytes);
                builder.push(if is_valid {
                    Value::read(Kind::of(column.data_type()), &bytes)
                } else {
                    Value::Null
                });
            }
            assert_eq!(&builder.finish().unwrap(), &column);
        }
    }

    #[test]
    fn the_stored_form_of_a_key_does_not_change() {
        let columns = columns();
        let keys = encode_keys(&[2, 8, 9].map(|at| columns[at].slice(0, 2)), 2).unwrap();
        assert_eq!(keys.value(0), b"\x02\0\0\0\x01\0\x01\0\0\0a\x05\0\0\0\x01\0\0\0x");
        assert_eq!(keys.value(1), b"\x02\0\0\0\xfe\xff\xff\xff\xff\xff\0\0\0\0");
    }
}

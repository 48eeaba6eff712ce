//! Writes Arrow values as raw BSON.

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BinaryArray, StringViewArray},
    buffer::{BooleanBuffer, NullBuffer, OffsetBuffer, ScalarBuffer},
    compute::cast,
    datatypes::{
        DataType, Decimal128Type, Float64Type, Int32Type, Int64Type, IntervalMonthDayNanoType, IntervalUnit,
        IntervalYearMonthType,
    },
    error::ArrowError,
};
use bson::{Bson, RawDocument, doc, spec::ElementType};

use crate::{
    decimal::Finite,
    error::BadValue,
    stored_types::{ANY_KEY, StoredType, StoredTypes, object_id},
    text::MixedTypes,
    types::{DAY_MS, units_per_ms},
};

/// The result of writing into a buffer.
pub type Encoded<T = ()> = Result<T, Box<BadValue>>;

/// What a column is to its document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Value,
    /// A part of a compound `_id`. Different values must stay different.
    KeyPart,
    /// The whole `_id` or a shard key. As in Flink, a string of 24 hexadecimal digits is an ObjectId.
    Key,
}

/// Writes the values of one array.
pub struct Encoder {
    nulls: Option<NullBuffer>,
    values: Values,
    role: Role,
    stored: Option<StoredType>,
}

enum Values {
    Null,
    Bson(Vec<Bson>),
    Boolean(BooleanBuffer),
    Int32(ScalarBuffer<i32>),
    Int64(ScalarBuffer<i64>),
    Double(ScalarBuffer<f64>),
    Decimal { values: ScalarBuffer<i128>, scale: i8 },
    Date { values: ScalarBuffer<i64>, units_per_ms: i64 },
    Text(StringViewArray, MixedTypes),
    Bytes(BinaryArray),
    Row(Vec<(String, Encoder)>),
    Array(OffsetBuffer<i32>, Box<Encoder>),
    Map(OffsetBuffer<i32>, StringViewArray, Box<Encoder>),
}

impl Encoder {
    /// Prepares an array of a type that `types::check` accepts.
    pub fn new(array: &ArrayRef, role: Role, mixed: MixedTypes) -> Result<Self, ArrowError> {
        let int64 =
            || cast(array, &DataType::Int64).map(|cast| cast.as_primitive::<Int64Type>().values().clone());
        let text =
            |array: &ArrayRef| cast(array, &DataType::Utf8View).map(|cast| cast.as_string_view().clone());
        let inner = |array: &ArrayRef| {
            Self::new(array, if role == Role::Value { role } else { Role::KeyPart }, mixed)
        };
        let values = match array.data_type() {
            DataType::Null => Values::Null,
            DataType::Boolean => Values::Boolean(array.as_boolean().values().clone()),
            DataType::Int8 | DataType::Int16 | DataType::Int32 => {
                Values::Int32(cast(array, &DataType::Int32)?.as_primitive::<Int32Type>().values().clone())
            }
            DataType::Int64 => Values::Int64(int64()?),
            DataType::Interval(IntervalUnit::YearMonth) => {
                Values::Int32(array.as_primitive::<IntervalYearMonthType>().values().clone())
            }
            DataType::Interval(IntervalUnit::MonthDayNano) => {
                let intervals = array.as_primitive::<IntervalMonthDayNanoType>().values().iter();
                Values::Int64(
                    intervals.map(|of| i64::from(of.days) * DAY_MS + of.nanoseconds / 1_000_000).collect(),
                )
            }
            DataType::Float32 | DataType::Float64 => Values::Double(
                cast(array, &DataType::Float64)?.as_primitive::<Float64Type>().values().clone(),
            ),
            DataType::Decimal128(_, scale) => Values::Decimal {
                values: array.as_primitive::<Decimal128Type>().values().clone(),
                scale: *scale,
            },
            DataType::Date32 => {
                Values::Date { values: int64()?.iter().map(|days| days * DAY_MS).collect(), units_per_ms: 1 }
            }
            DataType::Timestamp(unit, _) => {
                Values::Date { values: int64()?, units_per_ms: units_per_ms(*unit) }
            }
            DataType::Utf8 | DataType::Utf8View => Values::Text(text(array)?, mixed),
            DataType::Binary => Values::Bytes(array.as_binary().clone()),
            DataType::Struct(fields) => {
                let columns = fields.iter().zip(array.as_struct().columns());
                let columns = columns.map(|(field, column)| Ok((field.name().clone(), inner(column)?)));
                Values::Row(columns.collect::<Result<_, ArrowError>>()?)
            }
            DataType::List(_) => {
                let list = array.as_list::<i32>();
                Values::Array(list.offsets().clone(), Box::new(inner(list.values())?))
            }
            DataType::Map(..) => {
                let map = array.as_map();
                Values::Map(map.offsets().clone(), text(map.keys())?, Box::new(inner(map.values())?))
            }
            other => return Err(ArrowError::NotYetImplemented(format!("BSON has no type for {other}"))),
        };
        Ok(Self { nulls: array.nulls().cloned(), values, role, stored: None })
    }

    /// Writes these values as they are.
    pub fn of_values(values: Vec<Bson>) -> Self {
        Self { nulls: None, values: Values::Bson(values), role: Role::Value, stored: None }
    }

    /// Applies the options `bson.*` to the field at `path`, and to those within it.
    pub fn set_types(&mut self, types: &StoredTypes, path: &[&str]) {
        match &mut self.values {
            Values::Row(fields) => {
                for (name, values) in fields {
                    values.set_types(types, &[path, &[name.as_str()][..]].concat());
                }
            }
            Values::Array(_, elements) => elements.set_types(types, path),
            Values::Map(_, _, values) => values.set_types(types, &[path, &[ANY_KEY][..]].concat()),
            _ => self.stored = types.get(path),
        }
    }

    /// Returns the values that the first `rows` are written as.
    pub fn to_bson(&self, rows: usize) -> Encoded<Vec<Bson>> {
        let mut bytes = Vec::new();
        document(&mut bytes, |out| (0..rows).try_for_each(|row| self.field("", row, out)))?;
        let mut values = Vec::with_capacity(rows);
        for field in RawDocument::from_bytes(&bytes)? {
            values.push(Bson::try_from(field?.1)?);
        }
        Ok(values)
    }

    /// Appends the value of `row` as a field. `name` has no NUL.
    pub fn field(&self, name: &str, row: usize, out: &mut Vec<u8>) -> Encoded {
        let type_at = out.len();
        field_start(ElementType::Null, name, out);
        if self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
            out[type_at] = self.value(row, out)? as u8;
        }
        Ok(())
    }

    fn value(&self, row: usize, out: &mut Vec<u8>) -> Encoded<ElementType> {
        let mut put = |element_type, bytes: &[u8]| {
            out.extend_from_slice(bytes);
            Ok(element_type)
        };
        match &self.values {
            Values::Null => Ok(ElementType::Null),
            Values::Bson(values) => any_value(values[row].clone(), out),
            Values::Boolean(values) => put(ElementType::Boolean, &[values.value(row).into()]),
            Values::Int32(values) => put(ElementType::Int32, &values[row].to_le_bytes()),
            Values::Int64(values)
                if self.stored == Some(StoredType::Int32)
                    && let Ok(small) = i32::try_from(values[row]) =>
            {
                put(ElementType::Int32, &small.to_le_bytes())
            }
            Values::Int64(values) => put(ElementType::Int64, &values[row].to_le_bytes()),
            Values::Double(values) => put(ElementType::Double, &values[row].to_le_bytes()),
            Values::Decimal { values, scale } => {
                let decimal = Finite { coefficient: values[row], exponent: -i32::from(*scale) }.to_bson();
                let long = || BadValue::new("has more than the 34 digits of MongoDB's decimals; round it");
                put(ElementType::Decimal128, &decimal.ok_or_else(long)?.bytes())
            }
            Values::Date { values, units_per_ms } => {
                if self.role != Role::Value && values[row] % units_per_ms != 0 {
                    return Err(BadValue::new(
                        "is a key with digits below the milliseconds that MongoDB keeps; cast it to TIMESTAMP(3)",
                    ));
                }
                put(ElementType::DateTime, &values[row].div_euclid(*units_per_ms).to_le_bytes())
            }
            Values::Text(values, mixed) => self.text(values.value(row), *mixed, out),
            Values::Bytes(values) => {
                let bytes = values.value(row);
                out.extend((bytes.len() as u32).to_le_bytes());
                out.push(match self.stored {
                    // UUIDs and MD5 digests have 16 bytes.
                    Some(StoredType::Binary(subtype)) if bytes.len() == 16 => u8::from(subtype),
                    _ => 0,
                });
                out.extend_from_slice(bytes);
                Ok(ElementType::Binary)
            }
            Values::Row(fields) => {
                document(out, |out| all_fields(fields, row, out)).map(|()| ElementType::EmbeddedDocument)
            }
            Values::Array(offsets, elements) => document(out, |out| {
                let mut name = itoa::Buffer::new();
                for (index, element) in (offsets[row] as usize..offsets[row + 1] as usize).enumerate() {
                    elements.field(name.format(index), element, out).map_err(|error| error.within(index))?;
                }
                Ok(ElementType::Array)
            }),
            Values::Map(offsets, keys, values) => document(out, |out| {
                for entry in offsets[row] as usize..offsets[row + 1] as usize {
                    let key = keys.value(entry);
                    if key.contains('\0') {
                        return Err(BadValue::new("has a key with a NUL character, which BSON cannot store"));
                    }
                    values.field(key, entry, out).map_err(|error| error.within(key))?;
                }
                Ok(ElementType::EmbeddedDocument)
            }),
        }
    }

    fn text(&self, text: &str, mixed: MixedTypes, out: &mut Vec<u8>) -> Encoded<ElementType> {
        let may_be_id = match self.stored {
            Some(StoredType::String) => false,
            Some(StoredType::ObjectId) => true,
            _ => self.role == Role::Key,
        };
        if may_be_id && let Some(id) = object_id(text) {
            out.extend(id.bytes());
            return Ok(ElementType::ObjectId);
        }
        if let Some(value) = mixed.unwrapped(text) {
            return any_value(value, out);
        }
        out.extend((text.len() as u32 + 1).to_le_bytes());
        out.extend_from_slice(text.as_bytes());
        out.push(0);
        Ok(ElementType::String)
    }
}

fn any_value(value: Bson, out: &mut Vec<u8>) -> Encoded<ElementType> {
    let element_type = value.element_type();
    let bytes = doc! { "": value }.to_vec()?;
    // The value lies between the length, the type and the name's NUL, and the document's NUL.
    out.extend_from_slice(&bytes[6..bytes.len() - 1]);
    Ok(element_type)
}

/// Appends the values of `row` as fields.
pub fn all_fields(fields: &[(String, Encoder)], row: usize, out: &mut Vec<u8>) -> Encoded {
    fields
        .iter()
        .try_for_each(|(name, values)| values.field(name, row, out).map_err(|error| error.within(name)))
}

/// Appends the type and the name of a field. Its value must follow.
pub fn field_start(element_type: ElementType, name: &str, out: &mut Vec<u8>) {
    out.push(element_type as u8);
    out.extend_from_slice(name.as_bytes());
    out.push(0);
}

/// Appends a document or an array whose fields `fill` writes.
pub fn document<T>(out: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>) -> Encoded<T>) -> Encoded<T> {
    let start = out.len();
    out.extend([0; 4]);
    let result = fill(out)?;
    out.push(0);
    // A length that does not fit is far above MongoDB's limit, which is checked before anything is sent.
    let length = (out.len() - start) as u32;
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    Ok(result)
}

/// Appends a field that is a document.
pub fn subdocument(name: &str, out: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>) -> Encoded) -> Encoded {
    field_start(ElementType::EmbeddedDocument, name, out);
    document(out, fill)
}

//! Decodes the values of a column that is not nested. Its streams have none for a NULL.

use std::{borrow::Cow, sync::Arc};

use arrow::{
    array::{ArrayRef, BinaryArray, BooleanArray, PrimitiveArray},
    buffer::{BooleanBuffer, NullBuffer, OffsetBuffer},
    datatypes::{
        ArrowPrimitiveType, DataType, Date32Type, Decimal128Type, Float32Type, Float64Type, Int8Type,
        Int16Type, Int32Type, Int64Type,
    },
};
use orc_rust::{proto::stream::Kind, schema::DataType as OrcType};
use thalweg_connector_core::error::Cause;
use thalweg_plan::functions::zone::Zone;

use super::{
    decimals,
    integers::Encoding,
    stream::{Stream, StreamEncoding},
    strings::{self, Dictionary, total_length},
    stripe::Stripe,
    time::{Rebased, TimestampDecoder},
};
use crate::rebase;

/// The decoder of one column in one stripe.
pub struct ValueDecoder {
    pub data: Stream,
    pub layout: ValueEncoding,
}

/// The column's type, with its second stream if it has one.
pub enum ValueEncoding {
    Boolean,
    Byte,
    Short,
    Int,
    Long,
    Date { is_julian: bool },
    Float,
    Double,
    Decimal { scales: Stream, precision: u8, scale: i8 },
    Timestamp { nanos: Stream, timestamps: TimestampDecoder },
    Binary { lengths: Stream },
    String { lengths: Stream },
    Dictionary(Dictionary),
}

impl ValueDecoder {
    /// Prepares to read a column that the table has as `to`.
    pub fn new(stripe: &Stripe, stored: &OrcType, to: &DataType, rebased: Rebased) -> Result<Self, Cause> {
        let encoding = stripe.encoding(stored.column_index())?;
        let signed =
            StreamEncoding::Integers(Encoding { is_version_2: encoding.is_version_2, is_signed: true });
        let unsigned =
            StreamEncoding::Integers(Encoding { is_version_2: encoding.is_version_2, is_signed: false });
        let stream = |kind, content| stripe.stream(stored.column_index(), kind, content);
        let of = |content, layout| Self { data: stream(Kind::Data, content), layout };
        let lengths = stream(Kind::Length, unsigned);
        Ok(match (stored, to) {
            (OrcType::Boolean { .. }, _) => of(StreamEncoding::Bits, ValueEncoding::Boolean),
            (OrcType::Byte { .. }, _) => of(StreamEncoding::Bytes, ValueEncoding::Byte),
            (OrcType::Short { .. }, _) => of(signed, ValueEncoding::Short),
            (OrcType::Int { .. }, _) => of(signed, ValueEncoding::Int),
            (OrcType::Long { .. }, _) => of(signed, ValueEncoding::Long),
            (OrcType::Date { .. }, _) => of(signed, ValueEncoding::Date { is_julian: rebased.dates }),
            (OrcType::Float { .. }, _) => of(StreamEncoding::Raw, ValueEncoding::Float),
            (OrcType::Double { .. }, _) => of(StreamEncoding::Raw, ValueEncoding::Double),
            (OrcType::Decimal { precision, scale, .. }, _) => {
                let scales = stream(Kind::Secondary, signed);
                of(
                    StreamEncoding::Raw,
                    ValueEncoding::Decimal { scales, precision: *precision as u8, scale: *scale as i8 },
                )
            }
            (
                OrcType::Timestamp { .. } | OrcType::TimestampWithLocalTimezone { .. },
                DataType::Timestamp(unit, instant),
            ) => {
                let zone = if matches!(stored, OrcType::Timestamp { .. }) { stripe.zone } else { Zone::UTC };
                let java_zone =
                    if instant.is_none() && rebased.zone_offsets { stripe.zone } else { Zone::UTC };
                let timestamps = TimestampDecoder::new(zone, java_zone, rebased.timestamps, *unit);
                of(signed, ValueEncoding::Timestamp { nanos: stream(Kind::Secondary, unsigned), timestamps })
            }
            (OrcType::Binary { .. }, _) => of(StreamEncoding::Raw, ValueEncoding::Binary { lengths }),
            (OrcType::String { .. } | OrcType::Varchar { .. } | OrcType::Char { .. }, _) => {
                let entries = stream(Kind::DictionaryData, StreamEncoding::Raw);
                match encoding.dictionary_size {
                    Some(size) => {
                        of(unsigned, ValueEncoding::Dictionary(Dictionary::new(size, entries, lengths)))
                    }
                    None => of(StreamEncoding::Raw, ValueEncoding::String { lengths }),
                }
            }
            _ => return Err("a column has a type that no table can read".into()),
        })
    }

    /// Returns the streams that have positions in the row index, in their order there.
    pub fn streams(&mut self) -> Vec<&mut Stream> {
        match &mut self.layout {
            ValueEncoding::Decimal { scales: second, .. }
            | ValueEncoding::Timestamp { nanos: second, .. }
            | ValueEncoding::Binary { lengths: second }
            | ValueEncoding::String { lengths: second } => vec![&mut self.data, second],
            _ => vec![&mut self.data],
        }
    }

    /// Reads rows of which `count` are not NULL. Timestamps are returned as integers in the table's unit.
    pub fn read(&mut self, count: usize, nulls: Option<NullBuffer>) -> Result<ArrayRef, Cause> {
        let data = &mut self.data;
        Ok(match &mut self.layout {
            ValueEncoding::Boolean => {
                Arc::new(BooleanArray::new(spread_bits(data.bits(count)?, nulls.as_ref()), nulls))
            }
            ValueEncoding::Byte => {
                Arc::new(array::<Int8Type>(narrowed(data.integers(count)?, |value| value as i8)?, nulls))
            }
            ValueEncoding::Short => {
                Arc::new(array::<Int16Type>(narrowed(data.integers(count)?, |value| value as i16)?, nulls))
            }
            ValueEncoding::Int => {
                Arc::new(array::<Int32Type>(narrowed(data.integers(count)?, |value| value as i32)?, nulls))
            }
            ValueEncoding::Long => Arc::new(array::<Int64Type>(data.integers(count)?.to_vec(), nulls)),
            ValueEncoding::Date { is_julian } => {
                let days = narrowed(data.integers(count)?, |value| value as i32)?;
                let is_affected =
                    *is_julian && days.iter().copied().fold(0, i32::min) < rebase::FIRST_GREGORIAN_DAY;
                let dates: ArrayRef = Arc::new(array::<Date32Type>(days, nulls));
                if is_affected { rebase::dates(&dates) } else { dates }
            }
            ValueEncoding::Float => {
                Arc::new(array::<Float32Type>(floats(data, count, f32::from_le_bytes)?, nulls))
            }
            ValueEncoding::Double => {
                Arc::new(array::<Float64Type>(floats(data, count, f64::from_le_bytes)?, nulls))
            }
            ValueEncoding::Decimal { scales, precision, scale } => {
                let values = decimals::read(data, scales.integers(count)?, (*scale).into())?;
                Arc::new(array::<Decimal128Type>(values, nulls).with_precision_and_scale(*precision, *scale)?)
            }
            ValueEncoding::Timestamp { nanos, timestamps } => Arc::new(array::<Int64Type>(
                timestamps.ticks(data.integers(count)?, nanos.integers(count)?)?,
                nulls,
            )),
            ValueEncoding::Binary { lengths } => {
                let offsets = offsets(lengths.integers(count)?, nulls.as_ref())?;
                let bytes = data.bytes(offsets[offsets.len() - 1] as usize)?;
                Arc::new(BinaryArray::try_new(offsets, bytes.into(), nulls)?)
            }
            ValueEncoding::String { lengths } => {
                let lengths = spread(lengths.integers(count)?.into(), nulls.as_ref(), 0);
                Arc::new(strings::read(data, &lengths, nulls)?)
            }
            ValueEncoding::Dictionary(dictionary) => {
                let codes = dictionary.codes(data.integers(count)?)?;
                Arc::new(
                    dictionary.pick(&spread(codes.into(), nulls.as_ref(), dictionary.null_code()), nulls),
                )
            }
        })
    }
}

/// Turns the lengths of the rows that are not NULL into the offsets of all.
pub fn offsets(lengths: &[i64], nulls: Option<&NullBuffer>) -> Result<OffsetBuffer<i32>, Cause> {
    total_length(lengths)?;
    Ok(OffsetBuffer::from_lengths(spread(lengths.into(), nulls, 0).iter().map(|length| *length as usize)))
}

/// Moves the values to the rows that are not NULL. The others get `filler`.
pub fn spread<'a, T: Copy>(values: Cow<'a, [T]>, nulls: Option<&NullBuffer>, filler: T) -> Cow<'a, [T]> {
    let Some(nulls) = nulls else { return values };
    let mut rows = vec![filler; nulls.len().next_multiple_of(64)];
    let mut rest = &values[..];
    for (rows, mut valid) in
        rows.as_chunks_mut::<64>().0.iter_mut().zip(nulls.inner().bit_chunks().iter_padded())
    {
        let count = valid.count_ones() as usize;
        for value in &rest[..count] {
            rows[valid.trailing_zeros() as usize % 64] = *value;
            valid &= valid - 1;
        }
        rest = &rest[count..];
    }
    rows.truncate(nulls.len());
    rows.into()
}

/// Like [`spread`], with `false` for a NULL.
pub fn spread_bits(bits: BooleanBuffer, nulls: Option<&NullBuffer>) -> BooleanBuffer {
    let Some(nulls) = nulls else { return bits };
    let rows = spread(bits.iter().collect(), Some(nulls), false);
    BooleanBuffer::collect_bool(rows.len(), |row| rows[row])
}

fn array<T: ArrowPrimitiveType>(values: Vec<T::Native>, nulls: Option<NullBuffer>) -> PrimitiveArray<T> {
    PrimitiveArray::new(
        spread(values.into(), nulls.as_ref(), T::Native::default()).into_owned().into(),
        nulls,
    )
}

fn narrowed<T>(values: &[i64], narrow: impl Fn(i64) -> T) -> Result<Vec<T>, Cause> {
    let width = 8 * size_of::<T>();
    match values.iter().fold(0, |bits, value| bits | value.wrapping_add(1 << (width - 1))) >> width {
        0 => Ok(values.iter().copied().map(narrow).collect()),
        _ => Err("an integer is too large for its type".into()),
    }
}

fn floats<T, const BYTES: usize>(
    data: &mut Stream,
    count: usize,
    float: impl Fn([u8; BYTES]) -> T,
) -> Result<Vec<T>, Cause> {
    Ok(data.bytes(count * BYTES)?.as_chunks().0.iter().copied().map(float).collect())
}

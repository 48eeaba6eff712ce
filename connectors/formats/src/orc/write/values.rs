//! Encodes the values of one column that are not NULL into the streams of its type.

use std::io;

use arrow::{
    array::{ArrayRef, ArrowPrimitiveType, AsArray as _},
    compute::{max_string_view, min_string_view},
    datatypes::{
        DataType, Date32Type, Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type,
        Int64Type, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType, TimestampNanosecondType,
        TimestampSecondType, ToByteSlice as _,
    },
};
use orc_rust::proto::{column_encoding, stream::Kind};

use super::{
    statistics::Statistics,
    stream::{Bits, Chunker, Integers, Stream, Width},
    strings::{Direct, Indexed},
};
use crate::{epoch_time::NANOS_PER_SECOND, varint};

/// Timestamps count from the start of 2015.
const EPOCH_SECONDS: i64 = 1_420_070_400;
/// Readers take a second off a time before 1970 that has at least this fraction.
const BORROWING_NANOS_MIN: i64 = 1_000_000;

/// A time in the second before 1970 with a fraction of at least [`BORROWING_NANOS_MIN`]. It would be stored
/// with 0 seconds, and so be read a second late (ORC-763, ORC-771).
pub struct UnencodableTimestamp {
    pub nanos: i64,
}

/// The streams of one stripe, apart from the one that marks NULLs.
pub enum Values {
    Rows,
    Booleans(Bits),
    Bytes(Integers),
    /// Also dates, and the sizes of lists and maps.
    Integers(Integers),
    Floats(Stream),
    Decimals {
        digits: Stream,
        scales: Integers,
    },
    Timestamps {
        seconds: Integers,
        nanos: Integers,
    },
    Direct(Direct),
    Indexed(Indexed),
}

impl Values {
    pub fn new(data_type: &DataType, has_dictionary: bool) -> Self {
        let data = |width| Integers::new(Kind::Data, width);
        match data_type {
            DataType::Struct(_) => Self::Rows,
            DataType::Boolean => Self::Booleans(Bits::default()),
            DataType::Int8 => Self::Bytes(data(Width::Byte)),
            DataType::Float32 | DataType::Float64 => Self::Floats(Stream::new(Kind::Data)),
            DataType::Decimal128(..) => Self::Decimals {
                digits: Stream::new(Kind::Data),
                scales: Integers::new(Kind::Secondary, Width::Signed),
            },
            DataType::Timestamp(..) => Self::Timestamps {
                seconds: data(Width::Signed),
                nanos: Integers::new(Kind::Secondary, Width::Unsigned),
            },
            DataType::Utf8View if has_dictionary => Self::Indexed(Indexed::default()),
            DataType::Utf8View | DataType::Binary => Self::Direct(Direct::new(Kind::Data)),
            DataType::List(_) | DataType::Map(..) => {
                Self::Integers(Integers::new(Kind::Length, Width::Unsigned))
            }
            _ => Self::Integers(data(Width::Signed)),
        }
    }

    /// Appends an array of the column's type that is not empty and has no NULL.
    pub fn extend(
        &mut self,
        array: &ArrayRef,
        statistics: &mut Statistics,
    ) -> Result<(), UnencodableTimestamp> {
        match (self, array.data_type()) {
            (Self::Rows, _) => {}
            (Self::Booleans(bits), _) => {
                bits.extend(array.as_boolean().values());
                statistics.add_sum(array.as_boolean().true_count() as i128);
            }
            (Self::Bytes(data) | Self::Integers(data), _) => integers(array, data, statistics),
            (Self::Floats(data), DataType::Float32) => floats::<Float32Type>(array, data, statistics),
            (Self::Floats(data), _) => floats::<Float64Type>(array, data, statistics),
            (Self::Decimals { digits, scales }, _) => {
                let decimals = array.as_primitive::<Decimal128Type>();
                decimals.values().iter().for_each(|value| put_decimal(&mut digits.plain, *value));
                scales.extend(std::iter::repeat_n(decimals.scale().into(), array.len()));
                statistics.add_decimals(decimals.values());
            }
            (Self::Timestamps { seconds, nanos }, data_type) => {
                let put = match data_type {
                    DataType::Timestamp(TimeUnit::Second, _) => timestamps::<TimestampSecondType, 1>,
                    DataType::Timestamp(TimeUnit::Millisecond, _) => {
                        timestamps::<TimestampMillisecondType, 1_000>
                    }
                    DataType::Timestamp(TimeUnit::Microsecond, _) => {
                        timestamps::<TimestampMicrosecondType, 1_000_000>
                    }
                    _ => timestamps::<TimestampNanosecondType, NANOS_PER_SECOND>,
                };
                put(array, seconds, nanos, statistics)?;
            }
            (Self::Direct(direct), DataType::Binary) => {
                let (offsets, bytes) =
                    (array.as_binary::<i32>().offsets(), array.as_binary::<i32>().values());
                let bytes = &bytes[offsets[0] as usize..offsets[array.len()] as usize];
                direct.bytes.plain.extend_from_slice(bytes);
                direct.lengths.extend(offsets.lengths().map(|length| length as i64));
                statistics.add_sum(bytes.len() as i128);
            }
            (Self::Direct(direct), _) => {
                direct.extend(array.as_string_view().bytes_iter());
                add_strings(array, statistics);
            }
            (Self::Indexed(indexed), _) => {
                indexed.extend(array.as_string_view());
                add_strings(array, statistics);
            }
        }
        Ok(())
    }

    /// Notes that a row group starts here.
    pub fn mark(&mut self) {
        match self {
            Self::Rows => {}
            Self::Booleans(bits) => bits.mark(),
            Self::Bytes(data) | Self::Integers(data) => data.mark(),
            Self::Floats(data) => data.mark(&[]),
            Self::Decimals { digits, scales } => {
                digits.mark(&[]);
                scales.mark();
            }
            Self::Timestamps { seconds, nanos } => {
                seconds.mark();
                nanos.mark();
            }
            Self::Direct(direct) => direct.mark(),
            Self::Indexed(indexed) => indexed.mark(),
        }
    }

    /// Compresses the chunks that are full, and returns the memory in use.
    pub fn compress(&mut self, chunker: &mut Chunker) -> io::Result<usize> {
        let mut compress = |stream: &mut Stream| stream.compress(chunker).map(|()| stream.held_bytes());
        Ok(match self {
            Self::Rows => 0,
            Self::Booleans(bits) => bits.held_bytes(),
            Self::Bytes(data) | Self::Integers(data) => compress(&mut data.stream)?,
            Self::Floats(data) => compress(data)?,
            Self::Decimals { digits, scales } => compress(digits)? + compress(&mut scales.stream)?,
            Self::Timestamps { seconds, nanos } => {
                compress(&mut seconds.stream)? + compress(&mut nanos.stream)?
            }
            Self::Direct(direct) => compress(&mut direct.bytes)? + compress(&mut direct.lengths.stream)?,
            Self::Indexed(indexed) => indexed.held_bytes(),
        })
    }

    /// Returns the encoding, and the size of the dictionary.
    pub fn encoding(&self) -> (column_encoding::Kind, Option<usize>) {
        match self {
            Self::Rows | Self::Booleans(_) | Self::Bytes(_) | Self::Floats(_) => {
                (column_encoding::Kind::Direct, None)
            }
            Self::Indexed(indexed) => (column_encoding::Kind::DictionaryV2, Some(indexed.dictionary.len())),
            _ => (column_encoding::Kind::DirectV2, None),
        }
    }

    /// Returns the streams in the order of their positions in the row index.
    pub fn into_streams(self) -> Vec<Stream> {
        match self {
            Self::Rows => Vec::new(),
            Self::Booleans(bits) => vec![bits.into_stream(Kind::Data)],
            Self::Bytes(data) | Self::Integers(data) => vec![data.into_stream()],
            Self::Floats(data) => vec![data],
            Self::Decimals { digits, scales } => vec![digits, scales.into_stream()],
            Self::Timestamps { seconds, nanos } => vec![seconds.into_stream(), nanos.into_stream()],
            Self::Direct(direct) => direct.into_streams(),
            Self::Indexed(indexed) => indexed.into_streams(),
        }
    }
}

fn integers(array: &ArrayRef, data: &mut Integers, statistics: &mut Statistics) {
    fn put<T: Copy + Into<i64>>(values: &[T], data: &mut Integers, statistics: &mut Statistics) {
        data.extend(values.iter().map(|value| (*value).into()));
        statistics.add_integers(values.iter().map(|value| (*value).into()));
    }
    let sizes = |offsets: &[i32]| Vec::from_iter(offsets.windows(2).map(|ends| ends[1] - ends[0]));
    match array.data_type() {
        DataType::Int8 => put(array.as_primitive::<Int8Type>().values(), data, statistics),
        DataType::Int16 => put(array.as_primitive::<Int16Type>().values(), data, statistics),
        DataType::Int32 => put(array.as_primitive::<Int32Type>().values(), data, statistics),
        DataType::Date32 => put(array.as_primitive::<Date32Type>().values(), data, statistics),
        DataType::List(_) => put(&sizes(array.as_list::<i32>().value_offsets()), data, statistics),
        DataType::Map(..) => put(&sizes(array.as_map().value_offsets()), data, statistics),
        _ => put(array.as_primitive::<Int64Type>().values(), data, statistics),
    }
}

fn floats<T: ArrowPrimitiveType<Native: Into<f64>>>(
    array: &ArrayRef,
    data: &mut Stream,
    statistics: &mut Statistics,
) {
    let values: &[T::Native] = array.as_primitive::<T>().values();
    // Both Arrow and ORC are little-endian.
    data.plain.extend_from_slice(values.to_byte_slice());
    statistics.add_floats(values.iter().map(|value| (*value).into()));
}

fn add_strings(array: &ArrayRef, statistics: &mut Statistics) {
    let strings = array.as_string_view();
    if let Some((min, max)) = min_string_view(strings).zip(max_string_view(strings)) {
        statistics.add_strings(min, max);
    }
    statistics.add_sum(strings.lengths().map(u64::from).sum::<u64>().into());
}

#[inline]
fn put_decimal(output: &mut Vec<u8>, value: i128) {
    let mut rest = ((value << 1) ^ (value >> 127)) as u128;
    while rest > u64::MAX.into() {
        output.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    varint::put(output, rest as u64);
}

fn timestamps<T: ArrowPrimitiveType<Native = i64>, const TICKS_PER_SECOND: i64>(
    array: &ArrayRef,
    seconds: &mut Integers,
    nanos: &mut Integers,
    statistics: &mut Statistics,
) -> Result<(), UnencodableTimestamp> {
    let ticks = array.as_primitive::<T>().values().iter().copied();
    let nanos_of = |ticks: i64| ticks.rem_euclid(TICKS_PER_SECOND) * (NANOS_PER_SECOND / TICKS_PER_SECOND);
    let in_last_second = ticks.clone().filter(|ticks| (-TICKS_PER_SECOND..0).contains(ticks));
    if let Some(nanos) = in_last_second.map(nanos_of).find(|nanos| *nanos >= BORROWING_NANOS_MIN) {
        return Err(UnencodableTimestamp { nanos });
    }
    let stored = ticks.clone().map(|ticks| {
        let nanos = nanos_of(ticks);
        match ticks.div_euclid(TICKS_PER_SECOND) {
            seconds @ ..-1 if nanos >= BORROWING_NANOS_MIN => (seconds + 1, nanos),
            seconds => (seconds, nanos),
        }
    });
    seconds.extend(stored.clone().map(|(seconds, _)| seconds.wrapping_sub(EPOCH_SECONDS)));
    nanos.extend(stored.map(|(_, nanos)| without_zeros(nanos as u32)));
    statistics.add_integers(ticks);
    Ok(())
}

/// Cuts off trailing decimal zeros. The low three bits hold their number less one. Any number of them may
/// stay, so only those of whole milliseconds and microseconds are looked for.
#[inline]
fn without_zeros(nanos: u32) -> i64 {
    match nanos {
        0 => 0,
        _ if nanos.is_multiple_of(1_000_000) => i64::from(nanos / 1_000_000) << 3 | 5,
        _ if nanos.is_multiple_of(1_000) => i64::from(nanos / 1_000) << 3 | 2,
        _ => i64::from(nanos) << 3,
    }
}

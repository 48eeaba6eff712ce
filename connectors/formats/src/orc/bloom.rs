//! ORC's Bloom filters, of which a column may have one for each row group.

use std::f64::consts::LN_2;

use arrow::{
    array::{ArrayRef, AsArray as _},
    datatypes::{DataType, Decimal128Type, Float64Type, Int64Type},
    error::ArrowError,
};
use thalweg_plan::lanes::first;

use super::message::{self, Field};
use crate::{
    epoch_time,
    schema::{cast, retyped::without_trailing_zeros},
};

// Field numbers from the specification.
const FUNCTIONS: u64 = 1;
const WORDS: u64 = 2;
const BYTES: u64 = 3;

/// The version in which strings are hashed as UTF-8, and timestamps in UTC.
pub const VERSION: u64 = 1;
const FUNCTIONS_MAX: i32 = 64;
/// The limit of a written filter.
const BITS_MAX: usize = 1 << 27;

/// A set of hashes.
#[derive(Clone)]
pub struct BloomFilter {
    functions: i32,
    pub bits: Vec<u8>,
}

impl BloomFilter {
    /// Creates a filter that has this share of false positives once it holds `values`.
    pub fn new(values: usize, false_positives: f64) -> Self {
        let bits_per_value = -false_positives.ln() / (LN_2 * LN_2);
        let bits = ((values as f64 * bits_per_value) as usize).clamp(1, BITS_MAX).next_multiple_of(64);
        let functions = ((bits_per_value * LN_2).round() as i32).clamp(1, FUNCTIONS_MAX);
        Self { functions, bits: vec![0; bits / 8] }
    }

    pub fn decode(fields: &[Field<'_>]) -> Option<Self> {
        let parts = fields.iter().filter(|field| matches!(field.number, WORDS | BYTES));
        let bits = parts.map(|field| field.bytes).collect::<Vec<_>>().concat();
        let functions = i32::try_from(message::integer(fields, FUNCTIONS)).ok()?;
        let is_valid = !bits.is_empty() && bits.len().is_multiple_of(8) && functions <= FUNCTIONS_MAX;
        is_valid.then_some(Self { functions, bits })
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut encoded = Vec::new();
        message::put_integer(&mut encoded, FUNCTIONS, self.functions as u64);
        message::put_bytes(&mut encoded, BYTES, &self.bits);
        encoded
    }

    pub fn insert(&mut self, hash: u64) {
        self.positions(hash).for_each(|bit| self.bits[bit / 8] |= 1 << (bit % 8));
    }

    pub fn may_contain(&self, hash: u64) -> bool {
        self.positions(hash).all(|bit| self.bits[bit / 8] & (1 << (bit % 8)) != 0)
    }

    fn positions(&self, hash: u64) -> impl Iterator<Item = usize> + use<> {
        let size = 8 * self.bits.len();
        (1..=self.functions).map(move |function| {
            let combined = (hash as i32).wrapping_add(function.wrapping_mul((hash >> 32) as i32));
            (combined ^ (combined >> 31)) as usize % size
        })
    }
}

/// Hashes the values of an array that is not nested and has no NULL.
pub fn hashes(array: &ArrayRef) -> Result<Vec<u64>, ArrowError> {
    Ok(match array.data_type() {
        DataType::Utf8View => array.as_string_view().bytes_iter().map(hash_bytes).collect(),
        DataType::Binary => array.as_binary::<i32>().iter().flatten().map(hash_bytes).collect(),
        DataType::Decimal128(..) => {
            let texts =
                (0..array.len()).map(|row| array.as_primitive::<Decimal128Type>().value_as_string(row));
            texts.map(|text| hash_bytes(without_trailing_zeros(&text).as_bytes())).collect()
        }
        DataType::Timestamp(unit, _) => {
            let times = epoch_time::all(array, *unit).flatten();
            times
                .map(|time| {
                    hash_integer(time.seconds.wrapping_mul(1000).wrapping_add(time.nanos / 1_000_000))
                })
                .collect()
        }
        DataType::Float32 | DataType::Float64 => {
            let hash =
                |value: &f64| hash_integer(if value.is_nan() { f64::NAN } else { *value }.to_bits() as i64);
            cast(array, &DataType::Float64)?.as_primitive::<Float64Type>().values().iter().map(hash).collect()
        }
        _ => cast(array, &DataType::Int64)?
            .as_primitive::<Int64Type>()
            .values()
            .iter()
            .copied()
            .map(hash_integer)
            .collect(),
    })
}

/// Thomas Wang's hash, with shifts that keep the sign.
fn hash_integer(value: i64) -> u64 {
    let start = value.wrapping_mul((1 << 21) - 1).wrapping_sub(1);
    let rounds = [(24, 265), (14, 21), (28, (1 << 31) + 1)].into_iter();
    rounds.fold(start, |hash, (shift, factor)| (hash ^ (hash >> shift)).wrapping_mul(factor)) as u64
}

/// Hive's variant of Murmur3, which has one lane of 64 bits.
fn hash_bytes(bytes: &[u8]) -> u64 {
    let mixed = |word| {
        u64::from_le_bytes(word)
            .wrapping_mul(0x87c3_7b91_1142_53d5)
            .rotate_left(31)
            .wrapping_mul(0x4cf5_ad43_2745_937f)
    };
    let (words, rest) = bytes.as_chunks();
    let hash = words.iter().fold(104_729_u64, |hash, word| {
        (hash ^ mixed(*word)).rotate_left(27).wrapping_mul(5).wrapping_add(0x52dc_e729)
    });
    let factors = [0xff51_afd7_ed55_8ccd, 0xc4ce_b9fe_1a85_ec53, 1].into_iter();
    factors.fold(hash ^ mixed(first(rest)) ^ bytes.len() as u64, |hash, factor| {
        (hash ^ (hash >> 33)).wrapping_mul(factor)
    })
}

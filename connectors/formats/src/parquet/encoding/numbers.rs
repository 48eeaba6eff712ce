//! The physical types `INT32`, `INT64`, `FLOAT` and `DOUBLE`, which also hold dates, times and decimals of up to
//! 18 digits.

use std::{marker::PhantomData, sync::Arc};

use arrow::{
    array::{Array, ArrayRef, AsArray as _},
    compute::cast,
    datatypes::{
        ArrowNativeType, ArrowPrimitiveType, DataType, Decimal128Type, Float32Type, Float64Type, Int32Type,
        Int64Type, ToByteSlice as _,
    },
};
use parquet::errors::Result;

use super::{
    bound::{Bound, Bounds},
    interner::Interner,
    values::{Dictionary, Values},
};

/// Bounds are kept for this many interleaved subsequences, which the processor works on at once.
const LANES: usize = 4;
/// The widest range of keys that a dictionary looks up by position.
const WINDOW_KEYS_MAX: u64 = 1 << 16;
/// The window moves at most once in this many lookups that it could not answer.
const WINDOW_MISSES_MIN: usize = 4096;
const UNKNOWN: u32 = u32::MAX;

/// A number as Parquet stores it.
pub trait Number: ArrowNativeType {
    type Arrow: ArrowPrimitiveType<Native = Self>;
    const LOWEST: Self;
    const HIGHEST: Self;

    /// Returns the bits, extended by their sign. They tell -0.0 from 0.0, and one NaN from another.
    fn key(self) -> u64;
    fn from_plain(bytes: &[u8]) -> Self;
    fn bounds(min: Self, max: Self) -> Bounds;
}

macro_rules! number {
    ($native:ty, $bits:ty, $arrow:ty, $bound:ident, $lowest:ident, $highest:ident, $low_zero:expr, $zero:expr) => {
        impl Number for $native {
            type Arrow = $arrow;
            const LOWEST: Self = Self::$lowest;
            const HIGHEST: Self = Self::$highest;

            fn key(self) -> u64 {
                <$bits>::from_le_bytes(self.to_le_bytes()) as u64
            }

            fn from_plain(bytes: &[u8]) -> Self {
                Self::from_le_bytes(*bytes.first_chunk().expect("values are read whole"))
            }

            /// The format wants a bound of zero with the sign that makes it wider.
            fn bounds(min: Self, max: Self) -> Bounds {
                let min = if min == $zero { $low_zero } else { min };
                let max = if max == $zero { $zero } else { max };
                (Bound::$bound(min), Bound::$bound(max))
            }
        }
    };
}

number!(i32, i32, Int32Type, Int32, MIN, MAX, 0, 0);
number!(i64, i64, Int64Type, Int64, MIN, MAX, 0, 0);
number!(f32, i32, Float32Type, Float, NEG_INFINITY, INFINITY, -0.0, 0.0);
number!(f64, i64, Float64Type, Double, NEG_INFINITY, INFINITY, -0.0, 0.0);

/// The values of a column that is stored as `T`.
#[derive(Default)]
pub struct Numbers<T>(PhantomData<T>);

impl<T: Number> Values for Numbers<T> {
    fn stored(&self, array: &ArrayRef) -> Result<ArrayRef> {
        // A cast would drop the digits after the point.
        Ok(match (array.as_primitive_opt::<Decimal128Type>(), T::Arrow::DATA_TYPE) {
            (Some(decimals), DataType::Int32) => {
                Arc::new(decimals.unary::<_, Int32Type>(|value| value as i32))
            }
            (Some(decimals), _) => Arc::new(decimals.unary::<_, Int64Type>(|value| value as i64)),
            (None, to) => cast(array, &to)?,
        })
    }

    fn plain_bytes(&self, array: &dyn Array) -> usize {
        (array.len() - array.null_count()) * size_of::<T>()
    }

    fn write_plain(&self, array: &dyn Array, out: &mut Vec<u8>) {
        out.extend_from_slice(array.as_primitive::<T::Arrow>().values().to_byte_slice());
    }

    /// Leaves out NaN, because no comparison with it holds.
    fn bounds(&self, plain: &[u8]) -> Option<Bounds> {
        let lower = |a: T, b: T| if b < a { b } else { a };
        let higher = |a: T, b: T| if b > a { b } else { a };
        let (mut mins, mut maxes) = ([T::HIGHEST; LANES], [T::LOWEST; LANES]);
        let mut widen = |values: &[u8]| {
            for (lane, value) in values.chunks_exact(size_of::<T>()).map(T::from_plain).enumerate() {
                (mins[lane], maxes[lane]) = (lower(mins[lane], value), higher(maxes[lane], value));
            }
        };
        let mut groups = plain.chunks_exact(LANES * size_of::<T>());
        groups.by_ref().for_each(&mut widen);
        widen(groups.remainder());
        let (min, max) = (mins.into_iter().reduce(lower)?, maxes.into_iter().reduce(higher)?);
        (min <= max).then(|| T::bounds(min, max))
    }

    fn dictionary(&self) -> Box<dyn Dictionary> {
        Box::new(NumberDictionary::<T>::default())
    }
}

#[derive(Default)]
struct NumberDictionary<T> {
    /// Its keys are the entries.
    interner: Interner,
    /// The indices of the keys from `window_start` on, as far as they were looked up. Dates and codes lie
    /// close together, and this takes a fraction of the cache that the hash table does.
    window: Vec<u32>,
    window_start: u64,
    window_misses: usize,
    stored: PhantomData<T>,
}

impl<T> NumberDictionary<T> {
    /// Lays the window over all entries, if they are close enough.
    fn move_window(&mut self) {
        let keys = self.interner.keys().iter().map(|key| *key as i64);
        let (min, max) = keys.fold((i64::MAX, i64::MIN), |(min, max), key| (min.min(key), max.max(key)));
        let span = max.abs_diff(min);
        self.window = if span < WINDOW_KEYS_MAX { vec![UNKNOWN; span as usize + 1] } else { Vec::new() };
        (self.window_start, self.window_misses) = (min as u64, 0);
    }
}

impl<T: Number> Dictionary for NumberDictionary<T> {
    fn intern(&mut self, array: &dyn Array, indices: &mut Vec<u32>) {
        let values = array.as_primitive::<T::Arrow>().values();
        if self.window_misses > WINDOW_MISSES_MIN.max(2 * self.entries()) {
            self.move_window();
        }
        let (window, window_start) = (&mut self.window[..], self.window_start);
        let (interner, misses) = (&mut self.interner, &mut self.window_misses);
        indices.extend(values.iter().map(move |value| {
            let Some(index) = window.get_mut(value.key().wrapping_sub(window_start) as usize) else {
                *misses += 1;
                return interner.index(value.key());
            };
            if *index == UNKNOWN {
                *index = interner.index(value.key());
            }
            *index
        }));
    }

    fn entries(&self) -> usize {
        self.interner.keys().len()
    }

    fn plain_bytes(&self) -> usize {
        self.entries() * size_of::<T>()
    }

    fn write_plain(&self, indices: &[u32], out: &mut Vec<u8>) {
        let (keys, start) = (self.interner.keys(), out.len());
        out.resize(start + indices.len() * size_of::<T>(), 0);
        for (value, index) in out[start..].chunks_exact_mut(size_of::<T>()).zip(indices) {
            value.copy_from_slice(&keys[*index as usize].to_le_bytes()[..size_of::<T>()]);
        }
    }

    fn held_bytes(&self) -> usize {
        self.interner.held_bytes() + self.window.capacity() * size_of::<u32>()
    }
}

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

/// A number as Parquet stores it.
pub trait Number: ArrowNativeType {
    type Arrow: ArrowPrimitiveType<Native = Self>;
    const LOWEST: Self;
    const HIGHEST: Self;

    /// Returns the bits. They tell -0.0 from 0.0, and one NaN from another.
    fn key(self) -> u64;
    fn from_plain(bytes: &[u8]) -> Self;
    fn bounds(min: Self, max: Self) -> Bounds;
}

macro_rules! number {
    ($native:ty, $arrow:ty, $bound:ident, $lowest:ident, $highest:ident, $low_zero:expr, $zero:expr) => {
        impl Number for $native {
            type Arrow = $arrow;
            const LOWEST: Self = Self::$lowest;
            const HIGHEST: Self = Self::$highest;

            fn key(self) -> u64 {
                let mut bytes = [0; 8];
                bytes[..size_of::<Self>()].copy_from_slice(&self.to_le_bytes());
                u64::from_le_bytes(bytes)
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

number!(i32, Int32Type, Int32, MIN, MAX, 0, 0);
number!(i64, Int64Type, Int64, MIN, MAX, 0, 0);
number!(f32, Float32Type, Float, NEG_INFINITY, INFINITY, -0.0, 0.0);
number!(f64, Float64Type, Double, NEG_INFINITY, INFINITY, -0.0, 0.0);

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
        Box::new(NumberDictionary::<T>(Interner::default(), PhantomData))
    }
}

/// The interner's keys are the entries.
struct NumberDictionary<T>(Interner, PhantomData<T>);

impl<T: Number> Dictionary for NumberDictionary<T> {
    fn intern(&mut self, array: &dyn Array, indices: &mut Vec<u32>) {
        let values = array.as_primitive::<T::Arrow>().values();
        indices.extend(values.iter().map(|value| self.0.index(value.key())));
    }

    fn entries(&self) -> usize {
        self.0.keys().len()
    }

    fn plain_bytes(&self) -> usize {
        self.entries() * size_of::<T>()
    }

    fn write_plain(&self, indices: &[u32], out: &mut Vec<u8>) {
        let (keys, start) = (self.0.keys(), out.len());
        out.resize(start + indices.len() * size_of::<T>(), 0);
        for (value, index) in out[start..].chunks_exact_mut(size_of::<T>()).zip(indices) {
            value.copy_from_slice(&keys[*index as usize].to_le_bytes()[..size_of::<T>()]);
        }
    }

    fn held_bytes(&self) -> usize {
        self.0.held_bytes()
    }
}

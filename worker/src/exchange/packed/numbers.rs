//! Frame-of-reference encoding: the smallest number, then each number's distance from it in as few bytes as
//! the largest needs. Keys, dates and decimals shrink about as much as with LZ4, in a fraction of the time.

use arrow::{datatypes::ArrowNativeType, error::ArrowError};

use super::cursor::Cursor;
use crate::exchange::block_check::corrupt;

/// A signed integer. It also stands for the bits of any other value of its size.
pub trait Integer: ArrowNativeType + Ord {
    fn distance_from(self, min: Self) -> u128;
    fn plus(self, distance: u128) -> Self;
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl Integer for $integer {
            fn distance_from(self, min: Self) -> u128 {
                self.wrapping_sub(min).cast_unsigned().into()
            }

            fn plus(self, distance: u128) -> Self {
                self.wrapping_add(distance as Self)
            }
        }
    )*};
}
integers!(i8, i16, i32, i64, i128);

/// Appends the width of a distance, the smallest value and the distances.
pub fn pack<T: Integer>(values: &[T], out: &mut Vec<u8>) {
    let first = values.first().copied().unwrap_or_default();
    let (min, max) =
        values.iter().fold((first, first), |(min, max), value| (min.min(*value), max.max(*value)));
    let width = match (u128::BITS - max.distance_from(min).leading_zeros()).div_ceil(8) {
        0 => 0,
        bytes => bytes.next_power_of_two() as usize,
    };
    out.push(width as u8);
    out.extend_from_slice(&min.distance_from(T::default()).to_le_bytes()[..size_of::<T>()]);
    let start = out.len();
    out.resize(start + values.len() * width, 0);
    let distances = &mut out[start..];
    match width {
        0 => {}
        1 => narrow::<T, 1>(values, min, distances),
        2 => narrow::<T, 2>(values, min, distances),
        4 => narrow::<T, 4>(values, min, distances),
        8 => narrow::<T, 8>(values, min, distances),
        _ => narrow::<T, 16>(values, min, distances),
    }
}

/// Appends one value for each of the block's rows.
pub fn unpack<T: Integer>(block: &mut Cursor<'_>, values: &mut Vec<T>) -> Result<(), ArrowError> {
    let width = usize::from(block.byte()?);
    let min = T::default().plus(from_bytes(block.bytes(size_of::<T>())?));
    let distances = block.bytes(block.rows * width)?;
    match width {
        0 => values.resize(values.len() + block.rows, min),
        1 => widen::<T, 1>(distances, min, values),
        2 => widen::<T, 2>(distances, min, values),
        4 => widen::<T, 4>(distances, min, values),
        8 => widen::<T, 8>(distances, min, values),
        16 => widen::<T, 16>(distances, min, values),
        _ => return Err(corrupt("an impossible width of numbers")),
    }
    Ok(())
}

fn narrow<T: Integer, const WIDTH: usize>(values: &[T], min: T, distances: &mut [u8]) {
    for (distance, value) in distances.as_chunks_mut::<WIDTH>().0.iter_mut().zip(values) {
        distance.copy_from_slice(&value.distance_from(min).to_le_bytes()[..WIDTH]);
    }
}

fn widen<T: Integer, const WIDTH: usize>(distances: &[u8], min: T, values: &mut Vec<T>) {
    values.extend(distances.as_chunks::<WIDTH>().0.iter().map(|distance| min.plus(from_bytes(distance))));
}

#[inline]
fn from_bytes(bytes: &[u8]) -> u128 {
    let mut padded = [0; size_of::<u128>()];
    padded[..bytes.len()].copy_from_slice(bytes);
    u128::from_le_bytes(padded)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packed_bytes<T: Integer>(values: &[T]) -> usize {
        let (mut packed, mut found) = (Vec::new(), Vec::<T>::new());
        pack(values, &mut packed);
        unpack(&mut Cursor { rows: values.len(), rest: &packed }, &mut found).unwrap();
        assert_eq!(found, values);
        packed.len() - 1 - size_of::<T>()
    }

    #[test]
    fn a_distance_takes_the_fewest_bytes() {
        assert_eq!(packed_bytes(&[-7_i64, -7]), 0);
        assert_eq!(packed_bytes(&[-7_i64, 248]), 2);
        assert_eq!(packed_bytes(&[-7_i64, 249]), 4);
        assert_eq!(packed_bytes(&[1_i128 << 100, (1 << 100) + 70_000]), 8);
        assert_eq!(packed_bytes(&[i8::MAX, i8::MIN]), 2);
        assert_eq!(packed_bytes(&[i32::MIN, i32::MAX]), 8);
        assert_eq!(packed_bytes(&[i64::MIN, i64::MAX]), 16);
        assert_eq!(packed_bytes(&[i128::MIN, i128::MAX]), 32);
    }
}

//! Sorts rows whose keys are all numbers, dates, timestamps or short strings, each of which maps to an
//! integer with the same order.
//!
//! Each key needs only the bits of its distance from the smallest one. All keys and the row number then often
//! fit in one word, which is sorted by radix.

use std::ops::{BitOr, Shl};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, MAX_INLINE_VIEW_LEN},
    compute::SortOptions,
    datatypes::{ArrowNativeType, DataType},
};

use crate::packed_keys::short_code;

/// One pass of the radix sort orders this many bits. Its counters then fit in the first cache level.
const DIGIT_BITS: u32 = 11;
/// With more passes, or fewer rows, comparing is faster.
const PASSES_MAX: u32 = 4;
const RADIX_ROWS_MIN: usize = 2 << DIGIT_BITS;

/// How the values of one key become numbers from 0 that sort as they do.
struct Key {
    min: i128,
    max: i128,
    has_nulls: bool,
    options: SortOptions,
    /// The low bits that are zero in all values, such as those after the end of the longest string.
    unused_bits: u32,
    bits: u32,
}

/// Returns the sorted row numbers, counted across `batches`, each of which is a list of key columns. Returns
/// `None` if the keys have another type or too many bits.
pub fn sorted_rows(batches: &[Vec<ArrayRef>], options: &[SortOptions]) -> Option<Vec<u32>> {
    let key =
        |(index, options): (usize, &SortOptions)| Key::of(batches.iter().map(|keys| &keys[index]), *options);
    let keys = options.iter().enumerate().map(key).collect::<Option<Vec<_>>>()?;
    let rows: usize = batches.iter().map(|keys| keys[0].len()).sum();
    let (key_bits, row_bits) =
        (keys.iter().map(|key| key.bits).sum::<u32>(), usize::BITS - rows.leading_zeros());
    let row_mask = (1u64 << row_bits) - 1;
    if key_bits + row_bits < u64::BITS {
        let mut words = pack(batches, &keys, row_bits, |code| code as u64);
        match batches.len() == 1 && rows >= RADIX_ROWS_MIN && key_bits <= PASSES_MAX * DIGIT_BITS {
            true => radix_sort(&mut words, row_bits, key_bits),
            false => sort(&mut words, batches.len()),
        }
        return Some(words.iter().map(|word| (word & row_mask) as u32).collect());
    }
    (key_bits + row_bits < u128::BITS).then(|| {
        let mut words = pack(batches, &keys, row_bits, |code| code);
        sort(&mut words, batches.len());
        words.iter().map(|word| (*word as u64 & row_mask) as u32).collect()
    })
}

/// Sorts distinct words. Several batches are sorted chunks, which the stable sort only has to merge.
pub fn sort<T: Ord>(words: &mut [T], batches: usize) {
    if batches > 1 { words.sort() } else { words.sort_unstable() }
}

impl Key {
    fn of<'a>(columns: impl Iterator<Item = &'a ArrayRef>, options: SortOptions) -> Option<Self> {
        let (mut min, mut max, mut used, mut has_nulls) = (i128::MAX, i128::MIN, i128::MIN, false);
        for column in columns {
            has_nulls |= column.null_count() > 0;
            for_each_value(column, |_, value| {
                (min, max, used) = (min.min(value), max.max(value), used | value)
            })?;
        }
        let unused_bits = used.trailing_zeros();
        let largest_code =
            if min <= max { (max.abs_diff(min) >> unused_bits).checked_add(has_nulls.into())? } else { 0 };
        Some(Self {
            min,
            max,
            has_nulls,
            options,
            unused_bits,
            bits: u128::BITS - largest_code.leading_zeros(),
        })
    }

    fn code(&self, value: i128) -> u128 {
        let distance =
            if self.options.descending { self.max.wrapping_sub(value) } else { value.wrapping_sub(self.min) };
        (distance as u128 >> self.unused_bits) + u128::from(self.has_nulls && self.options.nulls_first)
    }

    fn null_code(&self) -> u128 {
        if self.options.nulls_first { 0 } else { (1 << self.bits) - 1 }
    }
}

/// Calls `visit` with the row and value of each row that is not NULL. Returns `None` for other types.
#[inline(always)]
fn for_each_value(column: &ArrayRef, visit: impl FnMut(usize, i128)) -> Option<()> {
    #[inline(always)]
    fn each<T: ArrowNativeType>(
        column: &ArrayRef,
        integer: impl Fn(T) -> i128,
        mut visit: impl FnMut(usize, i128),
    ) {
        let data = column.to_data();
        let values = &data.buffer::<T>(0)[..column.len()];
        match column.nulls() {
            None => values.iter().enumerate().for_each(|(row, value)| visit(row, integer(*value))),
            Some(nulls) => nulls.valid_indices().for_each(|row| visit(row, integer(values[row]))),
        }
    }
    match column.data_type() {
        DataType::Int8 => each::<i8>(column, i128::from, visit),
        DataType::Int16 => each::<i16>(column, i128::from, visit),
        DataType::Int32 | DataType::Date32 => each::<i32>(column, i128::from, visit),
        DataType::Int64 | DataType::Timestamp(..) => each::<i64>(column, i128::from, visit),
        DataType::Decimal128(..) => each::<i128>(column, i128::from, visit),
        // The order of `f64::total_cmp`, which is Arrow's.
        DataType::Float64 => each(column, |bits: i64| (bits ^ (bits >> 63 & i64::MAX)).into(), visit),
        DataType::Utf8View
            if column.as_string_view().lengths().all(|length| length <= MAX_INLINE_VIEW_LEN) =>
        {
            each(column, |view: u128| (short_code(&view).swap_bytes() >> u32::BITS) as i128, visit)
        }
        _ => return None,
    }
    Some(())
}

/// Returns for each row the codes of its keys, followed by its number.
fn pack<T>(batches: &[Vec<ArrayRef>], keys: &[Key], row_bits: u32, word: impl Fn(u128) -> T) -> Vec<T>
where
    T: Copy + Shl<u32, Output = T> + BitOr<Output = T>,
{
    let rows: usize = batches.iter().map(|keys| keys[0].len()).sum();
    let mut all: Vec<T> = (0..rows).map(|row| word(row as u128)).collect();
    let mut rest = all.as_mut_slice();
    for columns in batches {
        let (words, mut shift);
        ((words, rest), shift) = (rest.split_at_mut(columns[0].len()), row_bits);
        for (column, key) in columns.iter().zip(keys).rev() {
            for_each_value(column, |row, value| words[row] = words[row] | word(key.code(value)) << shift);
            for row in column.nulls().map(|nulls| !nulls.inner()).iter().flat_map(|nulls| nulls.set_indices())
            {
                words[row] = words[row] | word(key.null_code()) << shift;
            }
            shift += key.bits;
        }
    }
    all
}

/// Sorts by `bits` bits from `lowest` on. Words that are equal in those keep their order.
fn radix_sort(words: &mut Vec<u64>, lowest: u32, bits: u32) {
    let mut moved = vec![0; words.len()];
    for shift in (lowest..lowest + bits).step_by(DIGIT_BITS as usize) {
        let digit = |word: u64| (word >> shift) as usize & ((1 << DIGIT_BITS) - 1);
        let (mut starts, mut total) = ([0u32; 1 << DIGIT_BITS], 0);
        words.iter().for_each(|word| starts[digit(*word)] += 1);
        for start in &mut starts {
            total += std::mem::replace(start, total);
        }
        for word in words.iter() {
            let start = &mut starts[digit(*word)];
            moved[*start as usize] = *word;
            *start += 1;
        }
        std::mem::swap(words, &mut moved);
    }
}

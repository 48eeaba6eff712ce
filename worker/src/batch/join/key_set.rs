//! The keys of a join's build side as a bitmap, which also numbers them without gaps.
//!
//! Each key has a position in the bitmap. For integers in a narrow range, that is the distance from the
//! smallest one, and a set bit proves a match. For other keys it is a hash, and a set bit only suggests one.
//! A key's slot is the number of set bits before its own. See Barber et al., "Memory-Efficient Hash Joins".

use arrow::{
    array::{Array as _, ArrayRef},
    buffer::{BooleanBuffer, ScalarBuffer},
    datatypes::DataType,
};
use datafusion::error::Result;

use crate::batch::keys;

/// With this many positions for each key, at most one absent key in eight hits a set bit.
const HASHED_POSITIONS_PER_ROW: usize = 8;
const POSITIONS_MIN: usize = 1 << 14;
/// A bitmap of this size stays in the processor's cache. Few keys get one if there is spare memory, so that
/// hardly any other key passes.
const CACHED_POSITIONS: usize = 1 << 18;
const POSITIONS_MAX: usize = 1 << 31;
/// A range this sparse costs 8 bytes a row, and is always used.
const DENSE_POSITIONS_PER_ROW: usize = 32;
/// A range this sparse is used if there is spare memory, because keys often arrive in order.
const SPARSE_POSITIONS_PER_ROW: usize = 2048;
/// Keys are converted in pieces that stay in the cache.
const PIECE_ROWS: usize = 8192;

/// A set of keys.
pub struct KeySet {
    mapping: Mapping,
    /// The position of keys that cannot match. Its bit is the last, and is never set.
    absent: u32,
    words: Vec<Word>,
    slots: usize,
}

enum Mapping {
    Range { min: i64 },
    Hash { nulls_match: bool },
}

#[derive(Clone, Copy, Default)]
struct Word {
    bits: u32,
    /// The number of set bits in earlier words.
    before: u32,
}

impl KeySet {
    /// Builds the set from the key columns of one or more tables. Also returns the position of each row.
    pub fn new(tables: &[Vec<ArrayRef>], nulls_match: bool, spare_bytes: usize) -> Result<(Self, Vec<u32>)> {
        let rows: usize = tables.iter().map(|keys| keys[0].len()).sum();
        let fewest = CACHED_POSITIONS.min(spare_bytes / 8).max(POSITIONS_MIN);
        let widest = (rows * SPARSE_POSITIONS_PER_ROW).min(spare_bytes).max(rows * DENSE_POSITIONS_PER_ROW);
        let widest = widest.clamp(fewest, POSITIONS_MAX) as u64;
        let (mapping, absent) = match range(tables, nulls_match) {
            Some((min, max)) if max.abs_diff(min) < widest => {
                (Mapping::Range { min }, max.abs_diff(min) as u32 + 1)
            }
            _ => {
                let positions = (rows * HASHED_POSITIONS_PER_ROW).clamp(fewest, POSITIONS_MAX);
                (Mapping::Hash { nulls_match }, positions.next_power_of_two() as u32)
            }
        };
        let mut set =
            Self { mapping, absent, words: vec![Word::default(); absent as usize / 32 + 1], slots: 0 };
        let mut positions = Vec::with_capacity(rows);
        for keys in pieces(tables) {
            positions.extend(set.positions(&keys)?);
        }
        for position in &positions {
            set.words[*position as usize / 32].bits |= u32::from(*position != absent) << (position % 32);
        }
        for word in &mut set.words {
            word.before = set.slots as u32;
            set.slots += word.bits.count_ones() as usize;
        }
        Ok((set, positions))
    }

    /// Returns whether keys with the same position are equal.
    pub fn is_exact(&self) -> bool {
        matches!(self.mapping, Mapping::Range { .. })
    }

    /// Returns the number of set bits.
    pub fn slots(&self) -> usize {
        self.slots
    }

    /// Returns the size of the bitmap.
    pub fn bytes(&self) -> usize {
        size_of_val(self.words.as_slice())
    }

    /// Returns the position of each row's key.
    pub fn positions(&self, keys: &[ArrayRef]) -> Result<Vec<u32>> {
        let mut positions: Vec<u32> = match self.mapping {
            Mapping::Range { min } => {
                let values = integers(&keys[0]).expect("both sides of a join have the same key types");
                let position = |value: &i64| (value.wrapping_sub(min) as u64).min(self.absent.into()) as u32;
                values.iter().map(position).collect()
            }
            Mapping::Hash { .. } => {
                let shift = u64::BITS - self.absent.ilog2();
                keys::hashes(keys, 0)?.iter().map(|hash| (hash >> shift) as u32).collect()
            }
        };
        if !matches!(self.mapping, Mapping::Hash { nulls_match: true }) {
            for nulls in
                keys.iter().filter_map(|key| key.logical_nulls()).filter(|nulls| nulls.null_count() > 0)
            {
                (!nulls.inner()).set_indices().for_each(|row| positions[row] = self.absent);
            }
        }
        Ok(positions)
    }

    /// Returns whether the bit at a position is set.
    #[inline]
    pub fn has(&self, position: u32) -> bool {
        self.words[position as usize / 32].bits >> (position % 32) & 1 == 1
    }

    /// Returns the slot of a position whose bit is set.
    #[inline]
    pub fn slot(&self, position: u32) -> u32 {
        let word = self.words[position as usize / 32];
        word.before + (word.bits & ((1 << (position % 32)) - 1)).count_ones()
    }

    /// Returns for each row whether its key may be in the set.
    pub fn may_contain(&self, keys: &[ArrayRef]) -> Result<BooleanBuffer> {
        let positions = self.positions(keys)?;
        Ok(BooleanBuffer::collect_bool(positions.len(), |row| self.has(positions[row])))
    }
}

fn pieces(tables: &[Vec<ArrayRef>]) -> impl Iterator<Item = Vec<ArrayRef>> {
    tables.iter().flat_map(|keys| {
        let rows = keys[0].len();
        let piece =
            move |start| keys.iter().map(|key| key.slice(start, PIECE_ROWS.min(rows - start))).collect();
        (0..rows).step_by(PIECE_ROWS).map(piece)
    })
}

/// Returns the smallest and the largest key, if there are any and all that can match are integers.
fn range(tables: &[Vec<ArrayRef>], nulls_match: bool) -> Option<(i64, i64)> {
    let mut range = (i64::MAX, i64::MIN);
    let widen = |(min, max): (i64, i64), value: i64| (min.min(value), max.max(value));
    for keys in pieces(tables) {
        let [key] = keys.as_slice() else { return None };
        let values = integers(key)?;
        range = match key.nulls().filter(|nulls| nulls.null_count() > 0) {
            None => values.iter().copied().fold(range, widen),
            Some(_) if nulls_match => return None,
            Some(nulls) => nulls.valid_indices().map(|row| values[row]).fold(range, widen),
        };
    }
    (range.0 <= range.1).then_some(range)
}

fn integers(key: &ArrayRef) -> Option<ScalarBuffer<i64>> {
    use DataType::{Date32, Int32, Int64, Timestamp, UInt32, UInt64};
    let data = matches!(key.data_type(), Int32 | UInt32 | Date32 | Int64 | UInt64 | Timestamp(..))
        .then(|| key.to_data())?;
    Some(match key.data_type().primitive_width() {
        Some(4) => data.buffer::<i32>(0)[..data.len()].iter().map(|value| i64::from(*value)).collect(),
        _ => ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len()),
    })
}

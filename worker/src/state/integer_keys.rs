//! A hash table that assigns dense ids to the keys of a single integer or temporal column. It uses linear
//! probing over 8-byte slots, and stores the keys in a separate vector indexed by id.
//!
//! Memory latency dominates once a table outgrows the CPU caches. A batch therefore first reads all its
//! slots, then all its candidate keys, so that the cache misses overlap. Only then does it resolve rows one
//! by one. Resizing moves the slots in order and never reads the keys, so its memory access is sequential.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayRef, ArrowPrimitiveType, AsArray as _, PrimitiveArray, downcast_integer,
        downcast_temporal,
    },
    buffer::NullBuffer,
    datatypes::DataType,
};
use datafusion::error::{DataFusionError, Result};

use crate::state::key_group::hashes;

/// The number of rows whose slots and keys are prefetched together.
const PREFETCH_ROWS: usize = 256;

/// Fewer ids than this are not worth sorting by slot.
const ORDERED_MIN: usize = 64 << 10;

/// Sorting by slot divides the table into `2^REGION_BITS` regions, so that a region fits into a CPU cache.
const REGION_BITS: u32 = 10;

/// Sorting by slot makes `2^ROUND_BITS` passes over the regions, each with a share of the keys. With a single
/// pass, a still-growing table that receives the keys in this order would overfill some regions while others
/// are empty.
const ROUND_BITS: u32 = 2;

/// A new table has `2^INITIAL_BITS` slots.
const INITIAL_BITS: u32 = 8;

/// The maximum load factor is 5/8.
const fn is_full(keys: usize, slots: usize) -> bool {
    keys * 8 > slots * 5
}

/// The high half holds 32 bits of the key's hash. The low half holds the key's id plus one.
type Slot = u64;

/// An empty slot is zero, so zeroed pages from the OS need no initialization.
const EMPTY: Slot = 0;

fn pack_slot(hash: u32, number: u32) -> Slot {
    u64::from(hash) << 32 | (u64::from(number) + 1)
}

fn hash_in(slot: Slot) -> u32 {
    (slot >> 32) as u32
}

/// Returns `u32::MAX` for an empty slot.
fn id_in(slot: Slot) -> u32 {
    (slot as u32).wrapping_sub(1)
}

/// Assigns consecutive ids to integer keys.
pub trait IntegerKeys: Send {
    /// Appends the id of each key in `column` to `numbers`. An unseen key gets the next free id.
    fn intern(&mut self, column: &ArrayRef, numbers: &mut Vec<usize>) -> Result<()>;

    /// Returns the keys that have the given ids.
    fn take(&self, numbers: &[u32]) -> ArrayRef;

    /// Reorders ids so that consecutive keys are in nearby slots.
    fn by_position(&self, numbers: Vec<u32>) -> Result<Vec<u32>>;

    /// Returns the number of distinct keys.
    fn count(&self) -> usize;

    /// Returns the memory used, in bytes.
    fn bytes(&self) -> usize;
}

/// Creates an empty table, or returns `None` if `data_type` is neither an integer nor a temporal type.
pub fn integer_keys(data_type: &DataType) -> Option<Box<dyn IntegerKeys>> {
    macro_rules! of {
        ($kind:ty) => {
            Some(Box::new(Table::<$kind>::new(data_type.clone())))
        };
    }
    downcast_integer! {
        data_type => (of),
        _ => downcast_temporal! {
            data_type => (of),
            _ => None
        }
    }
}

struct Table<T: ArrowPrimitiveType> {
    data_type: DataType,
    /// `2^bits` slots. Probing starts at a key's home slot, given by the low bits of its hash.
    slots: Vec<Slot>,
    bits: u32,
    /// The keys by id. The NULL key has a placeholder here and no slot.
    keys: Vec<T::Native>,
    null: Option<u32>,
}

impl<T: ArrowPrimitiveType> Table<T>
where
    T::Native: Eq,
{
    fn new(data_type: DataType) -> Self {
        Self {
            data_type,
            slots: vec![EMPTY; 1 << INITIAL_BITS],
            bits: INITIAL_BITS,
            keys: Vec::new(),
            null: None,
        }
    }

    fn home(&self, hash: u32) -> usize {
        hash as usize & (self.slots.len() - 1)
    }

    /// Returns the counting-sort bucket of a hash: its pass, then its region.
    fn bucket(&self, hash: u32) -> usize {
        let region = self.home(hash) >> self.bits.saturating_sub(REGION_BITS);
        ((hash >> (u32::BITS - ROUND_BITS)) as usize) << REGION_BITS | region
    }

    fn slot_matches(&self, slot: Slot, hash: u32, key: T::Native) -> bool {
        hash_in(slot) == hash && self.keys.get(id_in(slot) as usize).is_some_and(|known| *known == key)
    }

    /// Probes for a key and returns its id, inserting the key if it is new.
    fn find_or_insert(&mut self, hash: u32, key: T::Native) -> Result<u32> {
        let last = self.slots.len() - 1;
        let mut at = self.home(hash);
        loop {
            let probed = self.slots[at];
            if probed == EMPTY {
                let number = self.push(key)?;
                self.slots[at] = pack_slot(hash, number);
                return Ok(number);
            }
            if self.slot_matches(probed, hash, key) {
                return Ok(id_in(probed));
            }
            at = (at + 1) & last;
        }
    }

    fn push(&mut self, key: T::Native) -> Result<u32> {
        let number = self.keys.len();
        let number = u32::try_from(number).ok().filter(|number| *number < u32::MAX).ok_or_else(|| {
            DataFusionError::ResourcesExhausted(format!(
                "one subtask would keep {} keys: raise the parallelism",
                number + 1
            ))
        })?;
        self.keys.push(key);
        Ok(number)
    }

    /// Grows the table so that `more` additional keys fit.
    fn reserve(&mut self, more: usize) {
        let mut bits = self.bits;
        while is_full(self.keys.len() + more, 1 << bits) && bits < u32::BITS {
            bits += 1;
        }
        if bits == self.bits {
            return;
        }
        self.bits = bits;
        let before = std::mem::replace(&mut self.slots, vec![EMPTY; 1 << bits]);
        let last = self.slots.len() - 1;
        // On doubling, home slot `i` becomes `i` or `i + old_len`, so the writes are sequential too.
        for slot in before.into_iter().filter(|slot| *slot != EMPTY) {
            let mut at = self.home(hash_in(slot));
            while self.slots[at] != EMPTY {
                at = (at + 1) & last;
            }
            self.slots[at] = slot;
        }
    }

    /// Interns up to `PREFETCH_ROWS` non-NULL keys, with prefetching.
    fn intern_prefetched(
        &mut self,
        keys: &[T::Native],
        hashes: &[u64],
        numbers: &mut Vec<usize>,
    ) -> Result<()> {
        self.reserve(keys.len());
        let mut homes = [EMPTY; PREFETCH_ROWS];
        for (probed, hash) in homes.iter_mut().zip(hashes) {
            *probed = self.slots[self.home(*hash as u32)];
        }
        let mut candidates = [u32::MAX; PREFETCH_ROWS];
        for ((candidate, probed), hash) in candidates.iter_mut().zip(homes).zip(hashes) {
            *candidate = self.candidate(*hash as u32, probed);
        }
        let mut known = [None; PREFETCH_ROWS];
        for (known, candidate) in known.iter_mut().zip(&candidates[..keys.len()]) {
            *known = self.keys.get(*candidate as usize).copied();
        }
        for (row, (key, hash)) in keys.iter().zip(hashes).enumerate() {
            let number = match known[row] {
                Some(known) if known == *key => candidates[row],
                _ => self.find_or_insert(*hash as u32, *key)?,
            };
            numbers.push(number as usize);
        }
        Ok(())
    }

    /// Returns the id in the first slot that matches `hash`, or `u32::MAX`. `probed` is the prefetched home
    /// slot.
    fn candidate(&self, hash: u32, mut probed: Slot) -> u32 {
        let mut at = self.home(hash);
        while probed != EMPTY && hash_in(probed) != hash {
            at = (at + 1) & (self.slots.len() - 1);
            probed = self.slots[at];
        }
        id_in(probed)
    }

    /// Interns keys that may be NULL, without prefetching.
    fn intern_nullable(
        &mut self,
        keys: &PrimitiveArray<T>,
        hashes: &[u64],
        numbers: &mut Vec<usize>,
    ) -> Result<()> {
        self.reserve(keys.len());
        for (key, hash) in keys.iter().zip(hashes) {
            let number = match (key, self.null) {
                (Some(key), _) => self.find_or_insert(*hash as u32, key)?,
                (None, Some(null)) => null,
                (None, None) => {
                    let null = self.push(T::Native::default())?;
                    *self.null.insert(null)
                }
            };
            numbers.push(number as usize);
        }
        Ok(())
    }
}

impl<T: ArrowPrimitiveType> IntegerKeys for Table<T>
where
    T::Native: Eq,
{
    fn intern(&mut self, column: &ArrayRef, numbers: &mut Vec<usize>) -> Result<()> {
        let hashes = hashes(std::slice::from_ref(column), column.len())?;
        let keys = column.as_primitive::<T>();
        numbers.reserve(keys.len());
        if keys.null_count() > 0 {
            return self.intern_nullable(keys, &hashes, numbers);
        }
        let parts = keys.values().chunks(PREFETCH_ROWS).zip(hashes.chunks(PREFETCH_ROWS));
        for (keys, hashes) in parts {
            self.intern_prefetched(keys, hashes, numbers)?;
        }
        Ok(())
    }

    fn take(&self, numbers: &[u32]) -> ArrayRef {
        let keys = numbers.iter().map(|number| self.keys[*number as usize]).collect();
        let valid =
            self.null.map(|null| numbers.iter().map(|number| *number != null).collect::<NullBuffer>());
        let nulls = valid.filter(|valid| valid.null_count() > 0);
        Arc::new(PrimitiveArray::<T>::new(keys, nulls).with_data_type(self.data_type.clone()))
    }

    fn by_position(&self, numbers: Vec<u32>) -> Result<Vec<u32>> {
        if numbers.len() < ORDERED_MIN {
            return Ok(numbers);
        }
        let mut buckets = Vec::with_capacity(numbers.len());
        for part in numbers.chunks(ORDERED_MIN) {
            let hashes = hashes(&[self.take(part)], part.len())?;
            buckets.extend(hashes.into_iter().map(|hash| self.bucket(hash as u32) as u16));
        }
        let mut next = vec![0u32; (1 << (ROUND_BITS + REGION_BITS)) + 1];
        buckets.iter().for_each(|bucket| next[usize::from(*bucket) + 1] += 1);
        for bucket in 1..next.len() {
            next[bucket] += next[bucket - 1];
        }
        let mut ordered = vec![0; numbers.len()];
        for (number, bucket) in numbers.into_iter().zip(buckets) {
            let at = &mut next[usize::from(bucket)];
            ordered[*at as usize] = number;
            *at += 1;
        }
        Ok(ordered)
    }

    fn count(&self) -> usize {
        self.keys.len()
    }

    fn bytes(&self) -> usize {
        self.slots.capacity() * size_of::<Slot>() + self.keys.capacity() * size_of::<T::Native>()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use arrow::{
        array::{Int64Array, TimestampMillisecondArray, UInt8Array},
        datatypes::{Int64Type, TimeUnit},
    };
    use proptest::prelude::*;

    use super::*;

    fn numbers(table: &mut dyn IntegerKeys, column: ArrayRef) -> Vec<usize> {
        let mut numbers = Vec::new();
        table.intern(&column, &mut numbers).unwrap();
        numbers
    }

    proptest! {
        #[test]
        fn equal_keys_get_the_same_id(batches in prop::collection::vec(prop::collection::vec(prop::option::weighted(0.95, 0i64..3000), 0..900), 1..12)) {
            let mut table = integer_keys(&DataType::Int64).unwrap();
            let mut known: HashMap<Option<i64>, usize> = HashMap::new();
            for batch in &batches {
                let given = numbers(table.as_mut(), Arc::new(Int64Array::from(batch.clone())));
                prop_assert_eq!(given.len(), batch.len());
                for (key, number) in batch.iter().zip(given) {
                    let next = known.len();
                    prop_assert_eq!(*known.entry(*key).or_insert(next), number);
                }
                prop_assert_eq!(table.count(), known.len());
            }
            let asked: Vec<u32> = (0..known.len() as u32).rev().collect();
            let taken = table.take(&asked);
            for (number, key) in asked.iter().zip(taken.as_primitive::<Int64Type>()) {
                prop_assert_eq!(known[&key], *number as usize);
            }
        }
    }

    #[test]
    fn keys_with_the_same_hash_are_told_apart() {
        let mut crowded = Table::<Int64Type>::new(DataType::Int64);
        // All keys hash to the last slot, so probing wraps around.
        let hashes = vec![u64::from(u32::MAX); 1000];
        let keys: Vec<i64> = (0..1000).collect();
        let mut numbers = Vec::new();
        for (keys, hashes) in keys.chunks(PREFETCH_ROWS).zip(hashes.chunks(PREFETCH_ROWS)) {
            crowded.intern_prefetched(keys, hashes, &mut numbers).unwrap();
        }
        for (keys, hashes) in keys.chunks(PREFETCH_ROWS).zip(hashes.chunks(PREFETCH_ROWS)) {
            crowded.intern_prefetched(keys, hashes, &mut numbers).unwrap();
        }
        let expected: Vec<usize> = (0..1000).collect();
        assert_eq!((&numbers[..1000], &numbers[1000..]), (expected.as_slice(), expected.as_slice()));
    }

    #[test]
    fn keys_in_slot_order_do_not_cluster_in_a_growing_table() {
        // These sizes give a low, a medium and a nearly maximal load factor.
        for keys in [170_000i64, 240_000, 320_000] {
            let mut table = Table::<Int64Type>::new(DataType::Int64);
            let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..keys));
            table.intern(&column, &mut Vec::new()).unwrap();
            let ordered = table.by_position((0..keys as u32).collect()).unwrap();
            let mut sorted = ordered.clone();
            sorted.sort_unstable();
            assert!(sorted.into_iter().eq(0..keys as u32));

            let mut other = Table::<Int64Type>::new(DataType::Int64);
            let mut farthest = 0;
            for part in ordered.chunks(1000) {
                other.intern(&table.take(part), &mut Vec::new()).unwrap();
                let far = |(at, slot): (usize, &Slot)| {
                    at.wrapping_sub(other.home(hash_in(*slot))) & (other.slots.len() - 1)
                };
                let taken = other.slots.iter().enumerate().filter(|(_, slot)| **slot != EMPTY);
                farthest = farthest.max(taken.map(far).max().unwrap_or(0));
            }
            assert!(farthest < 500, "{keys} keys: {farthest} slots from the home slot");
        }
    }

    #[test]
    fn keys_keep_their_data_type() {
        let time = DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into()));
        let mut table = integer_keys(&time).unwrap();
        let column = TimestampMillisecondArray::from(vec![Some(5), None, Some(5)]).with_timezone("UTC");
        assert_eq!(numbers(table.as_mut(), Arc::new(column)), [0, 1, 0]);
        let taken = table.take(&[1, 0]);
        assert_eq!((taken.data_type(), taken.is_null(0), taken.is_null(1)), (&time, true, false));
        let mut table = integer_keys(&DataType::UInt8).unwrap();
        assert_eq!(numbers(table.as_mut(), Arc::new(UInt8Array::from(vec![7, 7, 9]))), [0, 0, 1]);
        assert!(integer_keys(&DataType::Float64).is_none() && integer_keys(&DataType::Utf8).is_none());
    }
}

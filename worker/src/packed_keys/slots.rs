//! An index of integers in a narrow range. Each has a slot of its own, so none is hashed or compared.

const EMPTY: u32 = u32::MAX;

/// The smallest and the largest of some signed keys.
#[derive(Clone, Copy)]
pub struct Bounds {
    min: i64,
    max: i64,
}

impl Bounds {
    /// The bounds of no keys.
    pub const NONE: Self = Self { min: i64::MAX, max: i64::MIN };

    /// Returns the bounds that also hold `keys`.
    pub fn with(self, keys: &[u64]) -> Self {
        let extend =
            |Self { min, max }, key: &u64| Self { min: min.min(*key as i64), max: max.max(*key as i64) };
        keys.iter().fold(self, extend)
    }

    /// Returns whether the integers within the bounds are at most `count`.
    pub fn fit(self, count: usize) -> bool {
        self.max.abs_diff(self.min) < count as u64
    }
}

/// Finds the number of a key, which is its position among the known ones.
pub struct Slots {
    /// The low bits of a key choose its slot, so the range may grow at either end.
    numbers: Vec<u32>,
    bounds: Bounds,
}

impl Slots {
    /// Indexes distinct keys within `bounds`, whose range must fit in memory.
    pub fn new(known: &[u64], bounds: Bounds) -> Self {
        let count = (bounds.max.abs_diff(bounds.min) as usize + 1).next_power_of_two();
        let mut numbers = vec![EMPTY; count];
        known.iter().zip(0..).for_each(|(key, number)| numbers[*key as usize & (count - 1)] = number);
        Self { numbers, bounds }
    }

    /// Returns the size of the index.
    pub fn bytes(&self) -> usize {
        self.numbers.len() * size_of::<u32>()
    }

    /// Extends the range to `keys`. Returns `false` if there are too few slots for that.
    pub fn admit(&mut self, keys: &[u64]) -> bool {
        self.bounds = self.bounds.with(keys);
        self.bounds.fit(self.numbers.len())
    }

    /// Sets `numbers` to the number of each admitted key, and appends those that are new to `known`.
    pub fn intern(&mut self, known: &mut Vec<u64>, keys: &[u64], numbers: &mut [usize]) {
        let mask = self.numbers.len() - 1;
        // Without a branch between them, the cache misses of this pass overlap.
        let mut has_new = false;
        for (key, number) in keys.iter().zip(&mut *numbers) {
            let found = self.numbers[*key as usize & mask];
            (*number, has_new) = (found as usize, has_new | (found == EMPTY));
        }
        if !has_new {
            return;
        }
        for (key, number) in keys.iter().zip(numbers).filter(|(_, number)| **number == EMPTY as usize) {
            let slot = &mut self.numbers[*key as usize & mask];
            if *slot == EMPTY {
                *slot = known.len() as u32;
                known.push(*key);
            }
            *number = *slot as usize;
        }
    }
}

//! Finds the [percentiles](super::percentiles) of a group whose numbers do not fit in memory.
//!
//! This is a radix selection. Each pass over the numbers counts the next digit of those that share their
//! first digits with a wanted one, and so learns one more digit of each wanted number.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, ListArray},
    datatypes::Float64Type,
};
use datafusion::{common::Result, physical_expr::PhysicalExprRef};

use super::{
    percentile::{interpolated, rank},
    percentiles::{fractions, split_entries},
};
use crate::canonical_floats::ordered_bits;

/// The counts of one digit take 16 kB, and a search takes six passes.
const DIGIT_BITS: u32 = 11;
const DIGITS: usize = 1 << DIGIT_BITS;

/// A search in progress. Give it all entries, end the pass, and repeat that until there is a result.
pub struct PercentileSearch {
    fractions: Vec<f64>,
    /// The position of the digit that this pass counts.
    shift: u32,
    /// The sum of all frequencies. It is known after the first pass.
    total: i64,
    /// For each fraction, the numbers at the whole ranks below and above it.
    wanted: Vec<Wanted>,
    /// The distinct prefixes of the wanted numbers in ascending order, and the counts of their next digits.
    prefixes: Vec<u64>,
    counts: Vec<[i64; DIGITS]>,
}

struct Wanted {
    prefix: u64,
    /// The rank among the numbers with that prefix.
    rank: i64,
}

impl PercentileSearch {
    /// Starts the search for a call of the aggregate with these arguments.
    pub fn new(arguments: &[PhysicalExprRef]) -> Result<Self> {
        Ok(Self {
            fractions: fractions(arguments)?,
            shift: u64::BITS / DIGIT_BITS * DIGIT_BITS,
            total: 0,
            wanted: Vec::new(),
            prefixes: vec![0],
            counts: vec![[0; DIGITS]],
        })
    }

    /// Counts the entries of a state.
    pub fn add(&mut self, entries: &ArrayRef) {
        let (numbers, frequencies) = split_entries(entries);
        for (index, number) in numbers.iter().enumerate() {
            let digits = (ordered_bits(number.to_bits() as i64) ^ i64::MIN) as u64 >> self.shift;
            if let Ok(prefix) = self.prefixes.binary_search(&(digits >> DIGIT_BITS)) {
                let count = &mut self.counts[prefix][digits as usize % DIGITS];
                *count = count.saturating_add(frequencies.map_or(1, |frequencies| frequencies[index]));
            }
        }
    }

    /// Returns the aggregate's result, unless another pass is needed.
    pub fn end_pass(&mut self) -> Result<Option<ArrayRef>> {
        if self.wanted.is_empty() {
            self.total = self.counts[0].iter().fold(0, |total, count| total.saturating_add(*count));
            if self.total == 0 {
                return Ok(Some(one_list(None)));
            }
            for fraction in &self.fractions {
                let rank = rank(*fraction, self.total)?;
                let wanted = |rank: f64| Wanted { prefix: 0, rank: (rank as i64).min(self.total - 1) };
                self.wanted.extend([rank.floor(), rank.ceil()].map(wanted));
            }
        }
        for wanted in &mut self.wanted {
            let counts = &self.counts[self.prefixes.partition_point(|prefix| *prefix < wanted.prefix)];
            let mut digit = 0;
            while wanted.rank >= counts[digit] {
                (wanted.rank, digit) = (wanted.rank - counts[digit], digit + 1);
            }
            wanted.prefix = wanted.prefix << DIGIT_BITS | digit as u64;
        }
        if self.shift == 0 {
            return self.result().map(Some);
        }
        self.shift -= DIGIT_BITS;
        self.prefixes = self.wanted.iter().map(|wanted| wanted.prefix).collect();
        self.prefixes.sort_unstable();
        self.prefixes.dedup();
        self.counts = vec![[0; DIGITS]; self.prefixes.len()];
        Ok(None)
    }

    fn result(&self) -> Result<ArrayRef> {
        let number = |wanted: &Wanted| f64::from_bits(ordered_bits(wanted.prefix as i64 ^ i64::MIN) as u64);
        let results =
            self.fractions.iter().zip(self.wanted.as_chunks().0).map(|(fraction, [lower, upper])| {
                Ok(Some(interpolated(rank(*fraction, self.total)?, number(lower), number(upper))))
            });
        Ok(one_list(Some(results.collect::<Result<_>>()?)))
    }
}

fn one_list(results: Option<Vec<Option<f64>>>) -> ArrayRef {
    Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>([results]))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float64Array, Int64Array, StructArray};
    use datafusion::physical_expr::expressions::lit;
    use proptest::{collection::vec, prelude::*, sample::select};

    use super::{super::percentile::Sorted, *};

    proptest! {
        #[test]
        fn the_search_finds_what_sorting_finds(
            entries in vec((prop_oneof![any::<f64>(), select(vec![0.0, -0.0, 1.5, f64::INFINITY])], 1i64..4), 1..40),
        ) {
            let numbers: ArrayRef = Arc::new(Float64Array::from_iter_values(entries.iter().map(|entry| entry.0)));
            let frequencies: ArrayRef = Arc::new(Int64Array::from_iter_values(entries.iter().map(|entry| entry.1)));
            let state: ArrayRef = Arc::new(StructArray::try_from(vec![("number", numbers), ("frequency", frequencies)])?);
            let mut search = PercentileSearch::new(&[lit(0.0), lit("0.9,0,0.5,1")])?;
            let found = loop {
                search.add(&state);
                if let Some(found) = search.end_pass()? {
                    break found;
                }
            };
            let sorted = Sorted::of(entries.into_iter());
            let expected = [0.9, 0.0, 0.5, 1.0].map(|fraction| sorted.at(fraction).ok());
            prop_assert_eq!(&found, &one_list(Some(expected.to_vec())));
        }
    }
}

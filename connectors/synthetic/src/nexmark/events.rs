//! The generators shared by all event kinds: timestamps, prices, active persons and padding.

use super::{
    options::NexmarkOptions,
    run::{Run, each},
    strings::{Letters, StringColumn, padding_bounds},
};
use crate::random::{Sequence, below, fraction};

/// The id of the first person and of the first auction.
pub const FIRST_ID: i64 = 1_000;
/// The hot person and the hot auction change after this many new ids.
pub const HOT_EVERY: u64 = 100;
/// The number of most recent auctions that receive bids.
pub const OPEN_AUCTIONS: u64 = 100;
/// The number of most recent persons who bid and sell.
const ACTIVE_PERSONS: u64 = 1_000;
/// Events may refer to this many ids that do not exist yet, which simulates out-of-order arrival.
pub const ID_LEAD: u64 = 10;

/// The ratio between adjacent entries of the price table: `10^(6 / 1024)`.
const PRICE_STEP: f64 = 1.013_583_133_334_065_8;
const PRICE_STEPS: usize = 1_024;

/// The options and precomputed tables that all event kinds use.
#[derive(Debug, Clone)]
pub struct Events {
    pub options: NexmarkOptions,
    /// Random letters without spaces, for the `extra` padding.
    pub letters: Letters,
    prices: Vec<f64>,
}

/// The generated values of one field.
#[derive(Debug, Clone)]
pub enum Values {
    Numbers(Vec<i64>),
    /// Timestamps in epoch milliseconds.
    Times(Vec<i64>),
    Strings(StringColumn),
}

impl Events {
    /// Precomputes the price table and the padding letters.
    pub fn new(options: NexmarkOptions) -> Self {
        // Multiply repeatedly, because `powf` is not bit-identical across platforms.
        let prices = std::iter::successors(Some(100.0), |price| Some(price * PRICE_STEP));
        let prices = prices.take(PRICE_STEPS + 2).collect();
        Self { letters: Letters::new(options.seed, 0), prices, options }
    }

    /// Returns the random sequence of a field, indexed by event number.
    pub fn random(&self, field: &str) -> Sequence {
        Sequence::named(self.options.seed, field)
    }

    /// Returns an event's timestamp in epoch milliseconds.
    pub fn time(&self, event: u64) -> i64 {
        let passed = u128::from(event) * 1_000 / u128::from(self.options.rate.get());
        self.options.base_ms.saturating_add(i64::try_from(passed).unwrap_or(i64::MAX))
    }

    /// Returns the timestamps of all events in `runs`. It divides per run instead of per event.
    pub fn times(&self, runs: &[Run]) -> Vec<i64> {
        let rate = self.options.rate.get();
        let (step, rest) = ((1_000 / rate) as i64, 1_000 % rate);
        each(runs, |run| {
            let mut time = self.time(run.event);
            let mut part = (u128::from(run.event) * 1_000 % u128::from(rate)) as u64;
            move |_| {
                let now = time;
                time += step;
                part += rest;
                if part >= rate {
                    part -= rate;
                    time += 1;
                }
                now
            }
        })
    }

    /// Returns a price in cents, log-uniform between one dollar and a million dollars.
    #[inline]
    pub fn price(&self, random: u64) -> i64 {
        let position = fraction(random) * PRICE_STEPS as f64;
        let (low, high) = (self.prices[position as usize], self.prices[position as usize + 1]);
        (low + (high - low) * position.fract() + 0.5) as i64
    }

    /// Returns the zero-based index of the last person created before a run of auctions or bids.
    pub fn last_person(&self, run: &Run) -> u64 {
        (run.round + 1) * self.options.proportions.of[0] - 1
    }

    /// Returns the id of a random person who is active or about to be created.
    #[inline]
    pub fn any_person(last: u64, random: u32) -> i64 {
        let active = (last + 1).min(ACTIVE_PERSONS);
        let chosen = u64::from(below(random, (active + ID_LEAD) as u32));
        (last + 1 - active + chosen) as i64 + FIRST_ID
    }

    /// Generates the `extra` strings that pad events from `used` bytes to about `average` bytes.
    pub fn extra(&self, field: &str, average: u32, used: u32, runs: &[Run]) -> StringColumn {
        let (random, (min, span)) = (self.random(field), padding_bounds(average, used));
        self.letters.column(each(runs, |_| |event| random.at(event)).into_iter(), min, span)
    }
}

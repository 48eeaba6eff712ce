//! The units of times and timestamps.

use arrow::datatypes::TimeUnit;

/// Converts a number between two units of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rescale {
    multiplier: i64,
    divisor: i64,
}

impl Rescale {
    /// Keeps the unit.
    pub const NONE: Self = Self { multiplier: 1, divisor: 1 };

    /// Converts from one unit to another.
    pub fn between(from: TimeUnit, to: TimeUnit) -> Self {
        let per_second = |unit| match unit {
            TimeUnit::Second => 1,
            TimeUnit::Millisecond => 1_000,
            TimeUnit::Microsecond => 1_000_000,
            TimeUnit::Nanosecond => 1_000_000_000_i64,
        };
        let from = per_second(from);
        let to = per_second(to);
        Self { multiplier: (to / from).max(1), divisor: (from / to).max(1) }
    }

    /// Cuts off the digits beyond the new unit. Returns `None` on overflow.
    #[inline]
    pub fn apply(self, value: i64) -> Option<i64> {
        if self.divisor == 1 {
            value.checked_mul(self.multiplier)
        } else {
            Some(value.div_euclid(self.divisor))
        }
    }
}

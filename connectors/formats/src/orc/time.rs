//! Converts the timestamps of an ORC file to what its writer's clock and calendar showed.

use arrow::{datatypes::TimeUnit, error::ArrowError};
use thalweg_plan::functions::zone::Zone;

use crate::{
    epoch_time::{EpochTime, NANOS_PER_SECOND},
    rebase,
};

/// Seconds count from the start of 2015.
const BASE: EpochTime = EpochTime { seconds: 1_420_070_400, nanos: 0 };
/// The low three bits of the stored nanoseconds tell how many decimal zeros were cut off.
const FACTORS: [i64; 8] = [1, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
/// A zone's offset is cached for periods of 36 hours, in which no zone changes it and changes it back.
const PERIOD_BITS: u32 = 17;
const CACHED_PERIODS: usize = 4096;

/// What must be [rebased](rebase) in one file.
#[derive(Debug, Clone, Copy)]
pub struct Rebased {
    pub zone_offsets: bool,
    pub timestamps: bool,
    pub dates: bool,
}

/// Decodes the timestamps of one column in one stripe.
pub struct TimestampDecoder {
    /// The zone in which the seconds count.
    zone: Zone,
    /// The zone whose early and late offsets were Java's.
    java_zone: Zone,
    is_julian: bool,
    unit: TimeUnit,
    /// Periods with their offsets. Empty for UTC.
    offsets: Vec<(i64, i64)>,
}

impl TimestampDecoder {
    pub fn new(zone: Zone, java_zone: Zone, is_julian: bool, unit: TimeUnit) -> Self {
        let offsets = vec![(i64::MAX, 0); if zone == Zone::UTC { 0 } else { CACHED_PERIODS }];
        Self { zone, java_zone, is_julian, unit, offsets }
    }

    /// Combines the values of the column's two streams.
    pub fn ticks(&mut self, seconds: &[i64], nanos: &[i64]) -> Result<Vec<i64>, ArrowError> {
        match self.unit {
            TimeUnit::Second => self.ticks_of::<NANOS_PER_SECOND>(seconds, nanos),
            TimeUnit::Millisecond => self.ticks_of::<1_000_000>(seconds, nanos),
            TimeUnit::Microsecond => self.ticks_of::<1_000>(seconds, nanos),
            TimeUnit::Nanosecond => self.ticks_of::<1>(seconds, nanos),
        }
    }

    fn ticks_of<const TICK_NANOS: i64>(
        &mut self,
        seconds: &[i64],
        nanos: &[i64],
    ) -> Result<Vec<i64>, ArrowError> {
        let base = BASE.shifted(|local| self.zone.instant(local)).seconds;
        let mut all = seconds.to_vec();
        for (ticks, nanos) in all.iter_mut().zip(nanos) {
            let nanos = (nanos >> 3).wrapping_mul(FACTORS[(nanos & 7) as usize]);
            let seconds = ticks.wrapping_add(base);
            // Until 2096, no rebasing applies and no unit overflows.
            *ticks = match (0..4_000_000_000).contains(&seconds) && (0..NANOS_PER_SECOND).contains(&nanos) {
                true => {
                    (seconds + self.offset(seconds)) * (NANOS_PER_SECOND / TICK_NANOS) + nanos / TICK_NANOS
                }
                false => self.early_or_late(seconds, nanos).ticks(self.unit)?,
            };
        }
        Ok(all)
    }

    #[inline(always)]
    fn offset(&mut self, seconds: i64) -> i64 {
        let period = seconds >> PERIOD_BITS;
        match self.offsets.get(period as usize % CACHED_PERIODS) {
            None => 0,
            Some((cached, offset)) if *cached == period => *offset,
            Some(_) => self.look_up_offset(seconds),
        }
    }

    #[cold]
    fn look_up_offset(&mut self, seconds: i64) -> i64 {
        let zone = self.zone;
        let offset_at = |seconds| {
            EpochTime { seconds, nanos: 0 }.shifted(|instant| zone.local(instant)).seconds - seconds
        };
        let period = seconds >> PERIOD_BITS;
        let offset = offset_at(period << PERIOD_BITS);
        if offset != offset_at((period + 1) << PERIOD_BITS) {
            return offset_at(seconds);
        }
        self.offsets[period as usize % CACHED_PERIODS] = (period, offset);
        offset
    }

    /// Before 1970, writers round the seconds towards zero, and pyarrow writes negative nanoseconds.
    #[inline(never)]
    fn early_or_late(&mut self, seconds: i64, nanos: i64) -> EpochTime {
        let carry = nanos.div_euclid(NANOS_PER_SECOND) - i64::from(seconds < 0 && nanos > 999_999);
        let seconds = seconds.saturating_add(carry);
        let local = EpochTime {
            seconds: seconds.saturating_add(self.offset(seconds)),
            nanos: nanos.rem_euclid(NANOS_PER_SECOND),
        };
        if !rebase::affects(local) {
            return local;
        }
        let local = rebase::local(self.java_zone, local.shifted(|local| self.java_zone.instant(local)));
        if self.is_julian { rebase::timestamp(local) } else { local }
    }
}

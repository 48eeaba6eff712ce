//! Operators that change the time domain of a stream: to processing time, to the local time of a zone, or
//! to event time plus a constant.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, TimestampMillisecondArray};
use datafusion::error::Result;
use thalweg_plan::functions::zone::Zone;

use super::traits::{Next, Operator};
use crate::{wall_clock::now_ms, watermark::Watermark};

/// Stamps rows with the local wall-clock time and emits matching watermarks, so that event-time operators can
/// run on processing time. The time never decreases, even if the clock does.
pub struct ProcessingTime {
    column: usize,
    every_ms: i64,
    offset_ms: i64,
    zone: Zone,
    clock: fn() -> i64,
    /// The latest local time read from the clock.
    latest_ms: i64,
    /// The last watermark emitted.
    watermark_ms: i64,
    wake_at_ms: i64,
}

impl ProcessingTime {
    /// Creates an operator that fills `column` and emits a watermark at each local time
    /// `offset_ms + n * every_ms`.
    pub fn new(column: usize, every_ms: i64, offset_ms: i64, zone: Zone) -> Self {
        Self::by_clock(column, every_ms, offset_ms, zone, now_ms)
    }

    /// Creates the operator like [`Self::new`], with a custom clock in epoch milliseconds.
    pub fn by_clock(column: usize, every_ms: i64, offset_ms: i64, zone: Zone, clock: fn() -> i64) -> Self {
        let mut operator = Self {
            column,
            every_ms: every_ms.max(1),
            offset_ms,
            zone,
            clock,
            latest_ms: i64::MIN,
            watermark_ms: i64::MIN,
            wake_at_ms: 0,
        };
        operator.wake_at_ms = operator.next_ms(clock());
        operator
    }

    /// Returns the epoch time at which the next watermark is due.
    fn next_ms(&self, now_ms: i64) -> i64 {
        let local = self.zone.local_ms(now_ms);
        let next = (local - self.offset_ms).div_euclid(self.every_ms) + 1;
        now_ms + next * self.every_ms + self.offset_ms - local
    }

    fn emit_watermark(&mut self, now_ms: i64, next: &mut Next<'_>) -> Result<()> {
        self.latest_ms = self.latest_ms.max(self.zone.local_ms(now_ms));
        self.wake_at_ms = self.next_ms(now_ms);
        if self.latest_ms - 1 <= self.watermark_ms {
            return Ok(());
        }
        self.watermark_ms = self.latest_ms - 1;
        next.watermark(Watermark(self.watermark_ms))
    }
}

impl Operator for ProcessingTime {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let now_ms = (self.clock)();
        if now_ms >= self.wake_at_ms {
            self.emit_watermark(now_ms, next)?;
        }
        self.latest_ms = self.latest_ms.max(self.zone.local_ms(now_ms));
        let mut columns = batch.columns().to_vec();
        let times = TimestampMillisecondArray::from_value(self.latest_ms, batch.num_rows());
        columns[self.column] = Arc::new(times) as ArrayRef;
        next.rows(RecordBatch::try_new(batch.schema(), columns)?)
    }

    /// Drops upstream watermarks, which are in event time, except for the end of input.
    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        if watermark == Watermark::END { next.watermark(watermark) } else { Ok(()) }
    }

    /// Ignores idleness, because processing time advances without rows.
    fn handle_idle(&mut self, _: &mut Next<'_>) -> Result<()> {
        Ok(())
    }

    fn wake_at_ms(&self) -> Option<i64> {
        Some(self.wake_at_ms)
    }

    fn handle_timer(&mut self, now_ms: i64, next: &mut Next<'_>) -> Result<()> {
        self.emit_watermark(now_ms, next)
    }
}

/// Adds a constant to each watermark.
pub struct ShiftWatermarks {
    pub by_ms: i64,
}

impl Operator for ShiftWatermarks {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        next.rows(batch)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        let by_ms = if watermark == Watermark::END { 0 } else { self.by_ms };
        next.watermark(Watermark(watermark.0.saturating_add(by_ms)))
    }
}

/// Converts watermarks from UTC to local time. When clocks are set back, the watermark pauses until they
/// catch up.
pub struct LocalTime {
    pub zone: Zone,
    /// The last watermark emitted.
    pub told: Option<Watermark>,
}

impl Operator for LocalTime {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        next.rows(batch)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        let local = match watermark {
            Watermark::END => watermark,
            Watermark(ms) => Watermark(self.zone.local_ms(ms)),
        };
        let told = self.told.max(Some(local));
        self.told = told;
        next.watermark(told.unwrap_or(local))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use arrow::{
        array::AsArray as _,
        datatypes::{DataType, Field, Schema, TimeUnit, TimestampMillisecondType},
    };

    use super::*;
    use crate::operator::traits::Element;

    thread_local! {
        static NOW: Cell<i64> = const { Cell::new(0) };
    }

    /// Returns the time of each element; watermarks are negated to tell them from rows.
    fn times_of(elements: &[Element]) -> Vec<i64> {
        let each = elements.iter().map(|element| match element {
            Element::Rows(rows) => rows.column(0).as_primitive::<TimestampMillisecondType>().value(0),
            Element::Watermark(watermark) => -watermark.0,
            Element::Idle => 0,
        });
        each.collect()
    }

    #[test]
    fn rows_get_the_clock_time_and_each_boundary_emits_a_watermark() {
        NOW.set(12_345);
        let zone = Zone::named("+01:00").unwrap();
        let ahead = 3_600_000;
        let mut chain: [Box<dyn Operator>; 1] =
            [Box::new(ProcessingTime::by_clock(0, 10_000, 0, zone, || NOW.get()))];
        assert_eq!(chain[0].wake_at_ms(), Some(20_000));
        let time = DataType::Timestamp(TimeUnit::Millisecond, None);
        let schema = Arc::new(Schema::new(vec![Field::new("t", time, true)]));
        let rows = RecordBatch::try_new(schema, vec![Arc::new(TimestampMillisecondArray::from(vec![7]))]);
        let rows = rows.unwrap();
        let mut out = Vec::new();
        Next::new(&mut chain, &mut out).rows(rows.clone()).unwrap();
        chain[0].handle_timer(20_001, &mut Next::new(&mut [], &mut out)).unwrap();
        assert_eq!(chain[0].wake_at_ms(), Some(30_000));
        // The clock is set back, so processing time pauses.
        NOW.set(11_000);
        Next::new(&mut chain, &mut out).rows(rows.clone()).unwrap();
        Next::new(&mut chain, &mut out).watermark(Watermark(99)).unwrap();
        // A watermark is due, but a row arrives before the timer fires.
        NOW.set(30_005);
        Next::new(&mut chain, &mut out).rows(rows).unwrap();
        Next::new(&mut chain, &mut out).watermark(Watermark::END).unwrap();
        let expected = [12_345, -20_000, 20_001, -30_004, 30_005].map(|ms: i64| ms + ms.signum() * ahead);
        assert_eq!(times_of(&out)[..5], expected);
        assert_eq!(times_of(&out)[5..], [-i64::MAX]);
    }

    #[test]
    fn local_time_stands_still_when_clocks_are_put_back() {
        let mut local: [Box<dyn Operator>; 1] =
            [Box::new(LocalTime { zone: Zone::named("Europe/Berlin").unwrap(), told: None })];
        let mut out = Vec::new();
        // 2024-10-27 00:59:59, 01:00:00 and 02:00:00 in UTC: 02:59:59, 02:00:00 and 03:00:00 in Berlin.
        for utc_s in [1_729_990_799, 1_729_990_800, 1_729_994_400] {
            Next::new(&mut local, &mut out).watermark(Watermark(utc_s * 1000)).unwrap();
        }
        let expected = [1_729_997_999, 1_729_997_999, 1_729_998_000].map(|local_s| -local_s * 1000);
        assert_eq!(times_of(&out), expected);
    }
}

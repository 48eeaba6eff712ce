//! Decides how long a source waits between two watermarks.
//!
//! Watermarks are at least an interval apart. One that is emitted just before a window ends fires nothing,
//! and makes the one that does wait for up to an interval. So the source leaves it out.

use std::time::Duration;

use thalweg_plan::panes::Panes;

/// A watermark is held back if a pane ends within this many intervals of event time. One would do if rows
/// arrived evenly.
const LEAD_INTERVALS: u32 = 2;
/// If event time stops short of the pane's end, the held watermark follows after this many intervals.
const HOLD_INTERVALS: u32 = 4;
const GRACE_MAX: Duration = Duration::from_millis(10);

/// The time between a source's watermarks.
#[derive(Debug, Clone, Copy, Default)]
pub struct WatermarkInterval {
    /// The minimum time between two watermarks.
    pub length: Duration,
    /// The panes of the first windows that the source's rows enter, if they do so in its chain.
    pub panes: Option<Panes>,
}

impl WatermarkInterval {
    /// Returns how long after the watermark `emitted_ms` the greater `reached_ms` is due.
    pub fn gap(&self, emitted_ms: i64, reached_ms: i64) -> Duration {
        let Some(missing_ms) = self.missing_ms(emitted_ms, reached_ms) else { return self.length };
        let lead_ms = self.length.saturating_mul(LEAD_INTERVALS).as_millis() as i128;
        match (1..=lead_ms).contains(&missing_ms) {
            true => self.length.saturating_mul(HOLD_INTERVALS),
            false => self.length,
        }
    }

    /// Returns how long a due watermark waits to leave with the next rows, which saves waking the task and its
    /// consumers for it alone. One that is known to complete a pane does not wait.
    pub fn grace(&self, emitted_ms: i64, reached_ms: i64) -> Duration {
        match self.missing_ms(emitted_ms, reached_ms) {
            Some(..=0) => Duration::ZERO,
            _ => self.length.min(GRACE_MAX),
        }
    }

    /// Returns how far `reached_ms` is from completing the first pane that `emitted_ms` left open.
    fn missing_ms(&self, emitted_ms: i64, reached_ms: i64) -> Option<i128> {
        let panes = self.panes?;
        let emitted_ms = i128::from(emitted_ms);
        let pane_ms = i128::from(panes.pane_ms());
        // A pane is complete when the watermark reaches its last millisecond.
        let into_pane_ms = (emitted_ms + 1 - i128::from(panes.offset_ms)).rem_euclid(pane_ms);
        Some(emitted_ms + pane_ms - into_pane_ms - i128::from(reached_ms))
    }
}

#[cfg(test)]
mod tests {
    use thalweg_plan::panes::WindowShape;

    use super::*;

    fn interval(interval_ms: u64, offset_ms: i64) -> WatermarkInterval {
        let panes = Panes { shape: WindowShape::Hop { slide_ms: 1_000, size_ms: 5_000 }, offset_ms };
        WatermarkInterval { length: Duration::from_millis(interval_ms), panes: Some(panes) }
    }

    #[test]
    fn only_a_watermark_that_completes_no_pane_waits_for_rows() {
        assert_eq!(interval(200, 0).grace(970, 998), GRACE_MAX);
        assert_eq!(interval(200, 0).grace(970, 999), Duration::ZERO);
    }

    #[test]
    fn only_a_watermark_that_falls_just_short_of_the_next_pane_is_held() {
        for (interval, emitted_ms, reached_ms, gap_ms) in [
            (interval(10, 0), 970, 978, 10),
            (interval(10, 0), 970, 979, 40),
            (interval(10, 0), 970, 998, 40),
            (interval(10, 0), 970, 999, 10),
            (interval(10, 0), 999, 1_998, 40),
            // It completes an earlier pane.
            (interval(10, 0), 998, 1_998, 10),
            (interval(10, 0), -30, -2, 40),
            (interval(10, 0), i64::MIN, i64::MAX, 10),
            (interval(10, 300), 970, 998, 10),
            (interval(10, 300), 970, 1_298, 40),
            (interval(0, 0), 970, 998, 0),
            (WatermarkInterval { panes: None, ..interval(10, 0) }, 970, 998, 10),
        ] {
            assert_eq!(
                interval.gap(emitted_ms, reached_ms).as_millis(),
                gap_ms,
                "{emitted_ms}, {reached_ms}"
            );
        }
    }

    #[test]
    fn in_real_time_each_pane_is_completed_at_once() {
        for interval_ms in 1..40 {
            let (interval, mut emitted_ms) = (interval(interval_ms, 0), 0);
            for now_ms in 1..5_000 {
                if (now_ms - emitted_ms) as u128 >= interval.gap(emitted_ms, now_ms).as_millis() {
                    emitted_ms = now_ms;
                }
                assert!(now_ms % 1_000 != 999 || emitted_ms == now_ms, "every {interval_ms} ms, at {now_ms}");
            }
        }
    }
}

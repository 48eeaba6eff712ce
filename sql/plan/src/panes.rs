//! Window arithmetic for `TUMBLE`, `HOP` and `CUMULATE`, based on panes (slices in Flink).
//!
//! Panes are equal time ranges that no window boundary crosses. A 10-minute window that slides by 2 minutes
//! consists of five 2-minute panes. Rows are aggregated per pane and panes are merged into windows, so each
//! row is processed once ("No Pane, No Gain", Li et al., SIGMOD Record 34(1), 2005).
//!
//! All times are in milliseconds, and all ranges are `[start, end)`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The kind and size of a window with fixed boundaries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum WindowShape {
    /// Consecutive windows that do not overlap.
    Tumble { size_ms: i64 },
    /// A window of `size_ms` starts every `slide_ms`.
    Hop { slide_ms: i64, size_ms: i64 },
    /// Windows share a start and grow by `step_ms` up to `max_size_ms`. Step 1 and size 3 give `[0, 1)`,
    /// `[0, 2)`, `[0, 3)`, then `[3, 4)`.
    Cumulate { step_ms: i64, max_size_ms: i64 },
}

/// One of the three columns that a window table function adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum WindowBound {
    /// `window_start`, the first millisecond in the window.
    Start,
    /// `window_end`, the first millisecond after the window.
    End,
    /// `window_time`, the last millisecond in the window.
    Time,
}

/// Maps timestamps to panes and panes to windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Panes {
    pub shape: WindowShape,
    /// Shifts all window boundaries relative to the Unix epoch.
    pub offset_ms: i64,
}

impl fmt::Display for Panes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.shape {
            WindowShape::Tumble { size_ms } => write!(f, "TUMBLE(size={size_ms} ms")?,
            WindowShape::Hop { slide_ms, size_ms } => {
                write!(f, "HOP(slide={slide_ms} ms, size={size_ms} ms")?
            }
            WindowShape::Cumulate { step_ms, max_size_ms } => {
                write!(f, "CUMULATE(step={step_ms} ms, size={max_size_ms} ms")?;
            }
        }
        if self.offset_ms == 0 { f.write_str(")") } else { write!(f, ", offset={} ms)", self.offset_ms) }
    }
}

impl Panes {
    /// Returns the length of a pane.
    pub fn pane_ms(&self) -> i64 {
        match self.shape {
            WindowShape::Tumble { size_ms } => size_ms,
            WindowShape::Hop { slide_ms, size_ms } => greatest_common_divisor(slide_ms, size_ms),
            WindowShape::Cumulate { step_ms, .. } => step_ms,
        }
    }

    /// Returns the start of the pane that contains `time_ms`.
    pub fn pane_start(&self, time_ms: i64) -> i64 {
        self.floor(time_ms, self.pane_ms())
    }

    /// Returns the ends of all windows that contain the pane, in ascending order. A pane in a gap between
    /// windows has none.
    pub fn window_ends(&self, pane_start_ms: i64) -> impl Iterator<Item = i64> + use<> {
        let (first, last, step) = self.end_range(pane_start_ms);
        (0..).map(move |n| first + n * step).take_while(move |end| *end <= last)
    }

    /// Returns the first of the pane's [window ends](Self::window_ends) that is later than `time_ms`.
    pub fn window_end_after(&self, pane_start_ms: i64, time_ms: i64) -> Option<i64> {
        let (first, last, step) = self.end_range(pane_start_ms);
        (first <= last && time_ms < last)
            .then(|| if time_ms < first { first } else { time_ms + step - (time_ms - first) % step })
    }

    /// Returns the most windows that contain one row.
    pub fn windows_per_row(&self) -> i64 {
        match self.shape {
            WindowShape::Tumble { .. } => 1,
            WindowShape::Hop { slide_ms, size_ms } => (size_ms - 1) / slide_ms + 1,
            WindowShape::Cumulate { step_ms, max_size_ms } => max_size_ms / step_ms,
        }
    }

    /// Returns the first and the last end of the pane's windows, and the distance between two ends.
    fn end_range(&self, pane_start_ms: i64) -> (i64, i64, i64) {
        match self.shape {
            WindowShape::Tumble { size_ms } => (pane_start_ms + size_ms, pane_start_ms + size_ms, size_ms),
            WindowShape::Hop { slide_ms, size_ms } => {
                let last_start = self.floor(pane_start_ms, slide_ms);
                let before = pane_start_ms + self.pane_ms() - size_ms;
                // Round up to the earliest window start whose window still covers the end of the pane.
                let first_start = self.floor(before + slide_ms - 1, slide_ms);
                (first_start + size_ms, last_start + size_ms, slide_ms)
            }
            WindowShape::Cumulate { step_ms, max_size_ms } => {
                (pane_start_ms + step_ms, self.floor(pane_start_ms, max_size_ms) + max_size_ms, step_ms)
            }
        }
    }

    /// Returns the end of the last window that contains the pane, if any does.
    pub fn last_window_end(&self, pane_start_ms: i64) -> Option<i64> {
        let last = match self.shape {
            WindowShape::Tumble { size_ms } => pane_start_ms + size_ms,
            WindowShape::Hop { slide_ms, size_ms } => self.floor(pane_start_ms, slide_ms) + size_ms,
            WindowShape::Cumulate { max_size_ms, .. } => self.floor(pane_start_ms, max_size_ms) + max_size_ms,
        };
        (last > pane_start_ms).then_some(last)
    }

    /// Returns the start of the window that ends at `end_ms`.
    pub fn window_start(&self, end_ms: i64) -> i64 {
        match self.shape {
            WindowShape::Tumble { size_ms } | WindowShape::Hop { size_ms, .. } => end_ms - size_ms,
            WindowShape::Cumulate { max_size_ms, .. } => self.floor(end_ms - 1, max_size_ms),
        }
    }

    fn floor(&self, time_ms: i64, unit_ms: i64) -> i64 {
        (time_ms - self.offset_ms).div_euclid(unit_ms) * unit_ms + self.offset_ms
    }
}

fn greatest_common_divisor(a: i64, b: i64) -> i64 {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shapes() -> impl Strategy<Value = WindowShape> {
        prop_oneof![
            (1i64..20).prop_map(|size_ms| WindowShape::Tumble { size_ms }),
            (1i64..20, 1i64..20).prop_map(|(slide_ms, size_ms)| WindowShape::Hop { slide_ms, size_ms }),
            (1i64..10, 1i64..5)
                .prop_map(|(step_ms, steps)| WindowShape::Cumulate { step_ms, max_size_ms: step_ms * steps }),
        ]
    }

    /// Finds the windows that contain `time` by brute force, without using panes.
    fn ends_by_definition(panes: &Panes, time: i64) -> Vec<i64> {
        let is_end = |end: i64| match panes.shape {
            WindowShape::Tumble { size_ms } => (end - panes.offset_ms).rem_euclid(size_ms) == 0,
            WindowShape::Hop { slide_ms, size_ms } => {
                (end - size_ms - panes.offset_ms).rem_euclid(slide_ms) == 0
            }
            WindowShape::Cumulate { step_ms, .. } => (end - panes.offset_ms).rem_euclid(step_ms) == 0,
        };
        let start = |end: i64| match panes.shape {
            WindowShape::Tumble { size_ms } | WindowShape::Hop { size_ms, .. } => end - size_ms,
            WindowShape::Cumulate { max_size_ms, .. } => {
                end - 1 - (end - 1 - panes.offset_ms).rem_euclid(max_size_ms)
            }
        };
        (time + 1..time + 101).filter(|end| is_end(*end) && start(*end) <= time).collect()
    }

    proptest! {
        #[test]
        fn a_time_is_in_the_windows_of_its_pane(shape in shapes(), offset_ms in -30i64..30, time in -200i64..200) {
            let panes = Panes { shape, offset_ms };
            let pane = panes.pane_start(time);
            prop_assert!(pane <= time && time < pane + panes.pane_ms());
            let ends: Vec<i64> = panes.window_ends(pane).collect();
            prop_assert_eq!(&ends, &ends_by_definition(&panes, time));
            prop_assert_eq!(panes.last_window_end(pane).filter(|end| *end > time), ends.last().copied());
            for end in ends {
                prop_assert!(panes.window_start(end) <= pane && pane + panes.pane_ms() <= end);
            }
        }
    }
}

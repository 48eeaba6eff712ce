//! The kinds of windows, and when they fire.

use std::{fmt, time::Duration};

use thalweg_row::{Row, Timestamp};

/// A sliding window may put a row into at most this many windows.
const WINDOWS_PER_ROW_MAX: i64 = 100_000;

/// How rows are assigned to windows. They go by event time unless [`Self::in_processing_time`] says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Windows {
    pub(crate) kind: WindowKind,
    pub(crate) offset_ms: i64,
    pub(crate) is_event_time: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowKind {
    Fixed { size_ms: i64, slide_ms: i64 },
    Session { gap_ms: i64 },
}

impl Windows {
    /// Returns windows of one size that follow each other.
    pub fn tumbling(size: Duration) -> Self {
        Self::sliding(size, size)
    }

    /// Returns windows of one size, of which one starts after each `slide`.
    pub fn sliding(size: Duration, slide: Duration) -> Self {
        Self::of(WindowKind::Fixed { size_ms: millis(size), slide_ms: millis(slide) })
    }

    /// Returns windows that end when their key has had no row for `gap`.
    pub fn session(gap: Duration) -> Self {
        Self::of(WindowKind::Session { gap_ms: millis(gap) })
    }

    /// Moves the starts of tumbling or sliding windows, which are otherwise aligned with 1970-01-01 00:00.
    pub fn with_offset(self, offset: Duration) -> Self {
        Self { offset_ms: millis(offset), ..self }
    }

    /// Assigns rows by the worker's clock, in UTC.
    pub fn in_processing_time(self) -> Self {
        Self { is_event_time: false, ..self }
    }

    fn of(kind: WindowKind) -> Self {
        Self { kind, offset_ms: 0, is_event_time: true }
    }

    /// Returns why the windows are invalid, if they are.
    pub(crate) fn fault(&self) -> Option<String> {
        match self.kind {
            WindowKind::Fixed { size_ms: 0, .. }
            | WindowKind::Fixed { slide_ms: 0, .. }
            | WindowKind::Session { gap_ms: 0 } => {
                Some("a window's size, slide and gap must be at least one millisecond".to_owned())
            }
            WindowKind::Fixed { size_ms, slide_ms } if size_ms / slide_ms > WINDOWS_PER_ROW_MAX => {
                Some(format!("a row may be in at most {WINDOWS_PER_ROW_MAX} windows: choose a longer slide"))
            }
            WindowKind::Session { .. } if self.offset_ms != 0 => Some("sessions have no offset".to_owned()),
            _ => None,
        }
    }

    pub(crate) fn is_tumbling(&self) -> bool {
        matches!(self.kind, WindowKind::Fixed { size_ms, slide_ms } if size_ms == slide_ms)
    }

    /// Returns the start and the end of each window of a row, the latest first. A session is that of the row alone.
    #[inline]
    pub(crate) fn of_row(&self, time_ms: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let (size_ms, slide_ms, last_ms) = match self.kind {
            WindowKind::Fixed { size_ms, slide_ms } => (
                size_ms,
                slide_ms,
                time_ms.saturating_sub(time_ms.saturating_sub(self.offset_ms).rem_euclid(slide_ms)),
            ),
            WindowKind::Session { gap_ms } => (gap_ms, gap_ms, time_ms),
        };
        let starts = std::iter::successors(Some(last_ms), move |start_ms| start_ms.checked_sub(slide_ms));
        starts
            .map(move |start_ms| (start_ms, start_ms.saturating_add(size_ms)))
            .take_while(move |(_, end_ms)| *end_ms > time_ms)
    }
}

/// A checkpoint stores this text, and gives the state only to windows with the same.
impl fmt::Display for Windows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            WindowKind::Fixed { size_ms, slide_ms } => {
                write!(f, "windows of {size_ms} ms every {slide_ms} ms from {} ms", self.offset_ms)?;
            }
            WindowKind::Session { gap_ms } => write!(f, "sessions with a gap of {gap_ms} ms")?,
        }
        f.write_str(if self.is_event_time { " in event time" } else { " in processing time" })
    }
}

/// When a window fires besides at its end. The default adds nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Trigger {
    pub(crate) rows: Option<u32>,
    pub(crate) interval_ms: Option<i64>,
    pub(crate) purges: bool,
}

impl Trigger {
    /// Also fires a window whenever it has got this many more rows.
    pub fn every_rows(self, rows: u32) -> Self {
        Self { rows: Some(rows), ..self }
    }

    /// Also fires the windows with new rows at this interval of processing time.
    pub fn every(self, interval: Duration) -> Self {
        Self { interval_ms: Some(millis(interval).max(1)), ..self }
    }

    /// Empties a window whenever it fires, so that each result has only the rows since the last.
    pub fn purging(self) -> Self {
        Self { purges: true, ..self }
    }
}

/// The bounds of a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Row)]
pub struct Window {
    /// The first time in the window.
    pub start: Timestamp,
    /// The first time after the window.
    pub end: Timestamp,
}

/// The result of one key's window.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Row)]
pub struct Windowed<K, V> {
    pub key: K,
    /// The first time in the window.
    pub window_start: Timestamp,
    /// The first time after the window.
    pub window_end: Timestamp,
    pub value: V,
}

/// Rounds down to milliseconds. A duration of more than a million years counts as that.
pub fn millis(duration: Duration) -> i64 {
    duration.as_millis().min(1 << 55) as i64
}

//! Logs an event that repeats once, and then at growing intervals with the number of lines left out.
//!
//! This works on every event, those of libraries too, so no retry loop needs to count for itself. Events are
//! *alike* if they come from the same line of code and span, and differ only in numbers such as a delay.

use std::{
    cell::Cell,
    collections::HashMap,
    fmt,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use thalweg_graph::secret::masked_urls;
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    Layer,
    fmt::{FmtContext, FormatEvent, FormatFields, format::Writer},
    layer::Context,
    registry::LookupSpan,
};

/// The interval doubles from the first to the last of these.
const INTERVAL_MIN: Duration = Duration::from_secs(10);
const INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// An event that has not occurred for this long is news again.
const QUIET_TIME: Duration = Duration::from_secs(60);
/// How many alike events are logged before they count as repeats.
const VARIANTS_MAX: usize = 10;
/// Bounds the memory, since every job brings new events.
const SERIES_MAX: usize = 4096;
/// Fields that say what an event is about, so that their numbers matter.
const SUBJECTS: [&str; 11] = [
    "address",
    "attempt",
    "container",
    "file",
    "host",
    "job",
    "member",
    "path",
    "schedule",
    "table",
    "worker",
];

thread_local! {
    /// How many events were held back before the one that this thread is logging.
    static HELD_BACK: Cell<u64> = const { Cell::new(0) };
}

/// Hides repeats from all other layers. It leaves `debug` and `trace` alone: whoever turns them on wants all.
#[derive(Default)]
pub struct HoldBackRepeats {
    target_prefix: &'static str,
    repeats: Mutex<Repeats>,
}

impl HoldBackRepeats {
    /// Leaves the events of other targets alone.
    pub fn of(target_prefix: &'static str) -> Self {
        Self { target_prefix, ..Self::default() }
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for HoldBackRepeats {
    fn event_enabled(&self, event: &Event<'_>, context: Context<'_, S>) -> bool {
        HELD_BACK.set(0);
        let level = *event.metadata().level();
        if level > Level::INFO || !event.metadata().target().starts_with(self.target_prefix) {
            return true;
        }
        let mut hashes = Hashes::default();
        (event.metadata().callsite(), context.event_span(event).map(|span| span.id()))
            .hash(&mut hashes.alike);
        event.record(&mut hashes);
        // An `info` event reports a change, such as an election, and the second is as much news as the first.
        let variant = (level != Level::INFO).then(|| hashes.exact.finish());
        let mut repeats = self.repeats.lock().unwrap_or_else(PoisonError::into_inner);
        let held_back = repeats.admit(hashes.alike.finish(), variant, Instant::now());
        HELD_BACK.set(held_back.unwrap_or_default());
        held_back.is_some()
    }
}

#[derive(Default)]
struct Hashes {
    alike: DefaultHasher,
    exact: DefaultHasher,
}

impl Visit for Hashes {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        text.hash(&mut self.exact);
        match SUBJECTS.contains(&field.name()) {
            true => text.hash(&mut self.alike),
            false => text.replace(|c: char| c.is_ascii_digit(), "").hash(&mut self.alike),
        }
    }
}

#[derive(Default)]
struct Repeats(HashMap<u64, Series>);

/// Alike events that follow each other within `QUIET_TIME`.
struct Series {
    variants: Vec<Option<u64>>,
    held_back: u64,
    last: Instant,
    logged: Instant,
    interval: Duration,
}

impl Repeats {
    /// Returns `None` to hold an event back, or else how many were held back before it. Events with the same
    /// `variant` are identical.
    fn admit(&mut self, alike: u64, variant: Option<u64>, now: Instant) -> Option<u64> {
        if self.0.len() >= SERIES_MAX {
            self.0.retain(|_, series| series.held_back > 0 && now - series.last < QUIET_TIME);
            if self.0.len() >= SERIES_MAX / 2 {
                self.0.clear();
            }
        }
        let series = self.0.entry(alike).or_insert_with(|| Series::new(now));
        if now - series.last >= QUIET_TIME {
            *series = Series { held_back: series.held_back, ..Series::new(now) };
        }
        series.last = now;
        if series.variants.len() < VARIANTS_MAX && (variant.is_none() || !series.variants.contains(&variant))
        {
            series.variants.push(variant);
        } else if now - series.logged >= series.interval {
            series.interval = (series.interval * 2).min(INTERVAL_MAX);
        } else {
            series.held_back += 1;
            return None;
        }
        series.logged = now;
        Some(std::mem::take(&mut series.held_back))
    }
}

impl Series {
    fn new(now: Instant) -> Self {
        Self { variants: Vec::new(), held_back: 0, last: now, logged: now, interval: INTERVAL_MIN }
    }
}

/// Adds the field `repeats`, the number of events held back, to the lines of another format.
pub struct Counted<F> {
    format: F,
    is_json: bool,
}

impl<F> Counted<F> {
    pub fn text(format: F) -> Self {
        Self { format, is_json: false }
    }

    pub fn json(format: F) -> Self {
        Self { format, is_json: true }
    }
}

impl<S, N, F> FormatEvent<S, N> for Counted<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let repeats = HELD_BACK.get();
        if repeats == 0 && !self.is_json {
            return self.format.format_event(context, writer, event);
        }
        let mut line = String::new();
        self.format.format_event(context, Writer::new(&mut line), event)?;
        let line = masked_urls(line.trim_end());
        match line.strip_suffix('}').filter(|_| self.is_json) {
            _ if repeats == 0 => writeln!(writer, "{line}"),
            Some(fields) => writeln!(writer, "{fields},\"repeats\":{repeats}}}"),
            None => writeln!(writer, "{line} repeats={repeats}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds one event a second, and returns the second and the count of each that is logged.
    fn logged(seconds: impl Iterator<Item = u64>, variant: impl Fn(u64) -> Option<u64>) -> Vec<(u64, u64)> {
        let (mut repeats, start) = (Repeats::default(), Instant::now());
        let admit =
            |second| Some((second, repeats.admit(1, variant(second), start + Duration::from_secs(second))?));
        seconds.filter_map(admit).collect()
    }

    #[test]
    fn a_day_of_one_warning_takes_a_few_lines() {
        let lines = logged(0..86_400, |_| Some(7));
        assert_eq!(lines[..4], [(0, 0), (10, 9), (30, 19), (70, 39)]);
        assert_eq!(lines.len(), 32);
    }

    #[test]
    fn changing_numbers_and_changes_of_state_are_logged_a_few_times() {
        for lines in [logged(0..20, Some), logged(0..20, |_| None)] {
            assert_eq!(lines[VARIANTS_MAX - 1..], [(9, 0), (19, 9)]);
        }
    }

    #[test]
    fn an_event_is_news_again_after_a_quiet_time() {
        assert_eq!(logged((0..5).chain(65..76), |_| Some(7)), [(0, 0), (65, 4), (75, 9)]);
    }

    #[test]
    fn many_events_neither_fill_the_memory_nor_end_a_series() {
        let (mut repeats, now) = (Repeats::default(), Instant::now());
        assert_eq!(repeats.admit(0, Some(7), now), Some(0));
        for job in 1..3 * SERIES_MAX as u64 {
            assert_eq!(repeats.admit(0, Some(7), now), None);
            assert_eq!(repeats.admit(job, Some(7), now), Some(0));
        }
        assert!(repeats.0.len() <= SERIES_MAX);
    }
}

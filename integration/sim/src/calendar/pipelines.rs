//! Draws the schedules of a seed. Their times and dependencies are known here by plain arithmetic, so the
//! checks do not rely on the scheduler's own.

use rand::{RngExt as _, rngs::StdRng, seq::IndexedRandom as _};
use serde_json::json;
use thalweg_scheduler::schedules::Schedule;

pub const MINUTE_MS: u64 = 60_000;
pub const HOUR_MS: u64 = 60 * MINUTE_MS;
pub const DAY_MS: u64 = 24 * HOUR_MS;
/// Sunday, 2027-01-03 00:00 UTC.
pub const START_MS: u64 = 20_821 * DAY_MS;
pub const END_MS: u64 = START_MS + 730 * DAY_MS;
/// How long a run waits for its file before it fails.
pub const WAIT_DAYS: u64 = 7;

const PIPELINES: usize = 200;
const STAGES: usize = 5;

/// One schedule. All stages of a pipeline have the same period, so their n-th times belong together.
#[derive(Debug)]
pub struct Stage {
    first_ms: u64,
    period_days: u64,
    /// Without its own timing, it takes that of its first upstream.
    has_timing: bool,
    /// Indexes of earlier stages.
    pub upstreams: Vec<usize>,
    /// Whether each run also depends on the one before.
    pub is_chained: bool,
    /// The number of the feed whose file it waits for. Stages may share one.
    pub feed: Option<usize>,
}

/// Draws 1,000 stages.
pub fn draw(random: &mut StdRng) -> Vec<Stage> {
    let mut stages: Vec<Stage> = Vec::new();
    for pipeline in 0..PIPELINES {
        let periods = [(1, 2), (7, 18), (28, 80)];
        let period_days = periods.choose_weighted(random, |(_, weight)| *weight).map_or(1, |(days, _)| *days);
        let day_ms = START_MS + random.random_range(0..period_days) * DAY_MS;
        let base = stages.len();
        for _ in 0..STAGES {
            let upstreams: Vec<_> = (base..stages.len()).rev().filter(|_| random.random_bool(0.5)).collect();
            let ready_ms = upstreams.iter().map(|upstream| stages[*upstream].first_ms).max();
            let may_follow = upstreams.first().is_some_and(|first| Some(stages[*first].first_ms) == ready_ms);
            let has_timing = !may_follow || random.random_bool(0.5);
            let later_ms = if has_timing { random.random_range(0..4) * 30 * MINUTE_MS } else { 0 };
            stages.push(Stage {
                first_ms: ready_ms.unwrap_or(day_ms + HOUR_MS) + later_ms,
                period_days,
                has_timing,
                is_chained: random.random_bool(0.2),
                feed: random.random_bool(0.5).then(|| pipeline * 2 + random.random_range(0..2)),
                upstreams,
            });
        }
    }
    stages
}

/// Returns the name of a stage's schedule.
pub fn name(stage: usize) -> String {
    format!("s{stage}")
}

/// The inverse of [`name`].
pub fn index(name: &str) -> Option<usize> {
    name.strip_prefix('s')?.parse().ok()
}

impl Stage {
    /// Returns the number of its scheduled times.
    pub fn times(&self) -> u64 {
        (END_MS - self.first_ms) / (self.period_days * DAY_MS) + 1
    }

    /// Returns how many scheduled times precede `time_ms`, or `None` if that is not one of them.
    pub fn turn(&self, time_ms: u64) -> Option<u64> {
        let (elapsed, period_ms) = (time_ms.checked_sub(self.first_ms)?, self.period_days * DAY_MS);
        (elapsed % period_ms == 0 && time_ms <= END_MS).then_some(elapsed / period_ms)
    }

    /// Returns the definition that a user would submit.
    pub fn schedule(&self, index: usize) -> Result<Schedule, serde_json::Error> {
        let mut after: Vec<_> = self.upstreams.iter().copied().map(name).collect();
        after.extend(self.is_chained.then(|| format!("{}@-{}d", name(index), self.period_days)));
        let file = |feed| json!({ "kind": "exists", "path": format!("hdfs://nn{}/{feed}/${{scheduled.epoch_ms}}", feed % 4) });
        let mut schedule = json!({
            "name": name(index),
            "script": "INSERT",
            "after": after,
            "when": Vec::from_iter(self.feed.map(file)),
            "waitAtMost": self.feed.map(|_| format!("{WAIT_DAYS} d")),
            "overlap": if index.is_multiple_of(2) { "queue" } else { "allow" },
            "catchUp": "all",
            "retries": index % 3,
        });
        if self.has_timing {
            let (minute, hour) = (self.first_ms / MINUTE_MS % 60, self.first_ms / HOUR_MS % 24);
            let weekday = (self.first_ms - START_MS) / DAY_MS;
            match self.period_days {
                1 => schedule["cron"] = json!(format!("{minute} {hour} * * *")),
                7 => schedule["cron"] = json!(format!("{minute} {hour} * * {weekday}")),
                days => schedule["every"] = json!(format!("{days} d")),
            }
            (schedule["start"], schedule["end"]) = (json!(self.first_ms), json!(END_MS));
        }
        serde_json::from_value(schedule)
    }
}

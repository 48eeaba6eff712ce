//! The JSON forms of a schedule's state: a line of the list, the details, and a run.

use serde_json::{Value, json};

use super::definition;
use crate::{
    access::Role,
    clock::Timestamp,
    schedules::{RunRecord, Schedule, ScheduleRecord, Timing},
};

/// Number of upcoming times in a schedule's details.
const NEXT_SHOWN: usize = 5;

/// Returns a schedule's entry in a list. It holds no secret.
pub fn summary(record: &ScheduleRecord, now: Timestamp) -> Value {
    let Schedule { name, group, cron, every, after, .. } = record.schedule.as_ref();
    let timing = record.timing().ok();
    let failed = record.failed_times();
    json!({
        "name": name,
        "failed": failed.len(),
        "oldestFailed": failed.first(),
        "group": group,
        "cron": cron,
        "every": every,
        "timeZone": zone(record, timing.as_ref()),
        "after": after,
        "paused": record.paused,
        "next": next(record, timing.as_ref(), now, 1).first(),
        "running": record.open_runs().count(),
        "newest": record.runs.last_key_value().map(|(number, newest)| run(record, *number, newest)),
    })
}

/// Returns a schedule's definition as `role` may see it, with its counts and next times.
pub fn details(record: &ScheduleRecord, role: Role, now: Timestamp) -> Value {
    let timing = record.timing().ok();
    json!({
        "schedule": definition::shown_to(role, &record.schedule),
        "paused": record.paused,
        "created": record.created,
        "revision": record.revision,
        "by": record.by,
        "timeZone": zone(record, timing.as_ref()),
        "next": next(record, timing.as_ref(), now, NEXT_SHOWN),
        "running": record.open_runs().count(),
        "waiting": record.queued(),
        "backfilling": record.backfill.as_ref().map_or(0, |backfill| backfill.times.len()),
        "ends": record.ends,
        "missed": record.missed_count,
        "problem": record.arrivals.problem(),
    })
}

/// Returns one run of `record`.
pub fn run(record: &ScheduleRecord, number: u64, run: &RunRecord) -> Value {
    json!({
        "run": number,
        "scheduledTime": run.time,
        "cause": run.cause,
        "status": run.status(),
        "attempt": run.attempt,
        "began": run.began,
        "released": run.released,
        "ended": run.end.map(|(_, at)| at),
        "jobs": run.jobs.iter().map(|(job, _)| job).collect::<Vec<_>>(),
        "failure": run.failure,
        "waitsFor": run.waits_for(),
        "reason": run.reason(),
        "arrival": run.arrival.as_ref().map(ToString::to_string),
        "skippedStatements": run.skipped_statements,
        "late": record.outbox.is_late(number),
        "notices": record.outbox.receipts(number),
    })
}

/// Returns the zone of a schedule's times, which it may inherit. The timing is `None` only if this build does
/// not know a zone that another accepted.
pub fn zone<'a>(record: &'a ScheduleRecord, timing: Option<&Timing>) -> &'a str {
    timing.map_or(&record.schedule.time_zone, |timing| timing.zone().name())
}

/// Returns the next `count` times that have not fired. The first may just have become due.
fn next(record: &ScheduleRecord, timing: Option<&Timing>, now: Timestamp, count: usize) -> Vec<Timestamp> {
    let Some(timing) = timing.filter(|_| !record.paused) else { return Vec::new() };
    let Some(first) = record.next_time(timing, now) else { return Vec::new() };
    let later = (count > 1).then(|| timing.following(first).take(count - 1));
    std::iter::once(first).chain(later.into_iter().flatten()).collect()
}

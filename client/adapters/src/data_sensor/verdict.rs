//! Decides from what a look has found whether its condition holds, and words what is missing.
//!
//! A reason is replicated whenever it changes, so it names times and never how long ago they were.

use thalweg_connectors::condition::TopicProgress;
use thalweg_scheduler::{
    clock::Timestamp,
    schedules::{Condition, Match, ProbeResult, quiet_period},
    sensor::shown_in_utc,
};

pub(super) fn of_matches(condition: &Condition, matches: &[Match], now: Timestamp) -> ProbeResult {
    let newest = matches.iter().max_by_key(|found| found.changed());
    ProbeResult::NotYet(match (condition, newest) {
        (Condition::Exists { path }, None) => format!("`{path}` does not exist"),
        (Condition::Files { path, .. } | Condition::Quiet { path, .. }, None) => {
            format!("there is no file under `{path}`")
        }
        (_, None) => format!("{condition} is missing or not complete"),
        (Condition::Files { path, at_least }, _) if matches.len() < *at_least as usize => {
            format!("`{path}` has {} of {at_least} files", matches.len())
        }
        (Condition::Quiet { period, .. }, Some(newest)) => match quiet_period(period) {
            Ok(quiet) if newest.changed().after(quiet) <= now => return ProbeResult::Holds,
            Ok(_) => {
                let (path, time) = (newest.path.escape_debug(), shown_in_utc(newest.changed().0 as i64));
                format!("`{path}` changed at {time}, less than {period} ago")
            }
            Err(why) => return ProbeResult::Failed(why),
        },
        _ => return ProbeResult::Holds,
    })
}

pub(super) fn of_topic(progress: &TopicProgress, time: Timestamp) -> ProbeResult {
    let Some((topic, partition)) = progress.behind.first() else {
        return match progress.partitions {
            0 => ProbeResult::NotYet("no topic matches the table's `topic-pattern`".to_owned()),
            _ => ProbeResult::Holds,
        };
    };
    let (time, behind, all) = (shown_in_utc(time.0 as i64), progress.behind.len(), progress.partitions);
    ProbeResult::NotYet(format!(
        "partition {partition} of topic `{topic}` has no record at or after {time} ({behind} of {all} partitions behind)"
    ))
}

//! The reasons for which the state machine of schedules rejects a command.

use serde::{Deserialize, Serialize};

/// Limit on the total size of all scripts. Every member holds them in memory and includes them in snapshots.
pub(super) const SCRIPTS_BYTES_MAX: usize = 64 << 20;
/// Limit on the size of one `Apply`, which is a single entry of the Raft log.
pub(super) const APPLY_BYTES_MAX: usize = 32 << 20;
/// Limit on the runs of one `Rerun`, for the same reason.
pub(super) const RERUNS_MAX: usize = 100_000;
/// Number of schedules of a cycle that its message names.
const CYCLE_SHOWN: usize = 20;

/// The reason why a command was rejected without changing the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("schedule `{0}` already exists: use `--replace`, `OR REPLACE` or PUT, or choose another name")]
    Exists(String),
    #[error("there is no schedule `{0}`")]
    Unknown(String),
    #[error("there are {0} schedules, which is the limit: remove some")]
    TooMany(usize),
    #[error(
        "the scripts of all schedules would have {bytes} bytes together, more than the limit of {SCRIPTS_BYTES_MAX}: remove some"
    )]
    LongScripts { bytes: usize },
    /// Another proposal has settled the time, or the schedule is paused.
    #[error("that scheduled time was already handled")]
    Settled,
    /// The attempt already has its jobs, or the run has ended or no longer waits for this.
    #[error("that run has already started or ended")]
    NotAwaited,
    /// A schedule can have only one backfill at a time.
    #[error("a backfill of `{0}` is in progress: wait for it to finish, or cancel it")]
    BackfillGoesOn(String),
    #[error("{count} triggered runs of `{schedule}` are active: wait for one to end")]
    TooManyTriggered { schedule: String, count: usize },
    #[error(
        "`{schedule}` cannot run after `{upstream}`: there is no such schedule; add it first, or apply both"
    )]
    UnknownUpstream { schedule: String, upstream: String },
    /// Each schedule runs after the next one, and the last after the first.
    #[error("the schedules would wait for each other: {}; remove one of these dependencies", circle(.0))]
    Cycle(Vec<String>),
    #[error(
        "`{schedule}` cannot be removed, because `{downstream}` runs after it: remove or change that first"
    )]
    HasDownstream { schedule: String, downstream: String },
    /// One `Apply` saves a schedule twice, or both saves and removes it.
    #[error("the schedule `{0}` is named twice: keep one")]
    Twice(String),
    #[error(
        "the schedules take {bytes} bytes, more than the limit of {APPLY_BYTES_MAX} at once: apply them in parts"
    )]
    LargeApply { bytes: usize },
    #[error(
        "{0} runs would be repeated, more than the limit of {RERUNS_MAX} at once: narrow the range of times"
    )]
    LargeRerun(usize),
    #[error(
        "somebody has changed the schedule `{0}` meanwhile, so nothing was changed: look at it and try again"
    )]
    ChangedMeanwhile(String),
}

fn circle(names: &[String]) -> String {
    let mut shown: Vec<_> = names.iter().take(CYCLE_SHOWN).map(|name| format!("`{name}`")).collect();
    shown.extend((names.len() > CYCLE_SHOWN).then(|| format!("{} more", names.len() - CYCLE_SHOWN)));
    shown.extend(shown.first().cloned());
    shown.join(" after ")
}

impl Refusal {
    /// Returns the stable `code` of the REST error response.
    pub fn code(&self) -> &'static str {
        match self {
            Refusal::Exists(_) => "schedule-exists",
            Refusal::Unknown(_) => "unknown-schedule",
            Refusal::TooMany(_) | Refusal::LongScripts { .. } | Refusal::LargeApply { .. } => {
                "too-many-schedules"
            }
            Refusal::Settled | Refusal::NotAwaited => "settled",
            Refusal::BackfillGoesOn(_) => "backfill-goes-on",
            Refusal::TooManyTriggered { .. } | Refusal::LargeRerun(_) => "too-many-runs",
            Refusal::UnknownUpstream { .. } => "unknown-upstream",
            Refusal::Cycle(_) => "schedule-cycle",
            Refusal::HasDownstream { .. } => "has-downstream",
            Refusal::ChangedMeanwhile(_) => "schedule-changed",
            Refusal::Twice(_) => "schedule-twice",
        }
    }

    /// Returns the schedule at fault, if there is one.
    pub fn schedule(&self) -> Option<&str> {
        match self {
            Refusal::Exists(schedule)
            | Refusal::Unknown(schedule)
            | Refusal::BackfillGoesOn(schedule)
            | Refusal::Twice(schedule)
            | Refusal::ChangedMeanwhile(schedule)
            | Refusal::TooManyTriggered { schedule, .. }
            | Refusal::UnknownUpstream { schedule, .. }
            | Refusal::HasDownstream { schedule, .. } => Some(schedule),
            Refusal::Cycle(names) => names.first().map(String::as_str),
            _ => None,
        }
    }
}

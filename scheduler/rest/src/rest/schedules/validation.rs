//! Validates schedules before they are stored, so that errors show up before the first run. Creating,
//! replacing and applying share it. Each error names its schedule, and its field or line where there is one.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_graph::{Options, options};
use thalweg_scheduler_core::{access::permissions::Action, clock::Timestamp};
use thalweg_scheduler_dispatcher::dispatcher::{Error, ScriptRequest};
use thalweg_scheduler_schedules::{
    notifier,
    schedules::{
        self, Notify, Probe, Refusal, Refused, Schedule, ScheduleRecord, Schedules, has_hiveql,
        place_in_script, substitute, substitute_options,
    },
};
use tokio::time::Instant;

use super::definition;
use crate::rest::{api::Api, error::ApiError, sql};

/// Number of scripts that are parsed at a time.
const SCRIPTS_AT_ONCE: usize = 4;
/// Time after which a request binds no more `CHECK`s, and leaves them to their runs. Each may wait for a store
/// that is down, so a long list would otherwise outlast the client.
const CHECKS_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of schedules whose conditions are tried at a time. They mostly wait for a store.
const CONDITIONS_AT_ONCE: usize = 32;
/// Time for trying all conditions of a request. The rest are left to their runs, as if their store were down.
const CONDITIONS_TIMEOUT: Duration = Duration::from_secs(20);

/// A change to the stored definitions that has not been proposed yet.
pub struct Draft {
    pub save: Vec<Schedule>,
    pub remove: Vec<String>,
    /// The caller.
    pub by: String,
    /// Whether new schedules start paused.
    pub paused: bool,
    pub at: Timestamp,
}

/// The first error of a draft.
pub struct Fault {
    pub schedule: Option<String>,
    pub error: ApiError,
}

impl Draft {
    /// Returns the records that saving would make. Cheap checks of all schedules come before costly ones.
    pub async fn check(&self, api: &Api) -> Result<Vec<ScheduleRecord>, Fault> {
        // Also for a dry run, whose answer has the stored definitions.
        let names = self.save.iter().map(|saved| &saved.name).chain(&self.remove).cloned().collect();
        api.dispatcher
            .authorize_schedules(Action::Modify, names)
            .await
            .map_err(|error| self.fault_of(error))?;
        for schedule in &self.save {
            check_definition(api, schedule, self.at).map_err(|error| Fault::of(schedule, error))?;
            tokio::task::coop::consume_budget().await;
        }
        let records = self.preview(api).await?;
        let until = Instant::now() + CHECKS_TIMEOUT;
        let scripts: Vec<_> =
            records.iter().map(|record| blame(record, check_script(api, record, self.at, until))).collect();
        stream::iter(scripts).buffered(SCRIPTS_AT_ONCE).try_collect::<()>().await?;
        let conditions: Vec<_> =
            records.iter().map(|record| blame(record, check_conditions(api, record, self.at))).collect();
        let trying = stream::iter(conditions).buffered(CONDITIONS_AT_ONCE).try_collect::<()>();
        tokio::time::timeout(CONDITIONS_TIMEOUT, trying).await.unwrap_or(Ok(()))?;
        Ok(records)
    }

    /// Returns what the caller should know about the `records` that [`check`](Self::check) has returned.
    pub async fn warnings(&self, api: &Api, mut records: Vec<ScheduleRecord>) -> Result<Vec<String>, Error> {
        records.sort_by(|a, b| a.schedule.name.cmp(&b.schedule.name));
        let now = (api.wall_clock)();
        let of_all =
            move |all: &Schedules| records.iter().flat_map(|new| all.warnings(new, &records, now)).collect();
        let mut warnings: Vec<String> = api.dispatcher.read_schedules(of_all).await?;
        for schedule in &self.save {
            let of_options = ScriptRequest::of_schedule(schedule).option_warnings();
            warnings.extend(of_options.iter().map(|text| format!("schedule `{}`: {text}", schedule.name)));
            tokio::task::coop::consume_budget().await;
        }
        Ok(warnings)
    }

    /// Asks the state machine about upstreams, cycles and limits.
    async fn preview(&self, api: &Api) -> Result<Vec<ScheduleRecord>, Fault> {
        let Draft { paused, at, .. } = *self;
        let (save, remove, by) = (self.save.clone(), self.remove.clone(), self.by.clone());
        let reading = api.dispatcher.read_schedules(move |all| all.preview(&save, &remove, &by, paused, at));
        reading.await.and_then(|previewed| Ok(previewed?)).map_err(|error| self.fault_of(error))
    }

    /// Finds the schedule and the dependency behind a refusal of the state machine.
    pub fn fault_of(&self, error: Error) -> Fault {
        let (schedule, upstream) = match &error {
            Error::Schedule(Refusal::UnknownUpstream { schedule, upstream }) => {
                (Some(schedule), Some(upstream))
            }
            // The cycle may start at a schedule that stays as it is.
            Error::Schedule(Refusal::Cycle(names)) => {
                let saved = names.iter().position(|name| self.saved(name).is_some()).unwrap_or_default();
                (names.get(saved), names.iter().cycle().nth(saved + 1))
            }
            Error::Schedule(Refusal::HasDownstream { schedule, downstream }) => {
                (Some(downstream), Some(schedule))
            }
            _ => (None, None),
        };
        let after = schedule
            .and_then(|name| self.saved(name))
            .map(|saved| saved.after.as_slice())
            .unwrap_or_default();
        let index = after.iter().position(|after| after.split('@').next() == upstream.map(String::as_str));
        let schedule = schedule.cloned();
        Fault {
            schedule,
            error: ApiError::from(error).in_field(index.map(|index| format!("after[{index}]"))),
        }
    }

    fn saved(&self, name: &str) -> Option<&Schedule> {
        self.save.iter().find(|saved| saved.name == name)
    }
}

impl Fault {
    fn of(schedule: &Schedule, error: ApiError) -> Self {
        Self { schedule: Some(schedule.name.clone()), error }
    }

    /// Returns the error with the schedule's name, for a request that has several.
    pub fn named(self) -> ApiError {
        match self.schedule {
            Some(schedule) => self.error.about(&schedule),
            None => self.error,
        }
    }
}

/// Attributes the error of a check to its schedule.
async fn blame(
    record: &ScheduleRecord,
    check: impl Future<Output = Result<(), ApiError>>,
) -> Result<(), Fault> {
    check.await.map_err(|error| Fault::of(&record.schedule, error))
}

/// Checks what needs neither other schedules nor I/O.
fn check_definition(api: &Api, schedule: &Schedule, now: Timestamp) -> Result<(), ApiError> {
    definition::refuse_masks(schedule)?;
    definition::refuse_templates(schedule)?;
    schedule.check(now).map_err(|error| placed(error, schedule))?;
    for (index, notify) in schedule.notify.iter().enumerate() {
        notifier::admit(api.notifier.as_ref(), std::slice::from_ref(notify)).map_err(|why| {
            ApiError::bad_request("target-not-allowed", why).in_field(format!("notify[{index}]"))
        })?;
    }
    Ok(())
}

/// Fills in the variables and parses the script, as the next run would.
async fn check_script(
    api: &Api,
    record: &ScheduleRecord,
    now: Timestamp,
    checks_until: Instant,
) -> Result<(), ApiError> {
    let schedule = record.schedule.as_ref();
    let timing = record.timing().map_err(|error| placed(error, schedule))?;
    let time = timing.next(now).unwrap_or(now);
    // Trying the conditions may be cut short, so their form is checked here.
    let probes = Probe::samples(schedule, &timing, time).map_err(in_condition)?;
    check_paths(api, &probes, &api.dispatcher.owner_options().await?).map_err(in_condition)?;
    let script = substitute(schedule, &timing, time).map_err(|error| placed(error, schedule))?;
    let mut request = ScriptRequest { script, ..ScriptRequest::of_schedule(schedule) };
    request.configuration =
        substitute_options(&request.configuration, schedule, &timing, time).map_err(|error| {
            let text =
                error.to_string().replace("line 1 of the script", "a `hivevar.` or `hiveconf.` option");
            ApiError::bad_request("unknown-variable", text)
        })?;
    let jobs = sql::jobs_of(api, request, Some(checks_until)).await.map_err(|error| {
        let option = match &error {
            Error::InvalidOption(invalid) => Some(invalid.key.as_str()),
            Error::UnknownQueue { .. } => Some(options::JOB_QUEUE.name),
            _ => None,
        };
        let field = option.map(|option| format!("configuration[{option}]"));
        match error {
            Error::Sql(error) => Error::Sql(place_in_script(error, schedule, &timing, time)).into(),
            error => ApiError::from(error).in_field(field),
        }
    })?;
    if jobs.is_empty() {
        return Err(ApiError::bad_request("no-job", "the script has no statement that starts a job"));
    }
    // Hive scripts run as they are, and many print a count for their log.
    if has_hiveql(schedule) {
        return Ok(());
    }
    let Some(query) = jobs.iter().find(|statement| statement.is_query) else { return Ok(()) };
    let text = "nobody reads the rows of a scheduled query: write them to a table with INSERT";
    Err(ApiError::bad_request("unread-query", format!("line {}: {text}", query.line)).at_line(query.line))
}

/// Checks the paths of conditions against the owner's limits. The sensor checks those of the cluster.
fn check_paths(api: &Api, probes: &[Probe], owner: &Options) -> Result<(), Refused> {
    if !owner.0.contains_key(options::OWNER_PATHS) && !owner.0.contains_key(options::OWNER_HOSTS) {
        return Ok(());
    }
    for (condition, probe) in probes.iter().enumerate() {
        let Some(path) = probe.condition.path() else { continue };
        api.planner
            .check_path(owner, path, false)
            .map_err(|error| Refused { condition, why: error.message })?;
    }
    Ok(())
}

/// Tries each condition once, to find a forbidden path or an unknown table.
async fn check_conditions(api: &Api, record: &ScheduleRecord, now: Timestamp) -> Result<(), ApiError> {
    let mut schedule = Schedule::clone(&record.schedule);
    schedule.configuration.set_owner_from(&api.dispatcher.owner_options().await?);
    api.sensing.check(&schedule, &record.timing()?, now).await.map_err(in_condition)
}

fn in_condition(refused: Refused) -> ApiError {
    ApiError::bad_request(refused.code(), refused.to_string())
        .in_field(format!("when[{}]", refused.condition))
}

/// Adds the field or the script's line to an error about a definition.
fn placed(error: schedules::Error, schedule: &Schedule) -> ApiError {
    use schedules::{Error, InvalidNotify};
    let item = |field: &str, index: Option<usize>| index.map(|index| format!("{field}[{index}]"));
    let field = match &error {
        Error::Variable { line, .. } | Error::OpenVariable { line } | Error::ArrivalVariable { line, .. } => {
            let line = *line as u64;
            return ApiError::from(error).at_line(line);
        }
        Error::Duration { field, .. } | Error::Moment { field, .. } | Error::TooLong { field, .. } => {
            Some((*field).to_owned())
        }
        Error::Cron { .. } | Error::Never(_) => Some("cron".to_owned()),
        Error::Interval(_) | Error::When => schedule.every.as_ref().map(|_| "every".to_owned()),
        Error::Zone { .. } => Some("timeZone".to_owned()),
        Error::Over => Some("end".to_owned()),
        Error::CatchUpMax(_) => Some("catchUpMax".to_owned()),
        Error::Retries(_) => Some("retries".to_owned()),
        Error::NothingAwaited => Some("waitAtMost".to_owned()),
        Error::NoTimeout => Some("onTimeout".to_owned()),
        Error::After(text) => item("after", schedule.after.iter().position(|after| after == text)),
        Error::AfterItself(name) => {
            item("after", schedule.after.iter().position(|after| after.split('@').next() == Some(name)))
        }
        Error::Notify(InvalidNotify::TooMany(_)) => Some("notify".to_owned()),
        Error::Notify(_) => {
            let is_invalid = |notify| {
                Notify::check_all(std::slice::from_ref(notify), schedule.late_after.is_some()).is_err()
            };
            item("notify", schedule.notify.iter().position(is_invalid))
        }
        _ => None,
    };
    ApiError::from(error).in_field(field)
}

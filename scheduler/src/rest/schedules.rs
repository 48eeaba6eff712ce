//! The `/schedules` routes. A schedule executes a SQL script periodically, and each execution is a *run*. The
//! handlers validate a request and turn it into a command for the replicated state in `crate::schedules`.

use axum::{
    Json,
    body::Bytes,
    extract::{Extension, Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use thalweg_graph::secret::is_secret;

use super::{api::Api, error::ApiError, ids::SchedulePath, parameters, sql};
use crate::{
    access::{Caller, Role},
    clock::Timestamp,
    dispatcher::{Error, ScriptRequest},
    schedules::{self, Command, Moment, RunRecord, Schedule, ScheduleRecord, place_in_script, substitute},
};

/// Number of upcoming times in a schedule's details.
const NEXT_SHOWN: usize = 5;
/// Maximum number of concurrent runs of a backfill.
const CONCURRENCY_MAX: u32 = 100;
/// Replaces secret values in responses.
const MASK: &str = "******";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SaveQuery {
    /// Validates the schedule and returns its next times without storing it.
    #[serde(default)]
    dry_run: bool,
}

pub async fn list(State(api): State<Api>) -> Result<Json<Value>, ApiError> {
    let records = api.dispatcher.schedules().await?;
    let lines: Vec<_> = records.iter().map(|record| summary_json(record.as_ref())).collect();
    Ok(Json(json!({ "schedules": lines })))
}

pub async fn details(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    SchedulePath(name): SchedulePath,
) -> Result<Json<Value>, ApiError> {
    let record = api.dispatcher.schedule(&name).await?;
    let mut response = details_json(&record);
    if caller.role < Role::Submit {
        // The script's table options may contain passwords.
        response["schedule"]["script"] = json!(MASK);
    }
    Ok(Json(response))
}

pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    query: Result<Query<SaveQuery>, QueryRejection>,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let SaveQuery { dry_run } = parameters::query(query)?;
    let mut body: Map<String, Value> = parameters::body(&body)?;
    let paused = match body.remove("paused") {
        None => false,
        Some(Value::Bool(paused)) => paused,
        Some(other) => return Err(malformed(format!("`paused` cannot be {other}"))),
    };
    let schedule = parse_schedule(body)?;
    let now = (api.wall_clock)();
    check(&api, &schedule, now).await?;
    let by = caller.who.to_string();
    if dry_run {
        return Ok((StatusCode::OK, Json(details_json(&ScheduleRecord::new(schedule, by, paused, now)))));
    }
    let name = schedule.name.clone();
    let create = Command::Create { schedule: Box::new(schedule), by, paused, at: now };
    api.dispatcher.change_schedule(create).await?;
    let record = api.dispatcher.schedule(&name).await?;
    Ok((StatusCode::CREATED, Json(details_json(&record))))
}

pub async fn replace(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    SchedulePath(name): SchedulePath,
    query: Result<Query<SaveQuery>, QueryRejection>,
    body: Bytes,
) -> Result<Json<Value>, ApiError> {
    let SaveQuery { dry_run } = parameters::query(query)?;
    let mut body: Map<String, Value> = parameters::optional_body(&body)?;
    let schedule = match body.is_empty() {
        true => None,
        false => {
            body.entry("name").or_insert_with(|| json!(name));
            Some(parse_schedule(body)?)
        }
    };
    let record = api.dispatcher.schedule(&name).await?;
    let Some(mut schedule) = schedule else { return Err(malformed("it is empty".to_owned())) };
    if schedule.name != name {
        return Err(malformed(format!(
            "`{name}` cannot become `{}`: a schedule keeps its name",
            schedule.name
        )));
    }
    restore_masked_secrets(&mut schedule, &record.schedule);
    let now = (api.wall_clock)();
    check(&api, &schedule, now).await?;
    let by = caller.who.to_string();
    if dry_run {
        return Ok(Json(details_json(&ScheduleRecord::new(schedule, by, record.paused, now))));
    }
    api.dispatcher.change_schedule(Command::Replace { schedule: Box::new(schedule), by, at: now }).await?;
    Ok(Json(details_json(api.dispatcher.schedule(&name).await?.as_ref())))
}

pub async fn remove(
    State(api): State<Api>,
    SchedulePath(schedule): SchedulePath,
) -> Result<Json<Value>, ApiError> {
    change(&api, Command::Remove { schedule }).await
}

pub async fn pause(
    State(api): State<Api>,
    SchedulePath(schedule): SchedulePath,
) -> Result<Json<Value>, ApiError> {
    change(&api, Command::Pause { schedule }).await
}

pub async fn resume(
    State(api): State<Api>,
    SchedulePath(schedule): SchedulePath,
) -> Result<Json<Value>, ApiError> {
    change(&api, Command::Resume { schedule, at: (api.wall_clock)() }).await
}

async fn change(api: &Api, command: Command) -> Result<Json<Value>, ApiError> {
    api.dispatcher.change_schedule(command).await?;
    Ok(Json(json!({})))
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct TriggerBody {
    time: Option<Moment>,
    idempotency_key: Option<String>,
}

pub async fn trigger(
    State(api): State<Api>,
    SchedulePath(name): SchedulePath,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let TriggerBody { time, idempotency_key: key } = parameters::optional_body(&body)?;
    let record = api.dispatcher.schedule(&name).await?;
    let at = (api.wall_clock)();
    let time = match time {
        Some(time) => record.timing()?.time(&time)?,
        None => at,
    };
    api.dispatcher.change_schedule(Command::Trigger { schedule: name, time, key, at }).await?;
    Ok((StatusCode::ACCEPTED, Json(json!({ "scheduledTime": time }))))
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct BackfillBody {
    from: Option<Moment>,
    to: Option<Moment>,
    concurrency: Option<u32>,
    idempotency_key: Option<String>,
}

pub async fn backfill(
    State(api): State<Api>,
    SchedulePath(name): SchedulePath,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let BackfillBody { from, to, concurrency, idempotency_key: key } = parameters::optional_body(&body)?;
    let record = api.dispatcher.schedule(&name).await?;
    let (Some(from), Some(to)) = (from, to) else {
        return Err(malformed("`from` and `to` are required".to_owned()));
    };
    let at_once = concurrency.unwrap_or(1);
    if !(1..=CONCURRENCY_MAX).contains(&at_once) {
        return Err(schedules::Error::Concurrency(at_once).into());
    }
    let timing = record.timing()?;
    let (from, to) = timing.range(&from, &to)?;
    let at = (api.wall_clock)();
    // The range includes `from`. It stops at the present, because future times will fire normally.
    let times = timing.between(Timestamp(from.0.saturating_sub(1)), to.min(at))?;
    let count = times.len();
    api.dispatcher.change_schedule(Command::Backfill { schedule: name, times, at_once, key, at }).await?;
    Ok((StatusCode::ACCEPTED, Json(json!({ "runs": count }))))
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CancelBody {
    #[serde(default)]
    only_backfill: bool,
}

pub async fn cancel(
    State(api): State<Api>,
    SchedulePath(schedule): SchedulePath,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let CancelBody { only_backfill } = parameters::optional_body(&body)?;
    let at = (api.wall_clock)();
    Ok((StatusCode::ACCEPTED, change(&api, Command::Cancel { schedule, only_backfill, at }).await?))
}

pub async fn runs(State(api): State<Api>, SchedulePath(name): SchedulePath) -> Result<Json<Value>, ApiError> {
    let record = api.dispatcher.schedule(&name).await?;
    let runs: Vec<_> = record.runs.iter().rev().map(|(number, run)| run_json(*number, run)).collect();
    Ok(Json(json!({ "runs": runs })))
}

fn malformed(found: String) -> ApiError {
    ApiError::bad_request("malformed-body", format!("the body is not as expected: {found}"))
}

/// Parses a schedule and rejects unknown fields. `Schedule` cannot use `deny_unknown_fields`, because its
/// stored form has to tolerate them.
fn parse_schedule(body: Map<String, Value>) -> Result<Schedule, ApiError> {
    let names: Vec<String> = body.keys().cloned().collect();
    let schedule: Schedule =
        serde_json::from_value(Value::Object(body)).map_err(|error| malformed(error.to_string()))?;
    let known = json!(schedule);
    match names.iter().find(|name| known.get(name.as_str()).is_none()) {
        None => Ok(schedule),
        Some(name) => Err(malformed(format!("a schedule has no field `{name}`"))),
    }
}

/// Restores the secrets that the client sent back masked, so a schedule can be fetched, edited and replaced.
fn restore_masked_secrets(schedule: &mut Schedule, before: &Schedule) {
    for (name, value) in &mut schedule.configuration.0 {
        if value == MASK
            && is_secret(name)
            && let Some(kept) = before.configuration.0.get(name)
        {
            value.clone_from(kept);
        }
    }
}

/// Validates a schedule and parses its script as a run would, so errors show up before the first run.
async fn check(api: &Api, schedule: &Schedule, now: Timestamp) -> Result<(), ApiError> {
    let timing = schedule.check(now)?;
    let time = timing.next(now).unwrap_or(now);
    let text = substitute(schedule, &timing, time)?;
    let jobs =
        sql::jobs_of(api, ScriptRequest { script: text, ..ScriptRequest::of_schedule(schedule) }).await;
    let jobs = jobs.map_err(|error| match error {
        Error::Sql(error) => Error::Sql(place_in_script(error, schedule, &timing, time)),
        error => error,
    })?;
    if jobs.is_empty() {
        return Err(ApiError::bad_request("no-job", "the script has no statement that starts a job"));
    }
    match jobs.iter().find(|statement| statement.is_query) {
        None => Ok(()),
        Some(query) => {
            let text = "nobody reads the rows of a scheduled query: write them to a table with INSERT";
            Err(ApiError::bad_request("unread-query", format!("line {}: {text}", query.line)))
        }
    }
}

/// Returns the next `count` times that have not fired. The first may just have become due.
fn next(record: &ScheduleRecord, count: usize) -> Vec<Timestamp> {
    // The timing was validated at creation, so no error is expected here.
    let timing = record.timing().ok().filter(|_| !record.paused);
    timing.iter().flat_map(|timing| timing.following(record.settled).take(count)).collect()
}

fn summary_json(record: &ScheduleRecord) -> Value {
    let Schedule { name, cron, every, time_zone, .. } = record.schedule.as_ref();
    let newest = record.runs.iter().next_back().map(|(number, run)| run_json(*number, run));
    json!({
        "name": name,
        "cron": cron,
        "every": every,
        "timeZone": time_zone,
        "paused": record.paused,
        "next": next(record, 1).first(),
        "running": record.open_runs().count(),
        "newest": newest,
    })
}

fn details_json(record: &ScheduleRecord) -> Value {
    let mut schedule = record.schedule.as_ref().clone();
    for (name, value) in &mut schedule.configuration.0 {
        if is_secret(name) {
            MASK.clone_into(value);
        }
    }
    json!({
        "schedule": schedule,
        "paused": record.paused,
        "created": record.created,
        "by": record.by,
        "next": next(record, NEXT_SHOWN),
        "running": record.open_runs().count(),
        "waiting": record.missed.len() + record.waiting.len(),
        "backfilling": record.backfill.as_ref().map_or(0, |backfill| backfill.times.len()),
        "ends": record.ends,
        "missed": record.missed_count,
    })
}

fn run_json(number: u64, run: &RunRecord) -> Value {
    json!({
        "run": number,
        "scheduledTime": run.time,
        "cause": run.cause,
        "status": run.status(),
        "attempt": run.attempt,
        "began": run.began,
        "ended": run.end.map(|(_, at)| at),
        "jobs": run.jobs.iter().map(|(job, _)| job).collect::<Vec<_>>(),
        "failure": run.failure,
    })
}

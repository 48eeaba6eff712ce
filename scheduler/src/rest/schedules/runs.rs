//! The routes that start, hold and stop the runs of a schedule.

use axum::{
    Json,
    body::Bytes,
    extract::{Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{definition::malformed, view};
use crate::{
    clock::Timestamp,
    dispatcher::Error,
    rest::{
        api::Api,
        error::ApiError,
        ids::SchedulePath,
        parameters::{self, DryRun},
    },
    schedules::{self, Command, Moment, Refusal, RerunRequest},
};

/// Maximum number of concurrent runs of a backfill or a rerun.
const CONCURRENCY_MAX: u32 = 100;

/// Stops a schedule's times from starting runs.
pub async fn pause(
    State(api): State<Api>,
    SchedulePath(schedule): SchedulePath,
) -> Result<Json<Value>, ApiError> {
    change(&api, Command::Pause { schedule }).await
}

/// Ends a pause.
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

/// Starts a run at once.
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

/// Starts a run for each past time in a range.
pub async fn backfill(
    State(api): State<Api>,
    SchedulePath(name): SchedulePath,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let BackfillBody { from, to, concurrency, idempotency_key: key } = parameters::optional_body(&body)?;
    let record = api.dispatcher.schedule(&name).await?;
    let (Some(from), Some(to)) = (from, to) else {
        return Err(malformed("`from` and `to` are required"));
    };
    let at_once = at_once(concurrency)?;
    let timing = record.timing()?;
    let (from, to) = timing.range(&from, &to)?;
    let at = (api.wall_clock)();
    // The range includes `from`. It stops at the present, because future times will fire normally.
    let times = timing.between(Timestamp(from.0.saturating_sub(1)), to.min(at))?;
    let count = times.len();
    api.dispatcher.change_schedule(Command::Backfill { schedule: name, times, at_once, key, at }).await?;
    Ok((StatusCode::ACCEPTED, Json(json!({ "runs": count }))))
}

fn at_once(concurrency: Option<u32>) -> Result<u32, schedules::Error> {
    match concurrency.unwrap_or(1) {
        at_once @ 1..=CONCURRENCY_MAX => Ok(at_once),
        other => Err(schedules::Error::Concurrency(other)),
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct RerunBody {
    from: Option<Moment>,
    to: Option<Moment>,
    #[serde(default)]
    downstream: bool,
    concurrency: Option<u32>,
    idempotency_key: Option<String>,
}

/// Starts the failed runs in a range again, and lists them.
pub async fn rerun(
    State(api): State<Api>,
    SchedulePath(name): SchedulePath,
    query: Result<Query<DryRun>, QueryRejection>,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let DryRun { dry_run } = parameters::query(query)?;
    let RerunBody { from, to, downstream, concurrency, idempotency_key: key } =
        parameters::optional_body(&body)?;
    let zone = api.dispatcher.schedule(&name).await?.timing()?.zone();
    let from = from.map_or(Ok(Timestamp(0)), |from| from.first("from", zone))?;
    let to = to.map_or(Ok(Timestamp(u64::MAX)), |to| to.last("to", zone))?;
    if to < from {
        return Err(ApiError::bad_request("invalid-range", "`to` is before `from`"));
    }
    let (request, at) =
        (RerunRequest { from, to, downstream, at_once: at_once(concurrency)?, key }, (api.wall_clock)());
    let planning = api.dispatcher.read_schedules(move |all| {
        let rerun = all.plan_rerun(&name, &request, at)?;
        let selected =
            rerun.times().into_iter().filter_map(|(name, times)| Some((all.get(&name)?.clone(), times)));
        Ok::<_, Refusal>((selected.collect::<Vec<_>>(), rerun))
    });
    let (selected, rerun) = planning.await?.map_err(Error::from)?;
    if !dry_run && !rerun.is_empty() {
        api.dispatcher.change_schedule(Command::Rerun(rerun)).await?;
    }
    let mut runs = Vec::new();
    for (record, times) in selected {
        let (name, zone) = (&record.schedule.name, view::zone(&record, record.timing().ok().as_ref()));
        runs.extend(
            times.iter().map(|time| json!({ "schedule": name, "scheduledTime": time, "timeZone": zone })),
        );
    }
    Ok((if dry_run { StatusCode::OK } else { StatusCode::ACCEPTED }, Json(json!({ "runs": runs }))))
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CancelBody {
    #[serde(default)]
    only_backfill: bool,
}

/// Cancels the open runs and drops the queued times, or only those of the backfill.
pub async fn cancel(
    State(api): State<Api>,
    SchedulePath(schedule): SchedulePath,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let CancelBody { only_backfill } = parameters::optional_body(&body)?;
    let at = (api.wall_clock)();
    Ok((StatusCode::ACCEPTED, change(&api, Command::Cancel { schedule, only_backfill, at }).await?))
}

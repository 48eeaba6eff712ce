//! The routes that start, hold and stop the runs of a schedule.

use std::collections::BTreeMap;

use axum::{
    Json,
    body::Bytes,
    extract::{Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use serde::Deserialize;
use serde_json::{Value, json};
use thalweg_graph::parameters::Parameters;

use super::{
    definition::{check_overrides, malformed},
    view,
};
use crate::{
    clock::Timestamp,
    dispatcher::Error,
    rest::{
        api::Api,
        error::ApiError,
        ids::SchedulePath,
        parameters::{self, DryRun},
    },
    schedules::{self, Command, KeyReused, Moment, Refusal, RequestKey, RerunRequest, Started},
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
    #[serde(default)]
    parameters: Parameters,
    idempotency_key: Option<String>,
}

/// Starts a run at once, and returns its number and its scheduled time.
pub async fn trigger(
    State(api): State<Api>,
    SchedulePath(name): SchedulePath,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let TriggerBody { time, parameters, idempotency_key: key } = parameters::optional_body(&body)?;
    let request = KeyedRequest::new(&api, &name, key, "trigger", &body);
    let record = api.dispatcher.schedule(&name).await?;
    check_overrides(&record.schedule, &parameters)?;
    let (timing, at) = (record.timing()?, request.at);
    let time = time.unwrap_or(Moment::Ms(at.0));
    let asked = time.first("time", timing.zone())?;
    // A waiting run may have a time that the schedule no longer has.
    let is_awaited = record.open_runs().any(|(_, run)| run.time == asked && run.wait.is_some());
    let time = if is_awaited { asked } else { timing.time(&time)? };
    let trigger =
        Command::Trigger { schedule: name.clone(), time, key: Some(request.key.label()), parameters, at };
    let Started { times, run } = request.start(vec![trigger]).await?;
    let time = times.get(&name).and_then(|times| times.first());
    let previous = time.and_then(|time| timing.previous_ever(*time));
    let zone = timing.zone().name();
    let response = json!({ "run": run, "scheduledTime": time, "previousTime": previous, "timeZone": zone });
    Ok((StatusCode::ACCEPTED, Json(response)))
}

/// A request that starts runs at most once for its idempotency key.
struct KeyedRequest<'a> {
    api: &'a Api,
    schedule: &'a str,
    given_key: String,
    key: RequestKey,
    at: Timestamp,
}

impl<'a> KeyedRequest<'a> {
    fn new(api: &'a Api, schedule: &'a str, key: Option<String>, operation: &str, body: &[u8]) -> Self {
        let given_key = key.unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()));
        // The order and spacing of the fields make no other request.
        let mut fields: BTreeMap<String, Value> = serde_json::from_slice(body).unwrap_or_default();
        fields.retain(|_, value| !value.is_null());
        let key = RequestKey::new(&given_key, &json!([operation, fields]).to_string());
        Self { api, schedule, given_key, key, at: (api.wall_clock)() }
    }

    /// Returns what these commands have started, or those of an earlier request with the same key.
    async fn start(&self, commands: Vec<Command>) -> Result<Started, ApiError> {
        let (schedule, key, at) = (self.schedule.to_owned(), self.key, self.at);
        self.api.dispatcher.change_schedule(Command::Once { schedule, key, commands, at }).await?;
        match self.api.dispatcher.schedule(self.schedule).await?.keys.get(key, at) {
            Ok(Some(started)) => Ok(started.clone()),
            Ok(None) => Err(Error::from(Refusal::Unknown(self.schedule.to_owned())).into()),
            Err(KeyReused) => {
                let text = format!("the idempotency key `{}` was used for another request", self.given_key);
                Err(ApiError::new(StatusCode::CONFLICT, "idempotency-key-reused", text))
            }
        }
    }

    /// Starts the commands unless this is a dry run, and lists their times.
    async fn listed(
        &self,
        commands: Vec<Command>,
        dry_run: bool,
    ) -> Result<(StatusCode, Vec<Value>), ApiError> {
        let (status, times) = match dry_run {
            true => (StatusCode::OK, commands.iter().flat_map(Command::times).collect()),
            false => (StatusCode::ACCEPTED, self.start(commands).await?.times),
        };
        let reading = self.api.dispatcher.read_schedules(|all| {
            let selected =
                times.into_iter().filter_map(|(name, times)| Some((all.get(&name)?.clone(), times)));
            selected.collect::<Vec<_>>()
        });
        let mut runs = Vec::new();
        for (record, times) in reading.await? {
            let (name, zone) = (&record.schedule.name, view::zone(&record, record.timing().ok().as_ref()));
            runs.extend(
                times.iter().map(|time| json!({ "schedule": name, "scheduledTime": time, "timeZone": zone })),
            );
        }
        Ok((status, runs))
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct BackfillBody {
    from: Option<Moment>,
    to: Option<Moment>,
    #[serde(default)]
    downstream: bool,
    concurrency: Option<u32>,
    idempotency_key: Option<String>,
}

/// Starts a run for each past time in a range, and optionally for the times that depend on those.
pub async fn backfill(
    State(api): State<Api>,
    SchedulePath(name): SchedulePath,
    query: Result<Query<DryRun>, QueryRejection>,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let DryRun { dry_run } = parameters::query(query)?;
    let BackfillBody { from, to, downstream, concurrency, idempotency_key: key } =
        parameters::optional_body(&body)?;
    let request = KeyedRequest::new(&api, &name, key, "backfill", &body);
    let record = api.dispatcher.schedule(&name).await?;
    let (Some(from), Some(to)) = (from, to) else {
        return Err(malformed("`from` and `to` are required"));
    };
    let at_once = at_once(concurrency)?;
    let timing = record.timing()?;
    let (from, to) = timing.range(&from, &to)?;
    let (at, root) = (request.at, name.clone());
    // The range includes `from`. It stops at the present, because future times will fire normally.
    let times = timing.between(Timestamp(from.0.saturating_sub(1)), to.min(at))?;
    let selected = match downstream {
        true => api.dispatcher.read_schedules(move |all| all.with_downstream(&root, times, at)).await??,
        false => [(root, times)].into(),
    };
    let backfill = |(schedule, times)| Command::Backfill { schedule, times, at_once, key: None, at };
    let (status, times) = request.listed(selected.into_iter().map(backfill).collect(), dry_run).await?;
    let mut response = json!({ "runs": times.len() });
    if downstream || dry_run {
        response["times"] = times.into();
    }
    Ok((status, Json(response)))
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
    let request = KeyedRequest::new(&api, &name, key, "rerun", &body);
    let which = RerunRequest { from, to, downstream, at_once: at_once(concurrency)?, key: None };
    let (at, root) = (request.at, name.clone());
    let rerun = api.dispatcher.read_schedules(move |all| all.plan_rerun(&root, &which, at)).await?;
    let (status, runs) = request.listed(vec![Command::Rerun(rerun.map_err(Error::from)?)], dry_run).await?;
    Ok((status, Json(json!({ "runs": runs }))))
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

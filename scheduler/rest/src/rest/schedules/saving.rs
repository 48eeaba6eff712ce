//! The routes that create, replace and remove one schedule.

use axum::{
    Json,
    extract::{Extension, Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use serde::Deserialize;
use serde_json::{Value, json};
use thalweg_scheduler_core::access::Caller;
use thalweg_scheduler_schedules::schedules::{Command, Schedule};

use super::{
    definition::{self, ScheduleRequest, malformed},
    first_listing,
    validation::Draft,
    view::{self, ScheduleDetails},
};
use crate::rest::{
    api::Api,
    bodies::Empty,
    error::ApiError,
    ids::SchedulePath,
    parameters::{self, DryRun, JsonBody, OptionalJsonBody},
};

/// Creates a schedule. Creating the same one again does nothing, so that a client can retry.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    query: Result<Query<DryRun>, QueryRejection>,
    JsonBody(ScheduleRequest(mut body)): JsonBody<ScheduleRequest>,
) -> Result<(StatusCode, Json<ScheduleDetails>), ApiError> {
    let DryRun { dry_run } = parameters::query(query)?;
    let paused = match body.remove("paused") {
        None => false,
        Some(Value::Bool(paused)) => paused,
        Some(other) => return Err(malformed(&format!("`paused` cannot be {other}"))),
    };
    let schedule = definition::parse(body)?;
    let preview = check(&api, &caller, &schedule, paused).await?;
    if dry_run {
        return Ok((StatusCode::OK, preview));
    }
    let (name, by, at) = (schedule.name.clone(), caller.who.to_string(), (api.wall_clock)());
    let command = Box::new(Command::Create { schedule: Box::new(schedule), by, paused, at });
    // The wrapper turns on the rules of the quorum's format 4.
    api.dispatcher.change_schedule(Command::Checked { based_on: Default::default(), command }).await?;
    Ok((StatusCode::CREATED, stored(&api, &caller, &name, preview).await?))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplaceQuery {
    #[serde(default)]
    dry_run: bool,
    /// The revision from which the client has derived the new definition.
    based_on: Option<u64>,
}

/// Replaces a definition. It keeps its name, its masked secrets, and its group unless it names one.
pub async fn replace(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    SchedulePath(name): SchedulePath,
    query: Result<Query<ReplaceQuery>, QueryRejection>,
    OptionalJsonBody(ScheduleRequest(mut body)): OptionalJsonBody<ScheduleRequest>,
) -> Result<Json<ScheduleDetails>, ApiError> {
    let ReplaceQuery { dry_run, based_on } = parameters::query(query)?;
    let schedule = match body.is_empty() {
        true => None,
        false => {
            body.entry("name").or_insert_with(|| json!(name));
            Some(definition::parse(body)?)
        }
    };
    let record = api.dispatcher.schedule(&name).await?;
    let Some(mut schedule) = schedule else { return Err(malformed("it is empty")) };
    if schedule.name != name {
        return Err(malformed(&format!(
            "`{name}` cannot become `{}`: a schedule keeps its name",
            schedule.name
        )));
    }
    definition::inherit(&mut schedule, &record.schedule);
    let preview = check(&api, &caller, &schedule, record.paused).await?;
    if dry_run {
        return Ok(preview);
    }
    let (by, at) = (caller.who.to_string(), (api.wall_clock)());
    let command = Box::new(Command::Replace { schedule: Box::new(schedule), by, at });
    let based_on = [(name.clone(), based_on.or(Some(record.revision)))].into();
    api.dispatcher.change_schedule(Command::Checked { based_on, command }).await?;
    stored(&api, &caller, &name, preview).await
}

/// Removes a schedule, unless another waits for it.
pub async fn remove(
    State(api): State<Api>,
    SchedulePath(schedule): SchedulePath,
) -> Result<Json<Empty>, ApiError> {
    api.dispatcher.change_schedule(Command::Remove { schedule }).await?;
    Ok(Json(Empty {}))
}

/// Validates a schedule, and returns its details as they would be.
async fn check(
    api: &Api,
    caller: &Caller,
    schedule: &Schedule,
    paused: bool,
) -> Result<Json<ScheduleDetails>, ApiError> {
    let (by, at) = (caller.who.to_string(), (api.wall_clock)());
    let draft = Draft { save: vec![schedule.clone()], remove: Vec::new(), by, paused, at };
    let records = draft.check(api).await.map_err(|fault| fault.error)?;
    let mut details = view::details(&records[0], caller.role, at);
    details.warnings = Some(draft.warnings(api, records).await?);
    Ok(Json(details))
}

async fn stored(
    api: &Api,
    caller: &Caller,
    name: &str,
    Json(preview): Json<ScheduleDetails>,
) -> Result<Json<ScheduleDetails>, ApiError> {
    let unlisted = first_listing::wait(api, vec![name.to_owned()]).await;
    let record = api.dispatcher.schedule(name).await?;
    let mut details = view::details(&record, caller.role, (api.wall_clock)());
    details.warnings = Some(preview.warnings.into_iter().flatten().chain(unlisted).collect());
    Ok(Json(details))
}

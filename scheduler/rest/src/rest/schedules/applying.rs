//! `PATCH /schedules`: makes the stored schedules match a list of definitions, in one step or not at all.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::{
    Json,
    extract::{Extension, Query, State, rejection::QueryRejection},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thalweg_scheduler_core::access::Caller;
use thalweg_scheduler_schedules::schedules::{self, Command, Schedule, ScheduleRecord};

use super::{
    definition::{self, ScheduleRequest, malformed, shown_in_difference},
    first_listing,
    plan::{Change, Scope, plan},
    validation::{Draft, Fault},
};
use crate::rest::{
    api::Api,
    error::ApiError,
    parameters::{self, DryRun, JsonBody},
};

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplyRequest {
    schedules: Vec<ScheduleRequest>,
    group: Option<String>,
    #[serde(default)]
    prune: bool,
    #[serde(default)]
    adopt: bool,
    #[serde(default)]
    require_overlap: bool,
    #[serde(default)]
    paused: bool,
}

#[derive(Serialize, JsonSchema)]
pub struct ScheduleChanges {
    changes: Vec<ScheduleChange>,
    warnings: Vec<String>,
}

/// Applies the definitions and returns what has happened to each schedule. Unchanged ones are not validated
/// again, so that one whose `end` has passed does not hold up the others.
pub async fn apply(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    query: Result<Query<DryRun>, QueryRejection>,
    JsonBody(request): JsonBody<ApplyRequest>,
) -> Result<Json<ScheduleChanges>, ApiError> {
    let DryRun { dry_run } = parameters::query(query)?;
    let ApplyRequest { schedules, group, prune, adopt, require_overlap, paused } = request;
    match &group {
        None if prune => return Err(malformed("`prune` needs a `group` to remove from")),
        Some(group) if !schedules::is_name(group) => {
            return Err(schedules::Error::Group(group.clone()).into());
        }
        _ => {}
    }
    let wanted = schedules.into_iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let records = concerned(&api, &wanted, group.clone()).await?;
    let stored = records.iter().map(|(name, record)| (name.clone(), record.schedule.clone())).collect();
    let changes = plan(wanted, &stored, &Scope { group, prune, adopt, require_overlap })?;
    let removed = changes.iter().filter(|(_, change)| matches!(change, Change::Remove(_)));
    let draft = Draft {
        save: changes.values().filter_map(Change::saved).cloned().collect(),
        remove: removed.map(|(name, _)| name.clone()).collect(),
        by: caller.who.to_string(),
        paused,
        at: (api.wall_clock)(),
    };
    let mut warnings = draft.warnings(&api, draft.check(&api).await.map_err(Fault::named)?).await?;
    if !dry_run && (!draft.save.is_empty() || !draft.remove.is_empty()) {
        let (save, remove, by) = (draft.save.clone(), draft.remove.clone(), draft.by.clone());
        let revision = |name: &String| (name.clone(), records.get(name).map(|record| record.revision));
        let based_on = save.iter().map(|saved| &saved.name).chain(&remove).map(revision).collect();
        // Validation takes a while, and the times during it were not missed.
        let command = Box::new(Command::Apply { save, remove, by, paused, at: (api.wall_clock)() });
        let apply = Command::Checked { based_on, command };
        api.dispatcher.change_schedule(apply).await.map_err(|error| draft.fault_of(error).named())?;
        warnings.extend(
            first_listing::wait(&api, draft.save.into_iter().map(|saved| saved.name).collect()).await,
        );
    }
    let changes = changes.iter().map(|(name, change)| ScheduleChange::new(name, change)).collect();
    Ok(Json(ScheduleChanges { changes, warnings }))
}

fn parse(ScheduleRequest(fields): ScheduleRequest) -> Result<Schedule, ApiError> {
    match fields.get("name").and_then(Value::as_str).map(str::to_owned) {
        Some(name) => definition::parse(fields).map_err(|error| error.about(&name)),
        None => Err(malformed("a schedule has no `name`")),
    }
}

/// Returns the stored schedules that have a wanted name or are in the group.
async fn concerned(
    api: &Api,
    wanted: &[Schedule],
    group: Option<String>,
) -> Result<BTreeMap<String, Arc<ScheduleRecord>>, ApiError> {
    let names: BTreeSet<String> = wanted.iter().map(|schedule| schedule.name.clone()).collect();
    let reading = api.dispatcher.read_schedules(move |all| {
        let named = names.iter().filter_map(|name| all.get(name));
        let members =
            group.iter().flat_map(|_| all.page(None).filter(|record| record.schedule.group == group));
        named.chain(members).map(|record| (record.schedule.name.clone(), record.clone())).collect()
    });
    Ok(reading.await?)
}

/// What has happened to one schedule. The definitions have their secrets masked.
#[derive(Serialize, JsonSchema)]
struct ScheduleChange {
    name: String,
    #[schemars(extend("enum" = ["create", "replace", "keep", "remove", "leave"]))]
    action: &'static str,
    before: Option<Schedule>,
    after: Option<Schedule>,
}

impl ScheduleChange {
    fn new(name: &str, change: &Change) -> Self {
        let (action, before) = match change {
            Change::Create(_) => ("create", None),
            Change::Replace { before, .. } => ("replace", Some(before.as_ref())),
            Change::Keep => ("keep", None),
            Change::Remove(before) => ("remove", Some(before.as_ref())),
            Change::Leave => ("leave", None),
        };
        let [before, after] = [before, change.saved()].map(|schedule| schedule.map(shown_in_difference));
        Self { name: name.to_owned(), action, before, after }
    }
}

//! The page's views of schedules: the grid of schedules by days, and the graph of a schedule's dependencies.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Json,
    extract::{Extension, State},
};
use chrono::DateTime;
use schemars::JsonSchema;
use serde::Serialize;
use thalweg_scheduler_core::clock::Timestamp;
use thalweg_scheduler_dispatcher::dispatcher::Error;
use thalweg_scheduler_schedules::schedules::{RunStatus, ScheduleRecord};

use super::{
    paging::{Page, Paging},
    state::Dashboard,
};
use crate::rest::{api::Api, error::ApiError, ids::SchedulePath, schedules::related};

/// A schedule's row in the grid.
#[derive(Serialize, JsonSchema)]
pub struct ScheduleRow {
    name: String,
    group: Option<String>,
    cron: Option<String>,
    every: Option<String>,
    after: Vec<String>,
    paused: bool,
    next: Option<u64>,
    /// By the date of the scheduled time in the schedule's time zone, such as `2026-12-01`.
    days: BTreeMap<String, Day>,
}

/// The runs of one day. Of the runs for one scheduled time, only the newest counts.
#[derive(Serialize, JsonSchema)]
struct Day {
    runs: u32,
    /// The number of the run that most needs attention.
    run: u64,
    /// The status of that run.
    #[schemars(with = "String")]
    status: RunStatus,
    /// The milliseconds that it has run, without its waits. `None` if it has no jobs or has not ended.
    duration: Option<u64>,
    /// The upstream schedule because of which it has failed.
    upstream: Option<String>,
}

pub async fn grid(State(api): State<Api>, paging: Paging) -> Result<Json<Page<ScheduleRow>>, ApiError> {
    let page = paging.select(api.dispatcher.schedules().await?, |record| {
        format!("{} {}", record.schedule.name, record.schedule.group.as_deref().unwrap_or_default())
    });
    let now = (api.wall_clock)();
    Ok(Json(page.map(|record| row(&record, now))))
}

fn row(record: &ScheduleRecord, now: Timestamp) -> ScheduleRow {
    let timing = record.timing().ok();
    let zone = timing.as_ref().map_or(chrono_tz::UTC, |timing| timing.zone());
    let newest = BTreeMap::from_iter(record.runs.iter().map(|(number, run)| (run.time, (*number, run))));
    let mut days = BTreeMap::<String, Day>::new();
    for (time, (number, run)) in newest {
        let status = run.status();
        let start = run.released.unwrap_or(run.began);
        let duration = run.end.filter(|_| !run.jobs.is_empty()).map(|(_, end)| end.0.saturating_sub(start.0));
        let upstream = record.blocking_upstream(time).filter(|_| status == RunStatus::Failed);
        let time = DateTime::from_timestamp_millis(time.0 as i64).unwrap_or_default();
        let date = time.with_timezone(&zone).date_naive().to_string();
        let shown = |runs| Day { runs, run: number, status, duration, upstream: upstream.map(str::to_owned) };
        let day = days.entry(date).or_insert_with(|| shown(0));
        day.runs += 1;
        if (urgency(status), upstream.is_none()) >= (urgency(day.status), day.upstream.is_none()) {
            *day = shown(day.runs);
        }
    }
    let next = timing.filter(|_| !record.paused).and_then(|timing| record.next_time(&timing, now));
    let schedule = &record.schedule;
    ScheduleRow {
        name: schedule.name.clone(),
        group: schedule.group.clone(),
        cron: schedule.cron.clone(),
        every: schedule.every.clone(),
        after: schedule.after.clone(),
        paused: record.paused,
        next: next.map(|time| time.0),
        days,
    }
}

fn urgency(status: RunStatus) -> u8 {
    match status {
        RunStatus::Finished => 0,
        RunStatus::Skipped => 1,
        RunStatus::Canceled => 2,
        RunStatus::Waiting => 3,
        RunStatus::Running => 4,
        RunStatus::Failed => 5,
    }
}

/// A schedule with all its upstream and downstream schedules.
#[derive(Serialize, JsonSchema)]
pub struct Dependencies {
    schedules: Vec<Dependency>,
    /// From upstream to downstream, as positions in the list.
    edges: Vec<(u32, u32)>,
}

#[derive(Serialize, JsonSchema)]
struct Dependency {
    name: String,
    paused: bool,
    /// The status of the run with the latest scheduled time.
    status: Option<&'static str>,
    /// The column and the row, unless the graph is too large to be drawn.
    position: Option<[f32; 2]>,
}

pub async fn dependencies(
    State(api): State<Api>,
    Extension(dashboard): Extension<Arc<Dashboard>>,
    SchedulePath(name): SchedulePath,
) -> Result<Json<Dependencies>, ApiError> {
    let records =
        api.dispatcher.read_schedules(move |all| related(all, &name)).await?.map_err(Error::from)?;
    let records = api.dispatcher.visible_schedules(records).await?;
    let numbers: BTreeMap<_, _> =
        records.iter().map(|record| record.schedule.name.as_str()).zip(0..).collect();
    let mut edges = Vec::new();
    for (record, to) in records.iter().zip(0..) {
        edges.extend(record.schedule.upstreams().filter_map(|name| Some((*numbers.get(name)?, to))));
    }
    let positions = dashboard.layouts.of(records.len(), edges.clone()).await;
    let schedules = records.iter().enumerate().map(|(index, record)| Dependency {
        name: record.schedule.name.clone(),
        paused: record.paused,
        status: record.runs.values().max_by_key(|run| run.time).map(|run| run.status().name()),
        position: positions.as_ref().map(|positions| positions[index]),
    });
    Ok(Json(Dependencies { schedules: schedules.collect(), edges }))
}

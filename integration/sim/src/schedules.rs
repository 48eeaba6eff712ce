//! A simulated client that creates schedules, pauses some of them for a while, and waits for them to end.
//!
//! The schedules catch up on missed fire times, so each fire time must get exactly one job despite pauses and
//! faults.

use std::time::Duration;

use http::Method;
use rand::{RngExt as _, rngs::StdRng};
use serde_json::{Value, json};
use thalweg_graph::JobId;

use crate::{client::Client, event::Event, world::World};

/// A schedule that the client creates during a run.
#[derive(Debug, Clone)]
pub struct Scheduled {
    name: String,
    every_ms: u64,
    overlap: &'static str,
    /// Delay from the start of the run until the schedule is created.
    after: Duration,
    /// Time from the schedule's creation to its end.
    lasts_ms: u64,
    /// The delay before the schedule is paused, and the length of the pause.
    pause: Option<(Duration, Duration)>,
}

impl Scheduled {
    /// Generates a schedule for a run whose faults stop at time `heal`.
    pub fn random(random: &mut StdRng, number: u32, heal: Duration) -> Self {
        let between = |random: &mut StdRng, from, to| Duration::from_millis(random.random_range(from..to));
        Self {
            name: format!("schedule-{number}"),
            every_ms: random.random_range(2..5) * 500,
            overlap: if random.random_bool(0.5) { "queue" } else { "allow" },
            after: between(random, 0, heal.as_millis() as u64 / 2),
            lasts_ms: random.random_range(3_000..9_000),
            pause: random.random_bool(0.4).then(|| (between(random, 0, 3_000), between(random, 0, 3_000))),
        }
    }
}

/// Creates the schedules and waits for all their jobs to end.
pub async fn run(world: World, schedules: Vec<Scheduled>) -> turmoil::Result {
    let following = schedules.into_iter().map(|scheduled| follow(world.clone(), scheduled));
    futures::future::join_all(following).await;
    Ok(())
}

async fn follow(world: World, scheduled: Scheduled) {
    let mut client = Client::new(world.generator(&scheduled.name));
    tokio::time::sleep(scheduled.after).await;
    create(&mut client, &scheduled).await;
    let path = format!("/v1/schedules/{}", scheduled.name);
    if let Some((after, pause)) = scheduled.pause {
        tokio::time::sleep(after).await;
        poll_until(&mut client, Method::POST, &format!("{path}/pause"), |_| true).await;
        tokio::time::sleep(pause).await;
        poll_until(&mut client, Method::POST, &format!("{path}/resume"), |_| true).await;
    }
    while !world.is_healed() {
        client.pause().await;
    }
    let is_over =
        |shown: &Value| shown["next"] == json!([]) && shown["running"] == 0 && shown["waiting"] == 0;
    let shown = poll_until(&mut client, Method::GET, &path, is_over).await;
    let runs = poll_until(&mut client, Method::GET, &format!("{path}/runs"), |_| true).await;
    for job in runs["runs"].as_array().into_iter().flatten().flat_map(|run| run["jobs"].as_array()).flatten()
    {
        let Some(job) = job.as_str().and_then(|job| job.parse::<JobId>().ok()) else { continue };
        let status = client.final_status(job).await;
        world.record(Event::FinalStatus { job, status });
    }
    let (created, end) = (shown["created"].as_u64(), shown["schedule"]["end"].as_u64());
    let (created, end) = (created.unwrap_or_default(), end.unwrap_or_default());
    let first = created / scheduled.every_ms + 1;
    let times = (first..).map(|number| number * scheduled.every_ms).take_while(|time| *time <= end).collect();
    world.record(Event::ScheduleEnded { schedule: scheduled.name, times });
}

/// Creates the schedule, with retries. A 409 counts as success, because an earlier response may have been
/// lost.
async fn create(client: &mut Client, scheduled: &Scheduled) {
    loop {
        let now_ms = turmoil::since_epoch().unwrap_or_default().as_millis() as u64;
        let body = json!({
            "name": scheduled.name,
            "script": "batch 1 1 50 ${schedule.name} ${scheduled.epoch_ms}",
            "every": format!("{} ms", scheduled.every_ms),
            "overlap": scheduled.overlap,
            "catchUp": "all",
            "end": now_ms + scheduled.lasts_ms,
        });
        if let Ok((201 | 409, _)) = client.call(Method::POST, "/v1/schedules", &body.to_string()).await {
            return;
        }
        client.pause().await;
    }
}

/// Repeats a request until it returns 200 with a body that satisfies `is_good`.
async fn poll_until(
    client: &mut Client,
    method: Method,
    path: &str,
    is_good: impl Fn(&Value) -> bool,
) -> Value {
    loop {
        match client.call(method.clone(), path, "").await {
            Ok((200, response)) if is_good(&response) => return response,
            _ => client.pause().await,
        }
    }
}

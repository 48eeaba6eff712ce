//! Tests of schedules that run after each other and of reruns, with a real dispatcher and script runner.

use std::time::Duration;

use serde_json::json;
use thalweg_graph::FailureKind;

use super::{fakes::FakeWorker, server::Server};
use crate::{
    clock::Timestamp,
    schedules::{Command, Rerun, RerunRequest, RunRecord, RunStatus},
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(180);
/// 29 February 2024.
const LEAP_DAY: Timestamp = Timestamp(1_709_164_800_000);

/// Waits until the newest run of a schedule has `status`, and returns it.
async fn newest_run(server: &Server, name: &str, status: RunStatus) -> RunRecord {
    let polling = async {
        loop {
            let record = server.manager.dispatcher().schedule(name).await.unwrap();
            if let Some(run) = record.runs.values().next_back().filter(|run| run.status() == status) {
                return run.clone();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.expect("the run reaches the expected status in time")
}

async fn plan_rerun(server: &Server, name: &'static str) -> Rerun {
    let request = RerunRequest { from: LEAP_DAY, to: LEAP_DAY, downstream: true, at_once: 1, key: None };
    let dispatcher = server.manager.dispatcher();
    dispatcher
        .read_schedules(move |all| all.plan_rerun(name, &request, Timestamp::wall()))
        .await
        .unwrap()
        .unwrap()
}

#[tokio::test]
async fn a_rerun_submits_only_the_unfinished_jobs_and_then_those_of_its_downstream() {
    let server = Server::start().await;
    let mut worker = FakeWorker::attach(&server.manager, "a", 1).await;
    let (dispatcher, at) = (server.manager.dispatcher(), Timestamp::wall());
    let save = json!([
        { "name": "orders", "cron": "0 0 29 2 *", "script": "set\ninsert\nset\ninsert\ninsert" },
        { "name": "report", "after": ["orders"], "script": "insert" },
    ]);
    let (save, remove, by) = (serde_json::from_value(save).unwrap(), Vec::new(), "me".to_owned());
    dispatcher.change_schedule(Command::Apply { save, remove, by, paused: true, at }).await.unwrap();
    for schedule in ["orders", "report"].map(str::to_owned) {
        let backfill = Command::Backfill { schedule, times: vec![LEAP_DAY], at_once: 1, key: None, at };
        dispatcher.change_schedule(backfill).await.unwrap();
    }
    let first = worker.deployed().await[0];
    worker.finish(first).await;
    let second = worker.deployed().await[0];
    worker.fail(second, FailureKind::Deterministic).await;
    let blocked = newest_run(&server, "report", RunStatus::Failed).await;
    assert_eq!(blocked.failure.unwrap(), "its upstream `orders` of 2024-02-29 00:00:00 has failed");

    dispatcher.change_schedule(Command::Rerun(plan_rerun(&server, "orders").await)).await.unwrap();
    let mut deployed = Vec::new();
    for _ in 0..3 {
        let attempt = worker.deployed().await[0];
        deployed.push(attempt.job);
        worker.finish(attempt).await;
    }
    let report = newest_run(&server, "report", RunStatus::Finished).await;
    let orders = newest_run(&server, "orders", RunStatus::Finished).await;
    let jobs: Vec<_> = orders.jobs.iter().chain(&report.jobs).map(|(job, _)| *job).collect();
    assert_eq!((orders.skipped_statements, jobs), (1, deployed));
}

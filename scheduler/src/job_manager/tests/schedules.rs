//! Tests of schedules, from the REST request to the jobs that they start.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use thalweg_graph::FailureKind;
use thalweg_rpc::TaskUpdate;

use super::{fakes::FakeWorker, server::Server};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(180);

fn with(fields: Value) -> Value {
    let mut schedule = json!({ "name": "etl", "script": "insert" });
    schedule.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    schedule
}

async fn create(server: &Server, fields: Value) -> (u16, Value) {
    server.json(Method::POST, "/schedules", with(fields).to_string()).await
}

/// Polls the runs of the schedule `etl` until they satisfy the predicate. Returns them oldest first.
async fn runs(server: &Server, is_expected: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let polling = async {
        loop {
            let (status, mut response) = server.get("/schedules/etl/runs").await;
            assert_eq!(status, 200, "{response}");
            let Value::Array(mut runs) = response["runs"].take() else { panic!("{response}") };
            runs.reverse();
            if is_expected(&runs) {
                return runs;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.expect("the runs reach the expected state in time")
}

fn have_ended(count: usize) -> impl Fn(&[Value]) -> bool {
    move |runs| runs.iter().filter(|run| !run["ended"].is_null()).count() >= count
}

#[tokio::test]
async fn a_schedule_runs_its_script_at_each_of_its_times() {
    let server = Server::start().await;
    let mut worker = FakeWorker::attach(&server.manager, "a", 1).await;
    let (status, made) = create(&server, json!({ "every": "1 s", "overlap": "queue" })).await;
    assert_eq!((status, made["next"].as_array().unwrap().len()), (201, 5), "{made}");
    for _ in 0..2 {
        let attempt = worker.deployed().await[0];
        worker.finish(attempt).await;
    }
    let runs = runs(&server, have_ended(2)).await;
    for (run, expected) in runs.iter().zip(made["next"].as_array().unwrap()).take(2) {
        assert_eq!((&run["status"], &run["cause"]), (&json!("FINISHED"), &json!("schedule")), "{run}");
        assert_eq!(&run["scheduledTime"], expected);
        let (_, job) = server.get(&format!("/jobs/{}", run["jobs"][0].as_str().unwrap())).await;
        assert!(job["name"].as_str().unwrap().starts_with("etl 20"), "{job}");
    }
    let (_, metrics) = server.send(Method::GET, "/metrics", "").await;
    let metrics = String::from_utf8_lossy(&metrics).into_owned();
    assert!(
        metrics.contains("thalweg_schedule_runs_total{schedule=\"etl\",outcome=\"FINISHED\"}"),
        "{metrics}"
    );
}

#[tokio::test]
async fn a_failed_run_is_retried_and_reports_its_failure() {
    let server = Server::start().await;
    let mut worker = FakeWorker::attach(&server.manager, "a", 1).await;
    create(&server, json!({ "cron": "0 2 29 2 *", "retries": 1, "retryDelay": "10 ms" })).await;
    let (status, triggered) = server.json(Method::POST, "/schedules/etl/trigger", "").await;
    assert_eq!(status, 202, "{triggered}");
    for _ in 0..2 {
        let attempt = worker.deployed().await[0];
        worker.fail(attempt, FailureKind::Deterministic).await;
    }
    let run = runs(&server, have_ended(1)).await.remove(0);
    assert_eq!(
        (&run["status"], &run["attempt"], &run["cause"]),
        (&json!("FAILED"), &json!(1), &json!("trigger"))
    );
    assert!(run["failure"].as_str().unwrap().contains("it broke"), "{run}");
    assert_eq!(run["scheduledTime"], triggered["scheduledTime"]);
}

#[tokio::test]
async fn a_trigger_returns_its_run_and_a_key_fits_one_request() {
    let server = Server::start().await;
    create(&server, json!({ "cron": "0 2 29 2 *" })).await;
    let trigger = |body: Value| server.json(Method::POST, "/schedules/etl/trigger", body.to_string());
    let first = trigger(json!({ "idempotencyKey": "k" })).await;
    assert_eq!(trigger(json!({ "idempotencyKey": "k", "time": null })).await, first);
    let (_, run) = server.get(&format!("/schedules/etl/runs/{}", first.1["run"])).await;
    assert_eq!((&run["cause"], &run["scheduledTime"]), (&json!("trigger"), &first.1["scheduledTime"]));
    let (status, refused) = trigger(json!({ "idempotencyKey": "k", "time": "2024-02-29" })).await;
    assert_eq!((status, &refused["code"]), (409, &json!("idempotency-key-reused")));
    assert_eq!(server.get("/schedules/etl/runs/2").await.1["code"], "unknown-run");
}

#[tokio::test]
async fn a_backfill_runs_every_time_in_its_range() {
    let server = Server::start().await;
    let mut worker = FakeWorker::attach(&server.manager, "a", 4).await;
    create(&server, json!({ "cron": "0 2 * * *", "timeZone": "Asia/Tokyo" })).await;
    let range = json!({ "from": "2024-03-01", "to": "2024-03-03", "concurrency": 2 }).to_string();
    let (status, response) = server.json(Method::POST, "/schedules/etl/backfill", range).await;
    assert_eq!((status, &response), (202, &json!({ "runs": 3 })));
    for _ in 0..3 {
        let attempt = worker.deployed().await[0];
        worker.finish(attempt).await;
    }
    let runs = runs(&server, have_ended(3)).await;
    let first = 1_709_226_000_000_u64;
    let times: Vec<_> = runs.iter().map(|run| run["scheduledTime"].as_u64().unwrap() - first).collect();
    assert_eq!(times, [0, 86_400_000, 2 * 86_400_000]);
}

#[tokio::test]
async fn a_backfill_can_be_cancelled() {
    let server = Server::start().await;
    let mut worker = FakeWorker::attach(&server.manager, "a", 1).await;
    create(&server, json!({ "cron": "@daily", "retries": 9, "retryDelay": "1 d" })).await;
    let range = json!({ "from": "2024-01-01", "to": "2024-12-31" }).to_string();
    assert_eq!(server.json(Method::POST, "/schedules/etl/backfill", range.clone()).await.0, 202);
    let (status, refused) = server.json(Method::POST, "/schedules/etl/backfill", range).await;
    assert_eq!((status, &refused["code"]), (409, &json!("backfill-goes-on")));
    let attempt = worker.deployed().await[0];
    assert_eq!(server.json(Method::POST, "/schedules/etl/cancel", "{}").await.0, 202);
    worker.update(attempt, TaskUpdate::Canceled).await;
    let runs = runs(&server, have_ended(1)).await;
    assert_eq!((runs.len(), &runs[0]["status"]), (1, &json!("CANCELED")), "{runs:?}");
    let (_, shown) = server.get("/schedules/etl").await;
    assert_eq!((&shown["running"], &shown["backfilling"]), (&json!(0), &json!(0)), "{shown}");
}

#[tokio::test]
async fn a_misspelled_option_of_a_schedule_gets_a_warning() {
    let server = Server::start().await;
    let configuration = json!({ "paralelism.default": "2", "pipeline.name": "etl" });
    let (_, created) = create(&server, json!({ "cron": "@yearly", "configuration": configuration })).await;
    let expected = "schedule `etl`: unknown option `paralelism.default`; did you mean `parallelism.default`?";
    assert_eq!(created["warnings"], json!([expected]), "{created}");
}

#[tokio::test]
async fn a_schedule_is_created_read_replaced_and_removed() {
    let server = Server::start().await;
    let secret = json!({ "cron": "@daily", "paused": true, "configuration": { "my.password": "s3cret" } });
    let dry = with(secret.clone()).to_string();
    let (status, response) = server.json(Method::POST, "/schedules?dryRun=true", dry).await;
    assert_eq!((status, &response["schedule"]["name"]), (200, &json!("etl")), "{response}");
    assert_eq!(server.get("/schedules").await.1, json!({ "schedules": [] }), "nothing is kept");
    assert_eq!(create(&server, secret.clone()).await.0, 201);
    assert_eq!(create(&server, secret).await.0, 201, "a retry succeeds");
    let (status, refused) = create(&server, json!({ "cron": "@hourly" })).await;
    assert_eq!((status, &refused["code"]), (409, &json!("schedule-exists")));

    let (_, shown) = server.get("/schedules/etl").await;
    assert!(!shown.to_string().contains("s3cret"), "{shown}");
    assert_eq!((&shown["paused"], &shown["next"]), (&json!(true), &json!([])));
    let mut edited = shown["schedule"].clone();
    edited["cron"] = json!("@hourly");
    let (status, replaced) = server.json(Method::PUT, "/schedules/etl", edited.to_string()).await;
    assert_eq!((status, &replaced["schedule"]["cron"]), (200, &json!("@hourly")), "{replaced}");
    let kept = server.manager.dispatcher().schedule("etl").await.unwrap();
    assert_eq!(kept.schedule.configuration.0["my.password"], "s3cret");
    assert!(kept.paused, "the schedule stays paused");

    assert_eq!(server.json(Method::POST, "/schedules/etl/resume", "").await.0, 200);
    let (_, listed) = server.get("/schedules").await;
    assert!(listed["schedules"][0]["next"].is_u64(), "{listed}");
    assert_eq!(server.json(Method::POST, "/schedules/etl/pause", "").await.0, 200);
    assert_eq!(server.json(Method::DELETE, "/schedules/etl", "").await.0, 200);
    assert_eq!(server.get("/schedules/etl").await.0, 404);
}

#[tokio::test]
async fn invalid_schedules_and_run_requests_are_rejected() {
    let server = Server::start().await;
    for (fields, code) in [
        (json!({ "cron": "31 2 30 2 *" }), "invalid-schedule"),
        (json!({ "every": "1 h", "timeZone": "Mars/Olympus" }), "invalid-schedule"),
        (json!({ "every": "1 h", "name": "a/b" }), "invalid-schedule"),
        (json!({ "every": "1 h", "script": "insert ${scheduled.week}" }), "unknown-variable"),
        (json!({ "every": "1 h", "script": "syntax" }), "sql-syntax"),
        (json!({ "every": "1 h", "script": "set" }), "no-job"),
        (json!({ "every": "1 h", "script": "query" }), "unread-query"),
        (json!({ "every": "1 h", "configuration": { "scheduler.queue": "other" } }), "unknown-queue"),
        (json!({ "every": "1 h", "configuration": { "scheduler.priority": "high" } }), "invalid-option"),
        (json!({ "every": "1 h", "overlap": "both" }), "malformed-body"),
        (json!({ "every": "1 h", "timezone": "UTC" }), "malformed-body"),
        (json!({ "every": "1 h", "paused": "yes" }), "malformed-body"),
    ] {
        let (status, response) = create(&server, fields.clone()).await;
        assert_eq!((status, &response["code"]), (400, &json!(code)), "{fields}: {response}");
    }
    let misspelt = json!({ "every": "1 h", "script": "${scheduled.day}syntax" });
    let (_, response) = create(&server, misspelt).await;
    assert_eq!((&response["line"], &response["column"]), (&json!(1), &json!(17)), "{response}");
    create(&server, json!({ "every": "1 s", "paused": true })).await;
    for (verb, body, code) in [
        ("backfill", json!({ "from": "2024-01-01", "to": "2024-01-02" }), "invalid-range"),
        ("backfill", json!({ "from": "2024-01-02", "to": "2024-01-01" }), "invalid-range"),
        ("backfill", json!({ "from": "2024-01-01" }), "malformed-body"),
        ("backfill", json!({ "from": 0, "to": 1, "concurrency": 0 }), "invalid-schedule"),
        ("trigger", json!({ "time": "yesterday" }), "invalid-schedule"),
    ] {
        let path = format!("/schedules/etl/{verb}");
        let (status, response) = server.json(Method::POST, &path, body.to_string()).await;
        assert_eq!((status, &response["code"]), (400, &json!(code)), "{path} {body}: {response}");
    }
    let renamed = with(json!({ "every": "1 s", "name": "other" })).to_string();
    assert_eq!(server.json(Method::PUT, "/schedules/etl", renamed).await.0, 400);
}

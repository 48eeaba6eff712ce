//! Tests of the routes that treat several schedules together: applying, paging, the graph and reruns. Every
//! response is checked against the OpenAPI document.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use thalweg_graph::FailureKind;

use super::{fakes::FakeWorker, server::Server};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(180);

/// Returns a daily schedule, or one that follows `after`, with `fields` on top.
fn schedule(name: &str, fields: Value) -> Value {
    let mut schedule = json!({ "name": name, "script": "insert" });
    if fields.get("after").is_none() {
        schedule["cron"] = json!("0 2 * * *");
    }
    schedule.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    schedule
}

fn daily(name: &str) -> Value {
    schedule(name, json!({}))
}

fn after(name: &str, upstreams: &[&str]) -> Value {
    schedule(name, json!({ "after": upstreams }))
}

/// Sends a request, and asserts that the response has the form of `schema`, or else of an error.
async fn call(server: &Server, method: Method, path: &str, body: Value, schema: &str) -> (u16, Value) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, response) = server.json(method, path, body).await;
    let schema = format!("#/components/schemas/{}", if status < 300 { schema } else { "Error" });
    let schema = json!({ "$ref": schema, "components": server.get("/openapi.json").await.1["components"] });
    let validator = jsonschema::validator_for(&schema).unwrap();
    let errors: Vec<_> = validator.iter_errors(&response).map(|error| error.to_string()).collect();
    assert!(errors.is_empty(), "{path}: {errors:?} in {response}");
    (status, response)
}

async fn apply(server: &Server, query: &str, body: Value) -> (u16, Value) {
    call(server, Method::PATCH, &format!("/schedules{query}"), body, "ScheduleChanges").await
}

/// Applies a request that must succeed, and returns its changes as in `a:create b:keep`.
async fn actions(server: &Server, query: &str, body: Value) -> String {
    let (status, response) = apply(server, query, body).await;
    assert_eq!(status, 200, "{response}");
    joined(&response["changes"], &["name", "action"])
}

async fn names(server: &Server, path: &str) -> String {
    joined(&call(server, Method::GET, path, Value::Null, "Schedules").await.1["schedules"], &["name"])
}

fn joined(items: &Value, fields: &[&str]) -> String {
    let text =
        |item: &Value| fields.iter().map(|field| item[field].as_str().unwrap()).collect::<Vec<_>>().join(":");
    items.as_array().unwrap().iter().map(text).collect::<Vec<_>>().join(" ")
}

/// Waits until `field` of a schedule's newest run is `expected`, and returns that run.
async fn newest_run(server: &Server, name: &str, field: &str, expected: &str) -> Value {
    let path = format!("/schedules/{name}/runs");
    let polling = async {
        while server.get(&path).await.1["runs"][0][field] != expected {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.unwrap_or_else(|_| panic!("{name}: no {field} {expected}"));
    call(server, Method::GET, &path, Value::Null, "ScheduleRuns").await.1["runs"][0].take()
}

#[tokio::test]
async fn applying_is_idempotent_and_prunes_only_its_group() {
    let server = Server::start().await;
    assert_eq!(server.json(Method::POST, "/schedules", daily("by-hand").to_string()).await.0, 201);
    let both = json!({ "group": "etl", "prune": true, "schedules": [after("a", &["b"]), daily("b")] });
    assert_eq!(actions(&server, "?dryRun=true", both.clone()).await, "a:create b:create");
    assert_eq!(names(&server, "/schedules").await, "by-hand");
    assert_eq!(actions(&server, "", both.clone()).await, "a:create b:create");
    assert_eq!(actions(&server, "", both).await, "a:keep b:keep");

    let mut one = json!({ "group": "etl", "schedules": [schedule("b", json!({ "retries": 1 }))] });
    assert_eq!(actions(&server, "", one.clone()).await, "a:leave b:replace");
    one["prune"] = json!(true);
    assert_eq!(actions(&server, "", one).await, "a:remove b:keep");
    assert_eq!(server.json(Method::PUT, "/schedules/b", daily("b").to_string()).await.0, 200);
    assert_eq!(actions(&server, "", json!({ "schedules": [daily("b")] })).await, "b:keep");
    assert_eq!(names(&server, "/schedules?group=etl").await, "b");

    for (body, status, code) in [
        (json!({ "group": "other", "schedules": [daily("b")] }), 409, "other-group"),
        (
            json!({ "group": "etl", "requireOverlap": true, "schedules": [daily("c")] }),
            409,
            "unrelated-group",
        ),
        (json!({ "prune": true, "schedules": [] }), 400, "malformed-body"),
        (json!({ "group": "a/b", "schedules": [] }), 400, "invalid-schedule"),
        (json!({ "group": "etl", "prune": true }), 400, "malformed-body"),
    ] {
        let (found, response) = apply(&server, "", body.clone()).await;
        assert_eq!((found, &response["code"]), (status, &json!(code)), "{body}: {response}");
    }
    let adopted = json!({ "group": "other", "adopt": true, "schedules": [daily("b"), daily("by-hand")] });
    assert_eq!(actions(&server, "", adopted).await, "b:replace by-hand:replace");
}

#[tokio::test]
async fn one_bad_schedule_is_named_with_its_field_and_stops_all() {
    let server = Server::start().await;
    let told = |to: &str| json!({ "on": ["failure"], "to": to });
    for (fields, code, place) in [
        (json!({ "cron": "61 * * * *" }), "invalid-schedule", json!("cron")),
        (json!({ "deadline": "soon" }), "invalid-schedule", json!("deadline")),
        (json!({ "after": ["a", "a@soon"] }), "invalid-schedule", json!("after[1]")),
        (json!({ "after": ["a", "nobody"] }), "unknown-upstream", json!("after[1]")),
        (json!({ "after": ["a", "c@-1d"] }), "schedule-cycle", json!("after[1]")),
        (json!({ "notify": [told("command:a"), told("ftp://a")] }), "invalid-schedule", json!("notify[1]")),
        (json!({ "notify": [told("command:a")] }), "target-not-allowed", json!("notify[0]")),
        (json!({ "when": [{ "kind": "exists", "path": "/in" }] }), "invalid-condition", json!("when[0]")),
        (json!({ "notify": [{ "on": [], "to": "", "cc": "" }] }), "malformed-body", Value::Null),
        (
            json!({ "configuration": { "scheduler.queue": "x" } }),
            "unknown-queue",
            json!("configuration[scheduler.queue]"),
        ),
        (
            json!({ "configuration": { "a.token": "******" } }),
            "masked-secret",
            json!("configuration[a.token]"),
        ),
        (json!({ "script": "insert\n${week}" }), "unknown-variable", json!(2)),
        (json!({ "script": "syntax" }), "sql-syntax", json!(1)),
    ] {
        let body = json!({ "schedules": [daily("a"), schedule("b", fields.clone()), after("c", &["b"])] });
        let (_, error) = apply(&server, "", body).await;
        let found = error.get("field").unwrap_or(&error["line"]);
        assert_eq!(
            (&error["code"], &error["schedule"], found),
            (&json!(code), &json!("b"), &place),
            "{fields}: {error}"
        );
    }
    let (status, twice) = apply(&server, "", json!({ "schedules": [daily("a"), daily("a")] })).await;
    assert_eq!((status, &twice["schedule"]), (400, &json!("a")));
    assert_eq!(names(&server, "/schedules").await, "");
}

#[tokio::test]
async fn a_difference_holds_no_secret_and_a_mask_keeps_the_value() {
    let server = Server::start().await;
    let with = |password| json!({ "schedules": [schedule("a", json!({ "configuration": { "a.password": password } }))] });
    for (password, action) in [("s3cret", "create"), ("******", "keep"), ("s3cret-2", "replace")] {
        let (_, response) = apply(&server, "", with(password)).await;
        assert_eq!(response["changes"][0]["action"], action);
        assert!(!response.to_string().contains("s3cret"), "{response}");
    }
    let kept = server.manager.dispatcher().schedule("a").await.unwrap();
    assert_eq!(kept.schedule.configuration.0["a.password"], "s3cret-2");
}

#[tokio::test]
async fn a_mask_is_never_stored_as_a_secret() {
    let server = Server::start().await;
    actions(&server, "", json!({ "schedules": [daily("a")] })).await;
    for (method, path, name) in [(Method::POST, "/schedules", "b"), (Method::PUT, "/schedules/a", "a")] {
        let masked = schedule(name, json!({ "configuration": { "a.password": "******" } }));
        let (status, error) = call(&server, method, path, masked, "Schedule").await;
        assert_eq!((status, &error["code"]), (400, &json!("masked-secret")), "{path}");
    }
}

#[tokio::test]
async fn the_list_has_pages_and_a_graph_has_only_relatives() {
    let server = Server::start().await;
    let root = schedule("a", json!({ "timeZone": "Asia/Tokyo" }));
    let all = [root, after("b", &["a", "b@-1d"]), after("c", &["b", "e"]), after("d", &["a"]), daily("e")];
    actions(&server, "", json!({ "schedules": all })).await;
    assert_eq!(names(&server, "/schedules?limit=2&after=aa").await, "b c");
    assert_eq!(server.get("/schedules?limit=2&after=aa").await.1["more"], "c");
    assert_eq!(server.get("/schedules?limit=2&after=c").await.1.get("more"), None);
    assert_eq!(server.get("/schedules?limit=0").await.1["code"], "malformed-query");
    assert_eq!(names(&server, "/schedules/b/graph").await, "a b c");
    assert_eq!(names(&server, "/schedules/c/graph").await, "a b c e");

    let (_, listed) = server.get("/schedules").await;
    let [root, _, follower, ..] = listed["schedules"].as_array().unwrap().as_slice() else {
        panic!("{listed}")
    };
    assert_eq!((&follower["timeZone"], &follower["next"]), (&root["timeZone"], &root["next"]));
    let (status, refused) = server.json(Method::DELETE, "/schedules/e", "").await;
    assert_eq!((status, &refused["code"]), (409, &json!("has-downstream")));
}

#[tokio::test]
async fn a_failed_run_and_its_downstream_are_run_again() {
    let server = Server::start().await;
    let mut worker = FakeWorker::attach(&server.manager, "a", 1).await;
    actions(&server, "", json!({ "paused": true, "schedules": [daily("a"), after("b", &["a"])] })).await;
    for name in ["a", "b"] {
        let day = json!({ "from": "2024-03-01", "to": "2024-03-01" }).to_string();
        assert_eq!(server.json(Method::POST, &format!("/schedules/{name}/backfill"), day).await.0, 202);
    }
    newest_run(&server, "b", "reason", "waits for `a` of 2024-03-01 02:00:00").await;
    let attempt = worker.deployed().await[0];
    worker.fail(attempt, FailureKind::Deterministic).await;
    newest_run(&server, "b", "status", "FAILED").await;

    let rerun = async |query: &str, body| {
        let (status, response) =
            call(&server, Method::POST, &format!("/schedules/a/rerun{query}"), body, "Rerunning").await;
        (
            status,
            response.get("runs").map_or(response["code"].to_string(), |runs| joined(runs, &["schedule"])),
        )
    };
    assert_eq!(rerun("?dryRun=true", Value::Null).await, (200, "a".to_owned()));
    assert_eq!(rerun("", json!({ "to": "2024-02-29" })).await, (202, String::new()));
    assert_eq!(rerun("", json!({ "from": 2, "to": 1 })).await, (400, "\"invalid-range\"".to_owned()));
    // The second request is a retry after a lost response.
    for _ in 0..2 {
        assert_eq!(
            rerun("", json!({ "downstream": true, "idempotencyKey": "k" })).await,
            (202, "a b".to_owned())
        );
    }
    for _ in ["a", "b"] {
        let attempt = worker.deployed().await[0];
        worker.finish(attempt).await;
    }
    assert_eq!(newest_run(&server, "b", "status", "FINISHED").await["cause"], "rerun");
    assert_eq!(server.get("/schedules/a").await.1["ends"], json!({ "FINISHED": 1, "FAILED": 1 }));
}

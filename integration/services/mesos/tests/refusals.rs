//! The master's checks of a request, their order and their texts.

use serde_json::{Value, json};
use thalweg_test_mesos::Fault;

use crate::scheduler::{End, Events, Mesos, answer, framework, until, with};

fn refusal(status: u16, text: &str) -> (u16, String) {
    (status, text.to_owned())
}

fn subscribe(info: Value) -> Value {
    json!({"type": "SUBSCRIBE", "framework_id": info["id"], "subscribe": {"framework_info": info}})
}

/// Each request also has the faults that are checked after its own.
#[tokio::test]
async fn a_request_is_checked_in_the_masters_order() {
    let mesos = Mesos::start("--masters=2 --credential=engine:secret --credential=odd:a:b").await;
    let url = |master: usize| format!("http://{}/master/api/v1/scheduler?x=1", mesos.master.masters[master]);
    for (name, secret) in [("engine", "wrong"), ("other", "secret"), ("odd", "a:b")] {
        let response = mesos.client.get(url(1)).basic_auth(name, Some(secret)).send().await.unwrap();
        assert_eq!(response.status(), 401);
        assert_eq!(response.headers()["WWW-Authenticate"], "Basic realm=\"mesos-master-scheduler\"");
    }
    let get = |master| mesos.client.get(url(master)).basic_auth("engine", Some("secret"));
    let response = get(1).send().await.unwrap();
    assert_eq!(response.status(), 307);
    assert_eq!(response.headers()["Location"], url(0).trim_start_matches("http:"));
    let response =
        mesos.client.get(format!("http://{}/redirect", mesos.master.masters[1])).send().await.unwrap();
    assert_eq!(response.headers()["Location"], format!("//{}", mesos.master.masters[0]));

    assert_eq!(get(0).send().await.unwrap().headers()["Allow"], "POST");
    let text = "405 Method Not Allowed. Expecting one of { 'POST' }, but received 'GET'.";
    assert_eq!(answer(get(0)).await, refusal(405, text));
    let post = || mesos.post(0).basic_auth("engine", Some("secret"));
    assert_eq!(answer(post()).await, refusal(400, "Expecting 'Content-Type' to be present"));
    let typed = |media_type: &str| answer(post().header("Content-Type", media_type).body("{"));
    assert_eq!(
        typed("application/x-protobuf").await,
        refusal(400, "Failed to parse body into Call protobuf")
    );
    assert!(typed("application/json").await.1.starts_with("Failed to parse body into JSON: "));
    let text = "Expecting 'Content-Type' of application/json or application/x-protobuf";
    assert_eq!(typed("application/json; charset=utf-8").await, refusal(415, text));

    let with_id = |info| post().json(&subscribe(info)).header("Mesos-Stream-Id", "x");
    let text = "Failed to validate scheduler::Call: Authenticated principal 'engine' does not match \
                principal 'q' set in `FrameworkInfo`";
    let stranger = with_id(with(framework(), json!({"principal": "q"})));
    assert_eq!(answer(stranger.header("Accept", "text/html")).await, refusal(400, text));
    let text = "Expecting 'Accept' to allow 'application/x-protobuf' or 'application/json'";
    assert_eq!(answer(with_id(framework()).header("Accept", "text/html")).await, refusal(406, text));
    let text = "Subscribe calls should not include the 'Mesos-Stream-Id' header";
    assert_eq!(answer(with_id(framework())).await, refusal(400, text));
}

#[tokio::test]
async fn masters_without_a_recovered_leader_are_unavailable() {
    let mesos = Mesos::start("--masters=2").await;
    mesos.inject(Fault::FailOver { election_ms: 0, recovery_ms: 600_000, agents_return_ms: 0 }).await;
    assert_eq!(answer(mesos.post(1)).await, refusal(503, "Master has not finished recovery"));
    assert_eq!(answer(mesos.post(0)).await.0, 307);
    mesos.inject(Fault::FailOver { election_ms: 600_000, recovery_ms: 0, agents_return_ms: 0 }).await;
    assert_eq!(answer(mesos.post(0)).await, refusal(503, "No leader elected"));
    assert!(mesos.post(1).send().await.is_err(), "the old leader's port is closed");
}

#[tokio::test]
async fn malformed_calls_are_bad_requests() {
    let (mesos, id) = (Mesos::start("").await, json!({"value": "F"}));
    let unconvertible = [
        (json!([]), "Expecting a JSON object"),
        (json!({"framework_id": "F"}), "Not expecting a JSON string for field 'framework_id'"),
        (json!({"type": 1}), "Not expecting a JSON number for field 'type'"),
        (json!({"message": {"data": "?"}}), "Failed to base64 decode bytes field 'data': "),
        (json!({"decline": {"offer_ids": [id, {}]}}), "Missing required fields: decline.offer_ids[1].value"),
        (
            subscribe(json!({"user": null})),
            "Missing required fields: subscribe.framework_info.user, subscribe.",
        ),
    ];
    for (call, text) in unconvertible {
        let (status, found) = answer(mesos.post(0).json(&call)).await;
        let is_right = found.starts_with(&format!("Failed to convert JSON into Call protobuf: {text}"));
        assert!(status == 400 && is_right, "{found}");
    }

    let call = |kind: &str, body| json!({"type": kind, "framework_id": id, kind.to_lowercase(): body});
    let missing = |field: &str| format!("Expecting '{field}' to be present");
    let acknowledge = |uuid| call("ACKNOWLEDGE", json!({"agent_id": id, "task_id": id, "uuid": uuid}));
    let operation = json!({"operation_id": id, "uuid": "AAAAAAAAQACAAAAAAAAAAA=="});
    let differs = |call: &str| format!("'framework_id' differs from '{call}.framework_info.id'");
    let mut invalid = vec![
        (json!({"type": "NEW", "other": 1}), missing("type")),
        (json!({"type": "SUBSCRIBE"}), missing("subscribe")),
        (call("SUBSCRIBE", json!({"framework_info": framework()})), differs("subscribe")),
        (call("UPDATE_FRAMEWORK", json!({"framework_info": framework()})), differs("update_framework")),
        (json!({"type": "KILL"}), missing("framework_id")),
        (acknowledge("aGk="), "Not a valid UUID".to_owned()),
        (acknowledge("AAAAAAAAAAAAAAAAAAAAAA=="), "Not a valid UUID".to_owned()),
        (call("ACKNOWLEDGE_OPERATION_STATUS", operation), missing("agent_id")),
    ];
    let with_bodies = "accept decline accept_inverse_offers decline_inverse_offers kill shutdown acknowledge \
        acknowledge_operation_status reconcile reconcile_operations message request update_framework";
    invalid
        .extend(with_bodies.split(' ').map(|name| (call(&name.to_uppercase(), Value::Null), missing(name))));
    for (call, text) in invalid {
        let expected = refusal(400, &format!("Failed to validate scheduler::Call: {text}"));
        assert_eq!(answer(mesos.post(0).json(&call)).await, expected);
    }
    for kind in ["TEARDOWN", "REVIVE", "SUPPRESS"] {
        let found = answer(mesos.post(0).json(&call(kind, Value::Null))).await;
        assert_eq!(found, refusal(400, "Framework cannot be found"));
    }
}

#[tokio::test]
async fn only_the_current_subscriber_may_call() {
    let mesos = Mesos::start("--credential=p:1 --credential=q:2").await;
    let post = |name, secret: &str, call: &Value| mesos.post(0).basic_auth(name, Some(secret)).json(call);
    let mut events = Events::new(post("p", "1", &subscribe(framework())).send().await.unwrap());
    let id = events.next("SUBSCRIBED").await["framework_id"].clone();
    let revive = json!({"type": "REVIVE", "framework_id": id});
    let text = "Authenticated principal 'q' does not match principal 'p' set in `FrameworkInfo`";
    assert_eq!(answer(post("q", "2", &revive)).await, refusal(400, text));
    let text = "All non-subscribe calls should include the 'Mesos-Stream-Id' header";
    assert_eq!(answer(post("p", "1", &revive)).await, refusal(400, text));
    let text = format!(
        "The stream ID 'x' included in this request didn't match the stream ID currently associated with \
         framework ID {}",
        id["value"].as_str().unwrap()
    );
    let on_stream = |call, stream_id: &str| answer(post("p", "1", call).header("Mesos-Stream-Id", stream_id));
    assert_eq!(on_stream(&revive, "x").await, refusal(400, &text));
    let unknown = json!({"type": "UNKNOWN", "framework_id": id});
    assert_eq!(on_stream(&unknown, &events.stream_id).await.0, 501);
    assert_eq!(on_stream(&revive, &events.stream_id).await.0, 202);

    let thief = post("q", "2", &subscribe(with(framework(), json!({"id": id})))).send().await.unwrap();
    let error = Events::new(thief).next("ERROR").await;
    assert_eq!(error["message"], "Changing framework's principal is not allowed.");
    drop(events);
    until("403", async || on_stream(&revive, "x").await == refusal(403, "Framework is not subscribed")).await;
}

#[tokio::test]
async fn a_refused_subscription_gets_an_error_event() {
    let mesos = Mesos::start("--roles=etl,b --no-root-submissions").await;
    let filters = json!({"etl": {"min_allocatable_resources": {"quantities": [{}]}}});
    let roles = "'FrameworkInfo.roles' contains";
    let cases = [
        (
            json!({"role": "b"}),
            "'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable",
        ),
        (
            json!({"capabilities": []}),
            "'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable",
        ),
        (json!({"roles": ["a", "b", "a"]}), &format!("{roles} duplicate items: {{ a }}")),
        (json!({"roles": ["a/"]}), &format!("{roles} invalid role: Role 'a/' cannot end with a slash")),
        (json!({"roles": [""]}), &format!("{roles} invalid role: Role names cannot be the empty string")),
        (json!({"id": {"value": "a/b"}}), "'a/b' contains invalid characters"),
        (json!({"id": {"value": "x".repeat(256)}}), "ID must not be greater than 255 characters"),
        (json!({"offer_filters": filters}), "Resource quantities must contain at least one quantity"),
        (json!({"failover_timeout": "Infinity"}), "The framework failover_timeout (inf) is invalid"),
        (json!({"roles": ["d", "b", "c"]}), "Roles { c, d } are not present in the master's --roles"),
        (
            json!({"user": "root"}),
            "User 'root' is not allowed to run frameworks without --root_submissions set",
        ),
        (json!({"roles": ["b"]}), "Suppressed roles { etl } are not contained in the set of roles"),
    ];
    for (fields, text) in cases {
        let mut call = subscribe(with(framework(), fields));
        call["subscribe"]["suppressed_roles"] = json!(["etl"]);
        let mut events = Events::new(mesos.post(0).json(&call).send().await.unwrap());
        assert_eq!(events.next("ERROR").await["message"], text);
        assert_eq!(events.record().await, Err(End::Orderly));
    }
    assert!(mesos.report().await.frameworks.is_empty());
}

#[tokio::test]
async fn the_last_subscriber_wins_and_keeps_the_first_ones_user() {
    let mesos = Mesos::start("").await;
    let mut old = mesos.subscribe(framework()).await;
    let new = mesos.subscribe(with(old.info.clone(), json!({"user": "other", "hostname": "h"}))).await;
    assert_eq!(new.info["id"], old.info["id"]);
    assert_eq!(old.events.next("ERROR").await["message"], "Framework failed over");
    assert_eq!(old.events.end().await, End::Orderly);
    assert_eq!(old.try_call("REVIVE", Value::Null).await.0, 400);

    let stored = &mesos.operator(0, "GET_FRAMEWORKS").await["frameworks"][0]["framework_info"];
    assert_eq!([&stored["user"], &stored["hostname"]], ["svc", "h"]);
    assert_eq!(new.try_call("UPDATE_FRAMEWORK", json!({"framework_info": old.info})).await.0, 200);
    assert_eq!(new.try_call("UPDATE_FRAMEWORK", json!({"framework_info": new.info})).await.0, 400);
    mesos.subscribe(framework()).await;
    let violations = mesos.report().await.violations;
    assert!(matches!(&violations[..], [user, id] if user.contains(".user") && id.contains("took a new id")));
}

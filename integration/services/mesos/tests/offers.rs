//! Offers, filters, reservations and volumes, and what ACCEPT refuses.

use serde_json::{Value, json};
use thalweg_test_mesos::{Fault, wire::Fields as _};

use crate::scheduler::{Mesos, ROLE, framework, launch, resource, scalar, task, until, with};

/// Starts a round of offers, and changes nothing else.
const ALLOCATE: Fault = Fault::ReturnAgent { agent: 0 };

#[tokio::test]
async fn declined_and_suppressed_offers_return_on_revive() {
    let mesos = Mesos::start("--attributes=rack:a;generation:2").await;
    let mut scheduler =
        mesos.subscribe_with(0, json!({"framework_info": framework(), "suppressed_roles": [ROLE]})).await;
    scheduler.call("REVIVE", json!({"roles": [ROLE, "other"]})).await;
    mesos.inject(ALLOCATE).await;
    assert!(scheduler.sent("OFFERS").await.is_empty());
    scheduler.call("REVIVE", Value::Null).await;
    let offer = scheduler.offer().await;
    let attributes = json!([{"name": "rack", "type": "TEXT", "text": {"value": "a"}},
        {"name": "generation", "type": "SCALAR", "scalar": {"value": 2.0}}]);
    assert_eq!(offer["attributes"], attributes);

    scheduler.call("DECLINE", json!({"offer_ids": [offer["id"]], "filters": {"refuse_seconds": 1e30}})).await;
    mesos.inject(ALLOCATE).await;
    assert!(scheduler.sent("OFFERS").await.is_empty());
    scheduler.call("REVIVE", json!({"roles": [ROLE]})).await;
    let offer = scheduler.offer().await;
    scheduler.call("DECLINE", json!({"offer_ids": [offer["id"]], "filters": {"refuse_seconds": 0.05}})).await;
    let offer = scheduler.offer().await;
    scheduler.call("SUPPRESS", Value::Null).await;
    scheduler.accept(&offer, &[]).await;
    mesos.inject(ALLOCATE).await;
    assert!(scheduler.sent("OFFERS").await.is_empty());
}

#[tokio::test]
async fn a_held_offer_is_a_violation_and_may_time_out() {
    let mesos = Mesos::start("--offer-deadline-ms=50 --offer-timeout-ms=100").await;
    let mut scheduler = mesos.subscribe(framework()).await;
    let offer = scheduler.offer().await;
    assert_eq!(scheduler.events.next("RESCIND").await["offer_id"], offer["id"]);
    let report = mesos.report().await;
    assert!(report.offer_wait_ms_max >= 100);
    assert!(report.violations[0].starts_with(&format!("offer {} was unanswered", offer["id"].id())));
}

#[tokio::test]
async fn invalid_offers_drop_every_task() {
    let mesos = Mesos::start("--agents=2").await;
    let mut scheduler = mesos.subscribe(framework()).await;
    for case in 0..4 {
        let offers = scheduler.events.next("OFFERS").await["offers"].clone();
        mesos.inject(Fault::Offers { on: false }).await;
        let [a, b] = [0, 1].map(|index| offers[index]["id"].clone());
        let (ids, text) = match case {
            0 => (json!([]), "No offers specified".to_owned()),
            1 => (json!([a, a]), format!("Duplicate offer {} in offer list", a.id())),
            2 => (json!([a, b]), "Aggregated offers must belong to one single agent. ".to_owned()),
            _ => {
                mesos.inject(Fault::RescindOnAccept { count: 1 }).await;
                (json!([a]), format!("Offer {} is no longer valid", a.id()))
            }
        };
        let operations = [launch(&[task(&offers[0], "t", "true")])];
        scheduler.call("ACCEPT", json!({"offer_ids": ids, "operations": operations})).await;
        let status = scheduler.expect(&["TASK_DROPPED"]).await;
        assert_eq!([&status["source"], &status["reason"]], ["SOURCE_MASTER", "REASON_INVALID_OFFERS"]);
        let is_right =
            status["message"].text().starts_with(&format!("Task launched with invalid offers: {text}"));
        assert!(is_right && !status.has("uuid"), "{status}");
        assert_eq!(mesos.report().await.offers_outstanding, [2, 1, 0, 1][case], "named offers are freed");
        mesos.inject(Fault::Rescind).await;
        mesos.inject(Fault::Offers { on: true }).await;
    }
    assert!(mesos.report().await.tasks.is_empty());
}

#[tokio::test]
async fn an_invalid_task_gets_task_error_and_does_not_stop_the_others() {
    let mesos = Mesos::start("--resources=cpus:2;ports:[1-9]").await;
    let mut scheduler = mesos.subscribe(framework()).await;
    let offer = scheduler.offer().await;
    let port = json!({"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 5, "end": 5}]}});
    let agent = format!("Task uses invalid agent A while agent {} is expected", offer["agent_id"].id());
    let variable = json!({"name": "X", "type": "SECRET", "value": "v"});
    let cases = [
        (json!({"task_id": {"value": ".."}}), "'..' is disallowed"),
        (json!({"task_id": {"value": "good"}}), "Task has duplicate ID: good"),
        (json!({"agent_id": {"value": "A"}}), &agent),
        (
            json!({"command": null}),
            "Task should have at least one (but not both) of CommandInfo or ExecutorInfo present",
        ),
        (
            json!({"kill_policy": {"grace_period": {"nanoseconds": -1}}}),
            "Task's 'kill_policy.grace_period' must be non-negative",
        ),
        (
            json!({"health_check": {"type": "TCP"}}),
            "Task uses invalid health check: Expecting 'tcp' to be set for TCP health check",
        ),
        (json!({"resources": []}), "Task uses no resources"),
        (
            json!({"limits": {"cpus": {"value": 0.5}}}),
            "The cpu limit must be greater than or equal to the cpu request",
        ),
        (
            json!({"command": {"environment": {"variables": [variable]}}}),
            "Task's `CommandInfo` is invalid: Environment variable 'X' of type 'SECRET' must have a secret set",
        ),
        (
            json!({"resources": [port]}),
            "Total resources ports:[5-5] required by task and its executor is more than available cpus:0.5; \
             ports:[1-4, 6-9]",
        ),
    ];
    let good = with(task(&offer, "good", "true"), json!({"resources": [scalar("cpus", 1.5), port]}));
    let bad = cases.iter().map(|(fields, _)| with(task(&offer, "bad", "true"), fields.clone()));
    let named = with(launch(&[task(&offer, "bad", "true")]), json!({"id": {"value": "o"}}));
    scheduler.accept(&offer, &[launch(&[good].into_iter().chain(bad).collect::<Vec<_>>()), named]).await;
    for text in
        cases.iter().map(|(_, text)| *text).chain(["The `id` field cannot be set on LAUNCH operations"])
    {
        let status = scheduler.expect(&["TASK_ERROR"]).await;
        assert_eq!([&status["reason"], &status["message"]], ["REASON_TASK_INVALID", text]);
    }
    scheduler.expect(&["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]).await;
    assert_eq!(mesos.report().await.violations.len(), cases.len() + 1);

    mesos.inject(Fault::Offers { on: false }).await;
    mesos.inject(Fault::Rescind).await;
    scheduler.sent("OFFERS").await;
    mesos.inject(Fault::Offers { on: true }).await;
    assert_eq!(scheduler.offer().await["resources"], offer["resources"], "all resources have returned");
}

#[tokio::test]
async fn a_volume_outlasts_its_task_and_is_offered_only_to_its_role() {
    let mesos = Mesos::start("").await;
    let mut scheduler = mesos.subscribe(with(framework(), json!({"principal": "engine"}))).await;
    let reservations = json!([{"principal": "engine", "type": "DYNAMIC", "role": ROLE}]);
    let disk = with(scalar("disk", 100.0), json!({"reservations": reservations}));
    let info = json!({"persistence": {"id": "raft-1", "principal": "engine"},
        "volume": {"mode": "RW", "container_path": "raft"}});
    let volume = with(disk.clone(), json!({"disk": info}));
    let operation =
        |kind: &str, field: &str, one: &Value| json!({"type": kind, kind.to_lowercase(): {field: [one]}});
    let using =
        |offer: &Value, id, script| launch(&[with(task(offer, id, script), json!({"resources": [volume]}))]);

    let offer = scheduler.offer().await;
    scheduler.call("SUPPRESS", Value::Null).await;
    let (reserve, create) =
        (operation("RESERVE", "resources", &disk), operation("CREATE", "volumes", &volume));
    scheduler
        .accept(&offer, &[create.clone(), reserve, create, using(&offer, "write", "touch raft/log")])
        .await;
    scheduler.expect(&["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]).await;
    let report = mesos.report().await;
    assert!(matches!(&report.violations[..], [early] if early.starts_with("CREATE was dropped")));
    let folder = &report.agents[0].volumes[0].path;
    assert!(folder.join("log").exists());

    let mut other = mesos.subscribe(json!({"user": "svc", "name": "other"})).await;
    assert!(other.offer().await["resources"].items().iter().all(|resource| resource["name"] != "disk"));
    drop(other);
    until("the other framework's end", async || mesos.report().await.frameworks[1].removed).await;
    scheduler.call("REVIVE", Value::Null).await;
    let offer = scheduler.offer().await;
    assert_eq!(resource(&offer, "disk"), &with(volume.clone(), json!({"allocation_info": {"role": ROLE}})));
    scheduler.call("SUPPRESS", Value::Null).await;
    scheduler.accept(&offer, &[using(&offer, "read", "test -f raft/log")]).await;
    scheduler.expect(&["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]).await;

    scheduler.call("REVIVE", Value::Null).await;
    let offer = scheduler.offer().await;
    let undo = [operation("DESTROY", "volumes", &volume), operation("UNRESERVE", "resources", &disk)];
    scheduler.accept(&offer, &undo).await;
    let agent = mesos.report().await.agents.remove(0);
    assert!(agent.reservations.is_empty() && agent.volumes.is_empty() && !folder.exists());
}

//! What a scheduler sees when agents and masters fail.

use serde_json::{Value, json};
use thalweg_test_mesos::{AgentState, Fault, wire::Fields as _};

use crate::scheduler::{End, Events, Mesos, Scheduler, answer, framework, process_state, until, with};

async fn reconcile(scheduler: &mut Scheduler<'_>, task: &Value, state: &str) -> Value {
    scheduler.call("RECONCILE", json!({"tasks": [task]})).await;
    let status = scheduler.expect(&[state]).await;
    assert!(
        status["reason"] == "REASON_RECONCILIATION"
            && status["source"] == "SOURCE_MASTER"
            && !status.has("uuid")
    );
    status
}

#[tokio::test]
async fn a_lost_agent_is_frozen_and_returns_with_its_task() {
    let mesos = Mesos::start("").await;
    let mut scheduler = mesos.subscribe(framework()).await;
    let task = scheduler.start("t").await;
    let (offer, pid) = (scheduler.offer().await, mesos.report().await.tasks[0].pid.unwrap());
    let status = reconcile(&mut scheduler, &task, "TASK_RUNNING").await;
    assert_eq!(status["message"], "Reconciliation: Latest task state");

    mesos.inject(Fault::LoseAgent { agent: 0 }).await;
    assert!(!scheduler.expect(&["TASK_UNREACHABLE"]).await.has("uuid"));
    assert_eq!(scheduler.events.next("RESCIND").await["offer_id"], offer["id"]);
    assert_eq!(scheduler.events.next("FAILURE").await, json!({"agent_id": task["agent_id"]}));
    until("the pause", async || process_state(pid) == Some('T')).await;
    assert!(reconcile(&mut scheduler, &task, "TASK_UNREACHABLE").await.has("unreachable_time"));
    scheduler.call("RECONCILE", json!({})).await;
    assert!(scheduler.sent("UPDATE").await.is_empty(), "implicit reconciliation leaves it out");
    assert_eq!(mesos.operator(0, "GET_TASKS").await["unreachable_tasks"][0]["task_id"], task["task_id"]);

    mesos.inject(Fault::ReturnAgent { agent: 0 }).await;
    assert_eq!(scheduler.expect(&["TASK_RUNNING"]).await["reason"], "REASON_AGENT_REREGISTERED");
    until("the end of the pause", async || process_state(pid) == Some('S')).await;

    mesos.inject(Fault::RemoveAgent { agent: 0 }).await;
    scheduler.expect(&["TASK_GONE_BY_OPERATOR"]).await;
    reconcile(&mut scheduler, &task, "TASK_GONE_BY_OPERATOR").await;
    reconcile(&mut scheduler, &json!({"task_id": task["task_id"]}), "TASK_UNKNOWN").await;
    until("the process's end", async || process_state(pid).is_none()).await;
}

#[tokio::test]
async fn a_framework_that_is_not_partition_aware_loses_its_tasks() {
    let mesos = Mesos::start("").await;
    let mut scheduler = mesos.subscribe(json!({"user": "svc", "name": "old"})).await;
    for (id, fault) in [("a", Fault::PartitionAgent { agent: 0 }), ("b", Fault::DisconnectAgent { agent: 0 })]
    {
        let task = scheduler.start(id).await;
        mesos.inject(fault).await;
        scheduler.expect(&["TASK_LOST"]).await;
        reconcile(&mut scheduler, &task, "TASK_LOST").await;
        scheduler.sent("OFFERS").await;
        assert_eq!(mesos.report().await.live_tasks().len(), 1);
        mesos.inject(Fault::ReturnAgent { agent: 0 }).await;
        until("the task's end", async || mesos.report().await.live_tasks().is_empty()).await;
    }
}

#[tokio::test]
async fn a_disconnected_agent_misses_acknowledgements_and_gets_kills_later() {
    let mesos = Mesos::start("").await;
    let mut scheduler = mesos.subscribe(framework()).await;
    scheduler.launch("t", "sleep 600", json!({})).await;
    scheduler.expect(&["TASK_STARTING"]).await;
    let running = scheduler.update().await;
    mesos.inject(Fault::DisconnectAgent { agent: 0 }).await;
    scheduler.acknowledge(&running).await;
    scheduler.call("KILL", running).await;
    assert!(scheduler.sent("UPDATE").await.is_empty());
    mesos.inject(Fault::ReturnAgent { agent: 0 }).await;
    scheduler.expect(&["TASK_RUNNING", "TASK_KILLING", "TASK_KILLED"]).await;
}

#[tokio::test]
async fn a_new_master_knows_nothing_until_the_agents_are_back() {
    let mesos = Mesos::start("--masters=2").await;
    let mut old = mesos.subscribe(framework()).await;
    let task = old.start("t").await;
    mesos.inject(Fault::FailOver { election_ms: 0, recovery_ms: 0, agents_return_ms: 600_000 }).await;
    assert!(matches!(old.events.end().await, End::Broken { .. }));
    let revive = json!({"type": "REVIVE", "framework_id": old.info["id"]});
    assert_eq!(answer(mesos.post(1).json(&revive)).await, (400, "Framework cannot be found".to_owned()));
    assert_eq!(mesos.operator(1, "GET_TASKS").await, json!({}));
    assert_eq!(mesos.report().await.agents[0].state, AgentState::Recovered);

    let mut scheduler = mesos.subscribe_with(1, json!({"framework_info": old.info})).await;
    scheduler.call("RECONCILE", json!({"tasks": [task, {"task_id": task["task_id"]}]})).await;
    assert!(scheduler.sent("UPDATE").await.is_empty() && scheduler.sent("OFFERS").await.is_empty());
    mesos.inject(Fault::ReturnAgent { agent: 0 }).await;
    scheduler.call("RECONCILE", json!({})).await;
    scheduler.expect(&["TASK_RUNNING"]).await;

    mesos.inject(Fault::FailOver { election_ms: 50, recovery_ms: 50, agents_return_ms: 50 }).await;
    until("the agent", async || answer(mesos.post(0).json(&revive)).await.0 == 403).await;
    assert_eq!(mesos.operator(0, "GET_FRAMEWORKS").await["frameworks"][0]["recovered"], true);
}

#[tokio::test]
async fn a_framework_is_removed_for_ever_when_its_failover_timeout_passes() {
    for timeout in [Value::Null, json!(604800)] {
        let mesos = Mesos::start("").await;
        let mut scheduler = mesos.subscribe(with(framework(), json!({"failover_timeout": timeout}))).await;
        scheduler.start("t").await;
        mesos.inject(Fault::DropStream { mid_record: false }).await;
        if !timeout.is_null() {
            mesos.inject(Fault::Rescind).await;
            assert!(!mesos.report().await.frameworks[0].removed);
            mesos.inject(Fault::ExpireFailoverTimeout).await;
        }
        until("the task's end", async || mesos.report().await.live_tasks().is_empty()).await;
        let info = scheduler.info;
        let call =
            json!({"type": "SUBSCRIBE", "framework_id": info["id"], "subscribe": {"framework_info": info}});
        let mut events = Events::new(mesos.post(0).json(&call).send().await.unwrap());
        assert_eq!(events.next("ERROR").await["message"], "Framework has been removed");
    }
}

#[tokio::test]
async fn maintenance_asks_and_draining_kills() {
    let mesos = Mesos::start("").await;
    let mut scheduler = mesos.subscribe(framework()).await;
    let task = scheduler.start("t").await;
    assert!(!scheduler.offer().await.has("unavailability"));
    mesos.inject(Fault::Maintenance { agent: 0, start_in_ms: 60_000 }).await;
    assert!(scheduler.offer().await.has("unavailability"));
    let inverse = scheduler.events.next("INVERSE_OFFERS").await["inverse_offers"][0].clone();
    assert_eq!(inverse["agent_id"], task["agent_id"]);
    let filters = json!({"refuse_seconds": 0});
    scheduler
        .call("ACCEPT_INVERSE_OFFERS", json!({"inverse_offer_ids": [inverse["id"]], "filters": filters}))
        .await;
    assert_eq!(mesos.report().await.inverse_offers.accepted, 1);
    let again = scheduler.events.next("INVERSE_OFFERS").await["inverse_offers"][0].clone();

    mesos.inject(Fault::DrainAgent { agent: 0 }).await;
    assert_eq!(scheduler.expect(&["TASK_KILLING", "TASK_KILLED"]).await["reason"], "REASON_AGENT_DRAINING");
    scheduler.call("REVIVE", Value::Null).await;
    assert!(scheduler.sent("OFFERS").await.is_empty());
    mesos.inject(Fault::ReactivateAgent { agent: 0 }).await;
    assert_eq!(scheduler.events.next("RESCIND_INVERSE_OFFER").await["inverse_offer_id"], again["id"]);
    assert!(!scheduler.offer().await.has("unavailability"));
}

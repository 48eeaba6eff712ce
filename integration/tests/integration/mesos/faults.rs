//! One fault at a time, under a running job. The drill mixes them at random.

use thalweg_integration::{
    expect::{SUM, assert_contains},
    mesos::Mesos,
    wait::until,
};
use thalweg_test_mesos::{Chunks, Fault, Report, TaskReport};

use super::{ONE_JOB_MANAGER, mesos, running, stream::Stream, wait_for};

async fn kill(mesos: &Mesos, task: &TaskReport) {
    mesos.inject(Fault::KillTask { task: task.id.clone(), out_of_memory: false }).await.unwrap();
}

/// Waits until the only worker is another than `old`, and returns it.
async fn replacement(mesos: &Mesos, old: &TaskReport) -> TaskReport {
    let find = |report: &Report| match &running(report, "worker")[..] {
        [new] if new.id != old.id => Some(new.clone()),
        _ => None,
    };
    mesos.until("another worker", find).await.unwrap()
}

/// Injects a fault, and waits until the framework has subscribed anew.
async fn resubscribe_after(mesos: &Mesos, fault: Fault) {
    let count = |report: &Report| report.frameworks[0].subscriptions;
    let before = count(&mesos.report().await.unwrap());
    mesos.inject(fault).await.unwrap();
    mesos.until("a new subscription", |report| (count(report) > before).then_some(())).await.unwrap();
}

#[tokio::test]
async fn a_new_leader_keeps_the_worker_and_starts_the_old_one_on_its_volume() {
    let mesos = mesos(&[]).await;
    let session = mesos.start_session("quorum", &[]).await.unwrap();
    let mut stream = Stream::start(&mesos, &session).await;
    let (members, worker) = (wait_for(&mesos, 3, "jobmanager").await, wait_for(&mesos, 1, "worker").await);
    let (leader, before) = (session.leader().await.unwrap(), mesos.report().await.unwrap());
    let leads = |task: &&TaskReport| leader.starts_with(&format!("{}:", before.agents[task.agent].hostname));
    let old = members.iter().find(leads).unwrap();

    kill(&mesos, old).await;
    let is_successor = |task: &TaskReport| task.agent == old.agent && task.id != old.id;
    let new =
        mesos.until("a new member", |report| running(report, "jobmanager").into_iter().find(is_successor));
    let volume = |task: &TaskReport| {
        task.info["resources"].to_string().contains(&before.agents[old.agent].volumes[0].id)
    };
    assert!(volume(&new.await.unwrap()));
    stream.advance().await;
    assert_eq!(wait_for(&mesos, 1, "worker").await[0].id, worker[0].id);
    session.stop().await.unwrap();
}

#[tokio::test]
async fn start_revives_a_session_whose_job_managers_have_all_died() {
    let mesos = mesos(&[]).await;
    let session = mesos.start_session("phoenix", &[ONE_JOB_MANAGER]).await.unwrap();
    let mut stream = Stream::start(&mesos, &session).await;
    kill(&mesos, &wait_for(&mesos, 1, "jobmanager").await[0]).await;
    wait_for(&mesos, 0, "jobmanager").await;
    let session = mesos.start_session("phoenix", &[]).await.unwrap();
    stream.advance().await;
    session.stop().await.unwrap();
}

#[tokio::test]
async fn a_worker_leaves_an_agent_that_is_drained_or_due_for_maintenance() {
    // With room for a JobManager or a worker, so that the member stays out of it.
    let mesos = mesos(&["--agents", "4", "--resources", "cpus:1;mem:4096;disk:2048"]).await;
    let session = mesos.start_session("moving", &[ONE_JOB_MANAGER]).await.unwrap();
    let mut stream = Stream::start(&mesos, &session).await;
    let first = wait_for(&mesos, 1, "worker").await.remove(0);

    mesos.inject(Fault::DrainAgent { agent: first.agent }).await.unwrap();
    let second = replacement(&mesos, &first).await;
    stream.advance().await;

    // Maintenance in a day is agreed to, and moves nothing yet.
    mesos.inject(Fault::Maintenance { agent: second.agent, start_in_ms: 86_400_000 }).await.unwrap();
    mesos.until("consent", |report| (report.inverse_offers.accepted > 0).then_some(())).await.unwrap();
    stream.advance().await;
    assert_eq!(wait_for(&mesos, 1, "worker").await[0].id, second.id);

    mesos.inject(Fault::Maintenance { agent: second.agent, start_in_ms: 60_000 }).await.unwrap();
    let third = replacement(&mesos, &second).await;
    assert!(![first.agent, second.agent].contains(&third.agent));
    stream.advance().await;

    // A member cannot move, since its volume cannot.
    let member = wait_for(&mesos, 1, "jobmanager").await.remove(0);
    mesos.inject(Fault::Maintenance { agent: member.agent, start_in_ms: 60_000 }).await.unwrap();
    mesos.until("an objection", |report| (report.inverse_offers.declined > 0).then_some(())).await.unwrap();
    session.stop().await.unwrap();
}

#[tokio::test]
async fn a_subscription_outlasts_a_broken_stream_silence_and_a_new_master() {
    let mesos = mesos(&["--masters", "3", "--heartbeat-interval-ms", "400"]).await;
    mesos.inject(Fault::Chunks { mode: Chunks::Split }).await.unwrap();
    let session = mesos.start_session("tough", &[ONE_JOB_MANAGER]).await.unwrap();
    let mut stream = Stream::start(&mesos, &session).await;
    let worker = wait_for(&mesos, 1, "worker").await.remove(0);

    resubscribe_after(&mesos, Fault::DropStream { mid_record: true }).await;
    resubscribe_after(&mesos, Fault::Heartbeats { on: false }).await;
    mesos.inject(Fault::Heartbeats { on: true }).await.unwrap();
    resubscribe_after(&mesos, Fault::FailOver { election_ms: 300, recovery_ms: 300, agents_return_ms: 300 })
        .await;
    stream.advance().await;
    assert_eq!(wait_for(&mesos, 1, "worker").await[0].id, worker.id);

    // The new subscription gets updates and offers too.
    kill(&mesos, &worker).await;
    replacement(&mesos, &worker).await;
    stream.advance().await;
    session.stop().await.unwrap();
}

#[tokio::test]
async fn a_session_that_mesos_has_removed_has_ended_and_stop_frees_its_volume() {
    let mesos = mesos(&[]).await;
    mesos.start_session("late", &[ONE_JOB_MANAGER]).await.unwrap();
    kill(&mesos, &wait_for(&mesos, 1, "jobmanager").await[0]).await;
    let expire = async || {
        mesos.inject(Fault::ExpireFailoverTimeout).await?;
        Ok(mesos.report().await?.frameworks[0].removed)
    };
    until("the framework's removal", expire).await.unwrap();

    assert_contains(&mesos.fail(&["mesos", "status", "late"]).await.unwrap(), &["cluster `late` has ended"]);
    assert_contains(&mesos.fail(&["mesos", "start", "late"]).await.unwrap(), &["`thalweg mesos stop late`"]);
    mesos.succeed(&["mesos", "stop", "late"]).await.unwrap();
    mesos.wait_until_empty().await.unwrap();
    let session = mesos.start_session("late", &[ONE_JOB_MANAGER]).await.unwrap();
    assert_eq!(session.sql(SUM).await.unwrap(), "5050");
    session.stop().await.unwrap();
}

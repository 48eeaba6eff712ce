//! Tests `thalweg mesos start`, `status` and `stop`, and the commands that take `-t mesos-session`.

use std::{collections::BTreeSet, fs};

use thalweg_integration::{
    binary::binary,
    expect::{SUM, assert_contains},
    mesos::Mesos,
};
use thalweg_test_mesos::Report;

use super::{KEEP_WORKERS, ONE_JOB_MANAGER, mesos, stream::Stream, wait_for};

#[tokio::test]
async fn a_session_takes_jobs_until_it_is_stopped() {
    let mesos = Mesos::any(&binary()).await.unwrap();
    let name = format!("{}-reports", mesos.role);
    let session = mesos.start_session(&name, &[KEEP_WORKERS]).await.unwrap();
    assert_eq!(session.job_managers.len(), 3);
    assert_eq!(session.sql(SUM).await.unwrap(), "5050");

    let status = mesos.succeed(&["mesos", "status", &name]).await.unwrap();
    assert_contains(&status, &["jobmanager", "worker", "TASK_RUNNING", "(FINISHED)"]);
    assert_contains(&mesos.holdings().await.unwrap().concat(), &["framework", "task", "reservation"]);
    assert_contains(&mesos.fail(&["mesos", "start", &name]).await.unwrap(), &["exists already"]);
    assert_eq!(session.sql("SELECT 1 + 1").await.unwrap(), "2");

    session.stop().await.unwrap();
    assert_contains(&mesos.fail(&["mesos", "status", &name]).await.unwrap(), &["thalweg mesos start"]);
    assert_contains(&mesos.succeed(&["mesos", "stop", &name]).await.unwrap(), &["is not running"]);
}

#[tokio::test]
async fn workers_come_and_go_with_demand_and_an_idle_cluster_wants_no_offers() {
    let mesos = mesos(&[]).await;
    let options = [ONE_JOB_MANAGER, "-Dresourcemanager.taskmanager-timeout=1s"];
    let session = mesos.start_session("thalweg", &options).await.unwrap();
    let is_suppressed =
        |report: &Report| (report.frameworks[0].suppressed_roles == ["thalweg"]).then_some(());
    mesos.until("SUPPRESS", is_suppressed).await.unwrap();
    assert_eq!(mesos.report().await.unwrap().tasks.len(), 1);

    let stream = Stream::start(&mesos, &session).await;
    wait_for(&mesos, 1, "worker").await;
    mesos.until("SUPPRESS", is_suppressed).await.unwrap();
    // Without a name, a command takes the session `thalweg`.
    assert_contains(&mesos.succeed(&["list", "-t", "mesos-session"]).await.unwrap(), &[&stream.job]);
    session.succeed(&["cancel", &stream.job]).await.unwrap();
    wait_for(&mesos, 0, "worker").await;
    session.stop().await.unwrap();
}

#[tokio::test]
async fn tasks_run_only_on_agents_with_the_attributes() {
    let attributes = ["rack:a;generation:2", "rack:b;generation:1", "rack:b;generation:2"];
    let mesos = mesos(&attributes.map(|attributes| ["--attributes", attributes]).concat()).await;
    let constraints = "-Dmesos.constraints.hard.hostattribute=rack:b,generation:2";
    let options = [ONE_JOB_MANAGER, constraints, "-Dslotmanager.number-of-slots.min=2"];
    let session = mesos.start_session("picky", &options).await.unwrap();
    wait_for(&mesos, 2, "worker").await;
    session.stop().await.unwrap();
    let agents: BTreeSet<_> = mesos.report().await.unwrap().tasks.iter().map(|task| task.agent).collect();
    assert_eq!(agents, [2].into());
}

#[tokio::test]
async fn stopping_one_session_leaves_another_of_the_role_alone() {
    let mesos = mesos(&["--agents", "1"]).await;
    mesos.start_session("first", &[ONE_JOB_MANAGER]).await.unwrap();
    let second = mesos.start_session("second", &[ONE_JOB_MANAGER]).await.unwrap();
    mesos.succeed(&["mesos", "stop", "first"]).await.unwrap();
    assert_eq!(wait_for(&mesos, 1, "jobmanager").await[0].name, "second-jobmanager");
    assert_eq!(mesos.report().await.unwrap().agents[0].volumes.len(), 1);
    assert_eq!(second.sql(SUM).await.unwrap(), "5050");
    second.stop().await.unwrap();
}

#[tokio::test]
async fn a_session_from_another_machine_is_removed_by_the_command_that_the_refusal_names() {
    let mesos = mesos(&[]).await;
    mesos.start_session("orphan", &[ONE_JOB_MANAGER]).await.unwrap();
    fs::remove_dir_all(mesos.folder().join(".thalweg")).unwrap();
    let refusal = mesos.fail(&["mesos", "start", "orphan"]).await.unwrap();
    let command = refusal.split('`').find_map(|part| part.strip_prefix("thalweg ")).expect(&refusal);
    mesos.succeed(&command.split(' ').collect::<Vec<_>>()).await.unwrap();
    mesos.wait_until_empty().await.unwrap();
}

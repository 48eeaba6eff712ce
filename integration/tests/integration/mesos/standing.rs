//! Tests `thalweg jobmanager --mesos` on a machine outside Mesos.

use std::{net::SocketAddr, time::Duration};

use thalweg_integration::{
    expect::{SUM, assert_contains},
    mesos::{Mesos, free_address},
    node::Node,
    wait::until,
};
use thalweg_test_mesos::{Fault, Report};

use super::{FETCHED, KEEP_WORKERS, mesos, stream::Stream, wait_for};

/// Starts a JobManager, and waits until it leads. By default it keeps its state in the home directory.
pub(super) async fn job_manager(mesos: &Mesos, address: SocketAddr, options: &[&str]) -> Node {
    let (host, port) =
        (format!("-Drest.bind-address={}", address.ip()), format!("-Drest.port={}", address.port()));
    let node = mesos.spawn(&[&["jobmanager", "--mesos", &host, &port], options].concat()).unwrap();
    mesos.standing(&address.to_string()).leader().await.unwrap_or_else(|_| panic!("{}", node.log_tail()));
    node
}

#[tokio::test]
async fn a_lone_job_manager_serves_its_binary_and_takes_its_workers_with_it() {
    let (mesos, address) = (mesos(&[]).await, free_address().unwrap());
    let node = job_manager(&mesos, address, &[FETCHED, KEEP_WORKERS, "-Dhigh-availability.type=none"]).await;
    assert_eq!(mesos.standing(&address.to_string()).sql(SUM).await.unwrap(), "5050");
    wait_for(&mesos, 1, "worker").await;
    node.signal(libc::SIGTERM);
    mesos.wait_until_empty().await.unwrap();
    until("the JobManager to end", async || Ok(node.has_ended())).await.unwrap();
    // Mesos would also have removed the framework after its failover timeout.
    assert_eq!(mesos.report().await.unwrap().calls["TEARDOWN"], 1);
}

#[tokio::test]
async fn a_lone_job_manager_takes_the_admin_token_as_soon_as_it_is_ready() {
    let mesos = mesos(&[]).await;
    let address = free_address().unwrap();
    let host = format!("-Drest.bind-address={}", address.ip());
    let port = format!("-Drest.port={}", address.port());
    // The token is stored only after this worker has registered.
    let node = mesos.spawn(&["jobmanager", "--mesos", "--workers=1", &host, &port]).unwrap();
    // `until` polls too slowly to ask before the worker has registered.
    let ready = async {
        while !std::fs::read_to_string(&node.log).unwrap().contains("JobManager ready at") {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(180), ready).await.unwrap();
    mesos.standing(&address.to_string()).get("/overview").await.unwrap();
}

#[tokio::test]
async fn a_restarted_job_manager_keeps_its_framework_unless_mesos_has_removed_it() {
    let (mesos, address) = (mesos(&[]).await, free_address().unwrap());
    let session = mesos.standing(&address.to_string());
    let crash = async |node: Node| {
        node.kill();
        until("the JobManager to end", async || Ok(node.has_ended())).await.unwrap();
        let is_away = |report: &Report| (!report.frameworks[0].connected).then_some(());
        mesos.until("the subscription to end", is_away).await.unwrap();
    };
    let node = job_manager(&mesos, address, &[]).await;
    let mut stream = Stream::start(&mesos, &session).await;

    crash(node).await;
    let node = job_manager(&mesos, address, &[]).await;
    stream.advance().await;
    let is_back = |report: &Report| report.frameworks[0].connected.then(|| report.clone());
    let report = mesos.until("a subscription", is_back).await.unwrap();
    assert_eq!((report.frameworks.len(), report.tasks[0].is_live()), (1, true));

    crash(node).await;
    mesos.inject(Fault::ExpireFailoverTimeout).await.unwrap();
    mesos.wait_until_empty().await.unwrap();
    let node = job_manager(&mesos, address, &[]).await;
    stream.advance().await;
    assert_eq!(
        wait_for(&mesos, 1, "worker").await[0].framework,
        mesos.report().await.unwrap().frameworks[1].id
    );
    let log = std::fs::read_to_string(&node.log).unwrap();
    assert_contains(&log, &["Mesos has removed the framework", &report.frameworks[0].id]);
}

//! Tests of container management. The test takes each [`Link`] and plays the driver.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::Method;
use serde_json::json;
use thalweg_deploy::{
    scaler::Policy,
    system::{Ask, Cause, ContainerId, ContainerSystem, Event, Grant, LeadershipLost, Link, Order, Report},
};
use thalweg_graph::JobStatus;
use thalweg_rpc::ToWorker;
use tokio::sync::{Notify, mpsc};

use super::{
    fakes::{FakeWorker, manager},
    server::Server,
};
use crate::{JobManager, testing::graph};

#[derive(Debug)]
struct FakeSystem {
    links: mpsc::UnboundedSender<Link>,
    crash: Notify,
}

#[async_trait]
impl ContainerSystem for FakeSystem {
    fn name(&self) -> &'static str {
        "fake"
    }

    async fn lead(&self, link: Link) -> LeadershipLost {
        let _ = self.links.send(link);
        self.crash.notified().await;
        panic!("a bug in the driver");
    }

    async fn answer(&self, call: &str, body: Bytes) -> Result<Bytes, String> {
        if call == "echo" { Ok(body) } else { Err("not now".to_owned()) }
    }
}

impl FakeSystem {
    async fn attach(
        manager: &JobManager,
        options: &[(&str, &str)],
    ) -> (Arc<Self>, mpsc::UnboundedReceiver<Link>) {
        let (links, receiver) = mpsc::unbounded_channel();
        let system = Arc::new(Self { links, crash: Notify::new() });
        let policy = Policy::from_options(&options.iter().copied().collect()).unwrap();
        manager.manage_containers(system.clone(), policy).await;
        (system, receiver)
    }
}

async fn link(manager: &JobManager, options: &[(&str, &str)]) -> Link {
    FakeSystem::attach(manager, options).await.1.recv().await.unwrap()
}

fn id(container: &str) -> ContainerId {
    ContainerId(container.to_owned())
}

async fn report(link: &Link, event: Event) {
    link.journal.commit(Report { events: vec![event], ..Report::default() }).await.unwrap();
}

async fn next_ask(link: &mut Link) -> Ask {
    loop {
        if let Order::Ask { mut asks, .. } = link.orders.recv().await.unwrap()
            && let Some(ask) = asks.pop()
        {
            return ask;
        }
    }
}

async fn grant(link: &mut Link, container: &str) {
    let Ask { intent, shape, .. } = next_ask(link).await;
    let grant = Grant { container: id(container), host: "n1".to_owned(), shape, details: Bytes::new() };
    report(link, Event::Granted { grant: grant.clone(), intent: None }).await;
    assert_eq!(link.orders.try_recv(), Ok(Order::Launch { intent, grant }));
}

#[tokio::test]
async fn a_worker_is_started_for_a_job_and_released_when_idle() {
    let (manager, _) = manager(&[]).await;
    let mut link = link(&manager, &[("resourcemanager.taskmanager-timeout", "0 ms")]).await;
    let job = manager.dispatcher().submit(graph(7, &[1], &[], &[])).await.unwrap();
    grant(&mut link, "a").await;
    let mut worker = FakeWorker::attach(&manager, "a", 1).await;
    let tasks = worker.deployed().await;
    worker.finish(tasks[0]).await;
    assert_eq!(manager.dispatcher().wait(job).await.unwrap().status, JobStatus::Finished);
    while link.orders.recv().await.unwrap() != Order::Release(id("a")) {}
    while !matches!(worker.receive().await, ToWorker::Stop { .. }) {}
}

#[tokio::test]
async fn the_worker_of_an_ended_container_is_lost_at_once_and_cannot_return() {
    let (manager, _) = manager(&[]).await;
    let mut link = link(&manager, &[]).await;
    manager.dispatcher().submit(graph(7, &[1], &[], &[])).await.unwrap();
    grant(&mut link, "a").await;
    let mut worker = FakeWorker::attach(&manager, "a", 1).await;
    worker.deployed().await;
    report(&link, Event::Ended { container: id("a"), cause: Cause::Failed, reason: "gone".into() }).await;
    assert!(manager.dispatcher().workers().await.unwrap().is_empty());
    assert!(matches!(FakeWorker::attach(&manager, "a", 1).await.receive().await, ToWorker::Stop { .. }));
    grant(&mut link, "b").await;
    FakeWorker::attach(&manager, "b", 1).await.deployed().await;
}

#[tokio::test]
async fn a_refused_shape_fails_the_waiting_job() {
    let (manager, _) = manager(&[]).await;
    let mut link = link(&manager, &[]).await;
    let job = manager.dispatcher().submit(graph(7, &[1], &[], &[])).await.unwrap();
    let shape = next_ask(&mut link).await.shape;
    report(&link, Event::Refused { shape, reason: "larger than any node".into() }).await;
    let failure = manager.dispatcher().wait(job).await.unwrap().failure.unwrap().to_string();
    assert!(failure.contains("larger than any node"), "{failure}");
}

#[tokio::test]
async fn a_crashed_driver_is_fenced_and_its_successor_gets_its_state() {
    let (manager, _) = manager(&[]).await;
    let (system, mut links) = FakeSystem::attach(&manager, &[("slotmanager.number-of-slots.min", "1")]).await;
    let mut old = links.recv().await.unwrap();
    grant(&mut old, "a").await;
    let note = Report { events: Vec::new(), notes: [("token".into(), Some("t".into()))].into() };
    old.journal.commit(note.clone()).await.unwrap();
    system.crash.notify_one();
    let mut new = links.recv().await.unwrap();
    assert_eq!(old.journal.commit(note).await, Err(LeadershipLost));
    assert_eq!((&new.notes["token"][..], &new.containers[0].container), (&b"t"[..], &id("a")));
    while !matches!(new.orders.recv().await.unwrap(), Order::Launch { .. }) {}
}

#[tokio::test]
async fn the_control_port_lists_containers_and_passes_on_calls() {
    let server = Server::start().await;
    let call = async |name: &str| {
        let (status, body) = server.send(Method::POST, &format!("/internal/containers/{name}"), "hi").await;
        (status.as_u16(), body)
    };
    assert_eq!(call("echo").await.0, 503);
    let mut link = link(&server.manager, &[("slotmanager.number-of-slots.min", "1")]).await;
    assert_eq!([call("echo").await, call("other").await], [(200, "hi".into()), (503, "not now".into())]);
    grant(&mut link, "a").await;
    link.journal.explain_wait(Some("the queue is full".to_owned()));
    while server.get("/containers").await.1["wait-reason"] != "the queue is full" {}
    let container = json!({
        "id": "a", "host": "n1", "role": "worker", "state": "launching", "slots": 1, "memory-bytes": 1728 << 20,
    });
    let (_, body) = server.get("/containers").await;
    assert_eq!((&body["system"], &body["containers"]), (&json!("fake"), &json!([container])));
}

//! The YARN driver against a real cluster, with faults at moments that a test of whole processes cannot hit.
//!
//! The fleet is the real one, its log is in memory, and a shell script stands in for the worker.

use std::{fs, sync::Arc};

use async_trait::async_trait;
use parking_lot::Mutex;
use tempfile::TempDir;
use thalweg_deploy::{
    fleet::{Change, Decision, Effect, Fleet, Phase, Tenure},
    system::{Cause, ContainerSystem, Event, Journal, LeadershipLost, Link, Order, Report, Role, Shape},
};
use thalweg_graph::Options;
use thalweg_hadoop::conf::Conf;
use thalweg_integration::{wait::until, yarn::Yarn};
use thalweg_rpc::Security;
use thalweg_yarn::{
    application::Client,
    id::ContainerId,
    master::{FinalStatus, Outcome, Setup, YarnDriver},
    site::Site,
};
use tokio::sync::{mpsc, watch};

const WORKER: Shape = Shape { role: Role::Worker, slots: 1, memory_bytes: 64 << 20 };
const HOSTS: [&str; 2] = ["127.0.0.2", "127.0.0.3"];

#[tokio::test]
async fn a_container_starts_once_wherever_the_leaders_crash() {
    let quorum = Quorum::new(Yarn::shared()).await;
    quorum.ask(WORKER, &[]);
    quorum.crash(Crash::After(|report| report.notes.contains_key("application"))).await;
    quorum.crash(Crash::Before(|report| report.notes.contains_key("attempt"))).await;
    quorum.crash(Crash::Before(|report| report.notes.contains_key("response-id"))).await;
    quorum.crash(Crash::Before(has_grant)).await;
    quorum.crash(Crash::After(has_grant)).await;
    quorum.crash(Crash::Before(|report| matches!(report.events[..], [Event::Started(_)]))).await;
    quorum.lead(None);
    quorum.settle_at(1).await;
    assert!(matches!(quorum.events()[..], [Event::Granted { .. }, Event::Started(_)]));
    quorum.finish().await;
}

#[tokio::test]
async fn a_shape_that_is_too_large_holds_up_no_other() {
    let quorum = Quorum::new(Yarn::shared()).await;
    quorum.ask(Shape { memory_bytes: 1 << 40, ..WORKER }, &[]);
    (0..3).for_each(|_| quorum.ask(WORKER, &HOSTS[1..]));
    quorum.lead(None);
    quorum.settle_at(3).await;
    quorum
        .wait_for(|event| matches!(event, Event::Refused { reason, .. } if reason.contains("maximum")))
        .await;
    assert!(quorum.fleet().containers().values().all(|held| held.grant.host == HOSTS[1]));
    quorum.finish().await;
}

#[tokio::test]
async fn a_grant_from_before_a_fail_over_is_void() {
    let yarn = Yarn::exclusive().await;
    let quorum = Quorum::new(&yarn).await;
    quorum.ask(WORKER, &[]);
    quorum.crash(Crash::After(has_grant)).await;
    yarn.fail_over().await.unwrap();
    let nodes_are_back = async || Ok(yarn.get("/metrics").await?["clusterMetrics"]["activeNodes"] == 2);
    until("the NodeManagers are back", nodes_are_back).await.unwrap();

    quorum.lead(None);
    quorum.wait_for(|event| matches!(event, Event::Lost { cause: Cause::Withdrawn, .. })).await;
    quorum.ask(WORKER, &[]);
    quorum.settle_at(1).await;
    quorum.finish().await;
}

#[tokio::test]
async fn a_dead_node_manager_holds_up_no_other_launch() {
    let yarn = Yarn::exclusive().await;
    let quorum = Quorum::new(&yarn).await;
    quorum.ask(WORKER, &HOSTS[..1]);
    quorum.crash(Crash::After(has_grant)).await;
    yarn.hdfs.kill("nodemanager1").unwrap();

    quorum.ask(WORKER, &HOSTS[1..]);
    quorum.lead(None);
    quorum.wait_for(|event| matches!(event, Event::Lost { reason, .. } if reason.contains(HOSTS[0]))).await;
    let events = quorum.events();
    assert!(matches!(events[..], [_, Event::Granted { .. }, Event::Started(_), ..]), "{events:?}");
    quorum.settle_at(1).await;
    quorum.finish().await;
}

fn has_grant(report: &Report) -> bool {
    report.events.iter().any(|event| matches!(event, Event::Granted { .. }))
}

/// A standing quorum with an unmanaged application, reduced to its log and its driver.
struct Quorum<'a> {
    yarn: &'a Yarn,
    driver: Arc<YarnDriver>,
    log: Arc<Log>,
    folder: TempDir,
}

impl<'a> Quorum<'a> {
    async fn new(yarn: &'a Yarn) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (binary, starts) = (folder.path().join("thalweg"), folder.path().join("starts"));
        fs::write(
            &binary,
            format!("#!/bin/sh\necho $CONTAINER_ID >> {}\nexec sleep 600\n", starts.display()),
        )
        .unwrap();
        let options = Options::from_iter([
            ("security.cluster.secret", "a secret for the driver's tests"),
            ("yarn.staging-directory", "/tmp"),
        ]);
        let site = Site::new(Conf::load(Some(&yarn.hdfs.conf_dir())).unwrap(), &options).unwrap();
        let client = Client::connect_to(site, &options).await.unwrap();
        let security = Security::from_options(&options).unwrap();
        let setup =
            Setup { options, security, address: "127.0.0.1:0".to_owned(), tracking_url: String::new() };
        Self {
            yarn,
            driver: YarnDriver::unmanaged_with(&client, setup, binary).unwrap(),
            log: Arc::default(),
            folder,
        }
    }

    fn ask(&self, shape: Shape, hosts: &[&str]) {
        let ask = vec![(shape, hosts.iter().map(ToString::to_string).collect())];
        self.log.0.lock().apply(Change::Decide(Decision { ask, ..Decision::default() }));
    }

    fn lead(&self, crash: Option<Crash>) {
        let (driver, link) = (self.driver.clone(), self.log.take_over(crash));
        tokio::spawn(async move { driver.lead(link).await });
    }

    /// Starts a leader, and waits until it has crashed.
    async fn crash(&self, crash: Crash) {
        self.lead(Some(crash));
        until("the leader has crashed", async || Ok(self.log.0.lock().orders.is_none())).await.unwrap();
    }

    async fn wait_for(&self, is_awaited: fn(&Event) -> bool) {
        until("the event is committed", async || Ok(self.events().iter().any(is_awaited))).await.unwrap();
    }

    /// Waits until the fleet, YARN and the script all count that many containers.
    async fn settle_at(&self, count: usize) {
        let agree = async || {
            let phases: Vec<_> = self.fleet().containers().values().map(|held| held.phase).collect();
            Ok(phases == vec![Phase::Running; count]
                && fs::read_to_string(self.folder.path().join("starts"))?.lines().count() == count
                && self.yarn.get(&self.report_path()).await?["app"]["runningContainers"] == count)
        };
        until("all agree on the containers", agree).await.unwrap();
    }

    async fn finish(self) {
        let path = self.report_path();
        self.driver
            .finish(Outcome { status: FinalStatus::Succeeded, diagnostics: String::new() })
            .await
            .unwrap();
        assert!(self.fleet().containers().is_empty() && self.fleet().notes().is_empty());
        let succeeded = async || Ok(self.yarn.get(&path).await?["app"]["finalStatus"] == "SUCCEEDED");
        until("the application has succeeded", succeeded).await.unwrap();
    }

    fn report_path(&self) -> String {
        let container: ContainerId = self.fleet().containers().keys().next().unwrap().0.parse().unwrap();
        format!("/apps/{}", container.application)
    }

    fn fleet(&self) -> Fleet {
        self.log.0.lock().fleet.clone()
    }

    fn events(&self) -> Vec<Event> {
        self.log.0.lock().events.clone()
    }
}

/// Ends a leadership just before or after the first matching report is committed.
#[derive(Clone, Copy)]
enum Crash {
    Before(fn(&Report) -> bool),
    After(fn(&Report) -> bool),
}

#[derive(Default)]
struct Log(Mutex<State>);

#[derive(Default)]
struct State {
    fleet: Fleet,
    events: Vec<Event>,
    /// `None` while nobody leads.
    orders: Option<mpsc::UnboundedSender<Order>>,
    crash: Option<Crash>,
}

impl Log {
    fn take_over(self: &Arc<Self>, crash: Option<Crash>) -> Link {
        let (mut state, (sender, orders)) = (self.0.lock(), mpsc::unbounded_channel());
        (state.orders, state.crash) = (Some(sender), crash);
        state.apply(Change::TakeOver);
        Link {
            notes: state.fleet.notes().clone(),
            containers: state.fleet.containers().values().map(|held| held.grant.clone()).collect(),
            orders,
            job_managers: watch::channel(Vec::new()).1,
            journal: self.clone(),
        }
    }
}

impl State {
    fn apply(&mut self, change: Change) {
        for effect in self.fleet.apply(Tenure::default(), change).unwrap() {
            if let (Effect::Order(order), Some(orders)) = (effect, &self.orders) {
                orders.send(order).unwrap();
            }
        }
    }
}

#[async_trait]
impl Journal for Log {
    async fn commit(&self, report: Report) -> Result<(), LeadershipLost> {
        let mut state = self.0.lock();
        let crash = state.crash.filter(|(Crash::Before(hits) | Crash::After(hits))| hits(&report));
        state.orders.take_if(|_| crash.is_some());
        if !matches!(crash, Some(Crash::Before(_))) {
            state.events.extend_from_slice(&report.events);
            state.apply(Change::Report(report));
        }
        crash.map_or(Ok(()), |_| Err(LeadershipLost))
    }

    fn explain_wait(&self, _reason: Option<String>) {}
}

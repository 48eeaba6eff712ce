//! Tests of the local driver with a real fleet, and shell scripts as workers.

use std::{
    ffi::OsString,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::sync::mpsc;

use super::*;
use crate::{
    fleet::{Change, Effect, Fleet, Phase},
    system::Journal,
    testing::*,
};

/// A journal that applies reports at once, as a standalone JobManager does.
struct Leader {
    fleet: watch::Sender<Fleet>,
    orders: mpsc::UnboundedSender<Order>,
    retired: Mutex<Vec<String>>,
}

impl Leader {
    fn start(program: &str, script: &str, fleet: Fleet) -> (Arc<Self>, Arc<LocalProcesses>) {
        let arguments = ["-c", script, "worker"].map(OsString::from).into();
        let stop_timeout = Duration::from_secs(10);
        let config =
            ProcessConfig { program: program.into(), arguments, environment: Vec::new(), stop_timeout };
        let system = Arc::new(LocalProcesses::new(config, "host:1", Orphans::Stop));
        let containers = fleet.containers().values().map(|held| held.grant.clone()).collect();
        let (sender, orders) = mpsc::unbounded_channel();
        let leader =
            Arc::new(Self { fleet: watch::Sender::new(fleet), orders: sender, retired: Mutex::default() });
        leader.apply(Change::TakeOver);
        let (job_managers, journal) = (watch::channel(hosts("other:2")).1, leader.clone());
        let link = Link { notes: BTreeMap::new(), containers, orders, job_managers, journal };
        let driver = system.clone();
        tokio::spawn(async move { driver.lead(link).await });
        (leader, system)
    }

    fn apply(&self, change: Change) {
        self.fleet.send_modify(|fleet| {
            for effect in fleet.apply(fleet.tenure(), change).unwrap() {
                match effect {
                    Effect::Order(order) => self.orders.send(order).unwrap(),
                    Effect::Retired { reason, .. } => self.retired.lock().unwrap().push(reason),
                    _ => {}
                }
            }
        });
    }

    async fn until_running(&self, count: usize) {
        let phases = |fleet: &Fleet| fleet.containers().values().map(|held| held.phase).collect::<Vec<_>>();
        let mut fleet = self.fleet.subscribe();
        let settled =
            fleet.wait_for(|fleet| fleet.asks().is_empty() && phases(fleet) == vec![Phase::Running; count]);
        tokio::time::timeout(Duration::from_secs(180), settled).await.unwrap().unwrap();
    }
}

#[async_trait]
impl Journal for Leader {
    async fn commit(&self, report: Report) -> Result<(), LeadershipLost> {
        self.apply(Change::Report(report));
        Ok(())
    }

    fn explain_wait(&self, _: Option<String>) {}
}

#[tokio::test]
async fn processes_run_until_they_are_released_or_the_system_stops() {
    let (leader, system) = Leader::start("/bin/sh", "exec sleep 600", Fleet::default());
    leader.apply(ask(&[(SMALL, ""); 2]));
    leader.until_running(2).await;
    leader.apply(release(&format!("{}1", system.prefix)));
    leader.until_running(1).await;
    system.stop().await;
    leader.until_running(0).await;
}

#[tokio::test]
async fn a_failure_is_reported_with_its_reason() {
    let script = r#"case "$*" in *resource-id=local-*Slots=2*size=200b*host:1,other:2) exit 7;; esac"#;
    for (program, expected) in [("/bin/sh", "exit status: 7"), ("/missing", "from `/missing`: No such file")]
    {
        let (leader, _) = Leader::start(program, script, Fleet::default());
        leader.apply(ask(&[(SMALL, "")]));
        leader.until_running(0).await;
        let reasons = leader.retired.lock().unwrap().concat();
        assert!(reasons.contains(expected), "{reasons}");
    }
}

#[tokio::test]
async fn a_launch_that_another_leader_began_is_not_repeated() {
    let mut fleet = Fleet::default();
    for change in [ask(&[(SMALL, "")]), granted("local-other-1", "localhost", SMALL)] {
        fleet.apply(fleet.tenure(), change).unwrap();
    }
    let (leader, _) = Leader::start("/bin/sh", "exec sleep 600", fleet);
    leader.until_running(0).await;
}

#[tokio::test]
async fn the_workers_of_an_earlier_process_have_ended_with_it() {
    let mut fleet = Fleet::default();
    let events = vec![Event::Started(ContainerId("local-other-1".to_owned()))];
    let started = Change::Report(Report { events, ..Report::default() });
    for change in [ask(&[(SMALL, "")]), granted("local-other-1", "localhost", SMALL), started] {
        fleet.apply(fleet.tenure(), change).unwrap();
    }
    let (leader, _) = Leader::start("/bin/sh", "exec sleep 600", fleet);
    leader.until_running(0).await;
    assert_eq!(*leader.retired.lock().unwrap(), ["its JobManager was restarted"]);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_orphan_gets_sigterm() {
    use std::os::unix::process::ExitStatusExt as _;

    let runtime = tokio::runtime::Handle::current();
    // To the kernel, the parent is the spawning thread.
    let parent = std::thread::spawn(move || {
        let _entered = runtime.enter();
        let mut command = tokio::process::Command::new("sleep");
        command.arg("60");
        child::spawn(command, Orphans::Stop).unwrap()
    });
    assert_eq!(parent.join().unwrap().wait().await.unwrap().signal(), Some(libc::SIGTERM));
}

#[test]
fn workers_are_a_number_or_a_range() {
    assert_eq!("3".parse(), Ok(Workers { min: 3, max: 3 }));
    assert_eq!("0..8".parse(), Ok(Workers { min: 0, max: 8 }));
    for wrong in ["", "-1", "..8", "2..", "3..2", "1..=2", "many"] {
        assert_eq!(wrong.parse::<Workers>(), Err(InvalidWorkers), "{wrong}");
    }
}

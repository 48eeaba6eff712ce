//! The simulated processes: real JobManagers, and workers that use the real `leader_link` with simulated
//! tasks.

use std::{net::Ipv4Addr, path::PathBuf, sync::Arc, time::Duration};

use rand::RngExt as _;
use thalweg_deploy::{
    scaler::Policy,
    system::{Role, Shape},
};
use thalweg_graph::{Options, Term, WorkerId};
use thalweg_rpc::Security;
use thalweg_scheduler::{
    Environment, JobManager, JobManagerConfig, LogLimits, Login, MemberAddress, MemberConfig,
    clock::Timestamp,
};
use turmoil::net::TcpListener;

use crate::{
    containers::Pool,
    disk::SimDisk,
    ending::ShutdownSignals,
    event::Event,
    leader_link::{self, LeaderLink},
    network::{SimListener, SimNetwork},
    plan::SimPlanner,
    storage::Storage,
    task_table::TaskTable,
    world::World,
};

/// The number of JobManagers.
pub const MEMBERS: u64 = 3;
/// The number of workers.
pub const WORKERS: u32 = 3;
/// The number of slots per worker.
const SLOTS: u32 = 2;
/// The size of a worker.
pub const SHAPE: Shape = Shape { role: Role::Worker, slots: SLOTS, memory_bytes: 1 << 30 };
/// How often a host checks whether to start or kill a container.
const NODE_INTERVAL: Duration = Duration::from_millis(20);
/// Short enough that some drains run out of time.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const PORT: u16 = 8081;
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);

/// Small limits, so that a run takes several snapshots and a member needs one after even a short absence.
const LOG: LogLimits = LogLimits { snapshot_every: 40, kept: 10 };

/// The checkpoint directory of all jobs.
pub const CHECKPOINTS: &str = "sim:///checkpoints";
/// Short intervals and timeouts keep a run short.
const OPTIONS: &[(&str, &str)] = &[
    ("heartbeat.interval", "300 ms"),
    ("heartbeat.timeout", "1500 ms"),
    ("execution.checkpointing.interval", "300 ms"),
    ("execution.checkpointing.timeout", "2 s"),
    ("execution.checkpointing.tolerable-failed-checkpoints", "3"),
    ("execution.checkpointing.dir", CHECKPOINTS),
    ("execution.checkpointing.num-retained", "2"),
    ("execution.checkpointing.externalized-checkpoint-retention", "NO_EXTERNALIZED_CHECKPOINTS"),
    ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
    ("restart-strategy.exponential-delay.max-backoff", "500 ms"),
    ("restart-strategy.exponential-delay.attempts-before-reset-backoff", "1000000"),
    ("slow-task-detector.execution-time.baseline-lower-bound", "100 ms"),
    ("resourcemanager.taskmanager-timeout", "700 ms"),
    ("resourcemanager.taskmanager-registration.timeout", "2 s"),
    ("resourcemanager.host-exclusion", "3 s"),
];

/// Returns a JobManager's host name.
pub fn job_manager_host(member: u64) -> String {
    format!("jm-{member}")
}

/// Returns a worker's host name.
pub fn worker_host(number: u32) -> String {
    format!("worker-{number}")
}

/// Returns the `host:port` of a JobManager's control port.
pub fn address(member: u64) -> String {
    format!("{}:{PORT}", job_manager_host(member))
}

/// Returns the id of the member at `address`, or 0 if there is none.
pub fn member_at(address: &str) -> u64 {
    (1..=MEMBERS).find(|member| self::address(*member) == address).unwrap_or(0)
}

fn wall_clock() -> Timestamp {
    Timestamp(turmoil::since_epoch().unwrap_or_default().as_millis() as u64)
}

fn members() -> Vec<MemberAddress> {
    (1..=MEMBERS).map(|member| MemberAddress { member, address: address(member) }).collect()
}

/// Runs a JobManager process until it fails or is shut down.
pub async fn job_manager(world: World, member: u64, disk: SimDisk, pool: Option<Pool>) -> turmoil::Result {
    let host = job_manager_host(member);
    let incarnation = world.next_incarnation(&host);
    world.record(Event::Started { host: host.clone() });
    let why = match serve(&world, member, incarnation, disk, pool).await {
        Ok(()) => "shutdown was requested".to_owned(),
        Err(error) => format!("{error:#}"),
    };
    world.record(Event::Stopped { host, why });
    Ok(())
}

async fn serve(
    world: &World,
    member: u64,
    incarnation: u32,
    disk: SimDisk,
    pool: Option<Pool>,
) -> anyhow::Result<()> {
    let quorum = MemberConfig {
        member,
        members: members(),
        folder: PathBuf::from("quorum"),
        election_timeout: ELECTION_TIMEOUT,
        log: LOG,
    };
    let config = JobManagerConfig {
        options: OPTIONS.iter().copied().collect::<Options>(),
        quorum: Some(quorum),
        security: Security { network: Arc::new(SimNetwork::default()), ..Security::default() },
        login: Login::Nobody,
        environment: Environment { disk: Arc::new(disk), wall_clock },
        ..JobManagerConfig::default()
    };
    let policy =
        Policy { worker: SHAPE, slots_max: WORKERS * SLOTS, ..Policy::from_options(&config.options)? };
    let storage = Arc::new(Storage::new(world.clone(), member, incarnation));
    let manager =
        JobManager::start(config, Arc::new(SimPlanner(world.clone())), storage.clone(), storage).await?;
    if let Some(pool) = pool {
        manager.manage_containers(Arc::new(pool), policy).await;
    }
    if let Some(quorum) = manager.quorum() {
        let (world, mut leadership) = (world.clone(), quorum.leadership());
        tokio::spawn(async move {
            let mut recorded = None;
            loop {
                let seen = leadership.borrow_and_update().clone();
                if seen.leads && recorded != Some(seen.term) {
                    recorded = Some(seen.term);
                    world.record(Event::Leads { member, term: Term(seen.term) });
                }
                if leadership.changed().await.is_err() {
                    return;
                }
            }
        });
    }
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    manager.serve(SimListener(listener)).await?;
    Ok(())
}

/// Runs a worker process until its leader stops or rejects it. With a `pool`, it runs in a container.
pub async fn worker(world: World, number: u32, pool: Option<Pool>) -> turmoil::Result {
    let host = worker_host(number);
    let incarnation = world.next_incarnation(&host);
    world.record(Event::Started { host: host.clone() });
    let why = match pool {
        None => work(&world, &host, WorkerId(format!("w{number}.{incarnation}"))).await,
        Some(pool) => work_in_container(&world, &host, &pool).await,
    };
    world.worker_ended(&host);
    world.record(Event::Stopped { host, why });
    Ok(())
}

/// Waits for a container to be launched on `host`, and runs its worker for as long as it exists.
async fn work_in_container(world: &World, host: &str, pool: &Pool) -> String {
    pool.restarted(host);
    let container = loop {
        match pool.start_on(host) {
            Some(container) => break container,
            None => tokio::time::sleep(NODE_INTERVAL).await,
        }
    };
    let killed = async {
        while pool.lets_run(host, &container) {
            tokio::time::sleep(NODE_INTERVAL).await;
        }
    };
    tokio::select! {
        why = work(world, host, container.worker()) => why,
        () = killed => "its container has ended".to_owned(),
    }
}

/// Runs a worker and returns why it stopped.
async fn work(world: &World, host: &str, worker: WorkerId) -> String {
    let sigterm = world.worker_started(host, worker.clone());
    world.record(Event::Offers { worker: worker.clone(), slots: SLOTS });
    let network = Arc::new(SimNetwork::default());
    let tasks = Arc::new(TaskTable::new(world.clone(), worker.clone(), network.clone()));
    let registration = leader_link::introduction(
        worker.clone(),
        host.to_owned(),
        format!("{host}:1"),
        SLOTS,
        SHAPE.memory_bytes,
    );
    // The real process id would differ between runs. It is only displayed, so any value will do.
    let registration = thalweg_rpc::Registration { pid: 1, ..registration };
    // Workers of one cluster may list the JobManagers in different orders.
    let turn = world.generator(&format!("addresses of {worker}")).random_range(0..MEMBERS);
    let addresses = (0..MEMBERS).map(|next| address((turn + next) % MEMBERS + 1)).collect();
    let link = LeaderLink::Remote { addresses };
    let ending = ShutdownSignals::default();
    let on_sigterm = ending.clone();
    tokio::spawn(async move {
        sigterm.cancelled().await;
        on_sigterm.drain_for(DRAIN_TIMEOUT);
    });
    let security = Security { network, ..Security::default() };
    let stopped = leader_link::run_until(link, security, registration, tasks, ending).await;
    format!("{stopped:?}")
}

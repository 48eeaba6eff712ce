//! Assembles a JobManager from the dispatcher, the REST server, the worker gateway and, for high
//! availability, a member of the quorum (the JobManagers' Raft group). The command line starts one, either
//! embedded or as a process of its own. REST, worker sessions and Raft all share one *control port*.

use std::{io, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use thalweg_graph::{
    Options,
    options::{self, InvalidValue},
};
use thalweg_rpc::{Security, Session, ToLeader, ToWorker};
use tokio::{
    net::TcpListener,
    sync::{mpsc, oneshot, watch},
};
use tokio_util::sync::CancellationToken;

use thalweg_deploy::{
    Container, Deployment, Orphans, Process, ProcessConfig,
    local::{LocalProcesses, Workers},
    scaler::Policy,
    system::ContainerSystem,
};

use crate::{
    access::{
        Access, Login,
        groups::{GroupCache, GroupMapping},
        kerberos::Kerberos,
        revoked_tokens::RevokedTokenStore,
    },
    artifact_store::{
        ArtifactStore, SharedArtifacts,
        executables::{ExecutableFolder, ExecutableStore},
    },
    audit::{self, AuditLog},
    checkpoint_storage::CheckpointStorage,
    clock::Clock,
    committer::Committer,
    dispatcher::{
        DispatcherHandle,
        cluster::{Cluster, WorkerSettings},
        driver::{self, Driver},
        input::Input,
        plan_memory::PlanMemory,
        restored_state,
    },
    environment::Environment,
    graph_store::GraphStore,
    history::History,
    log_ring::LogRing,
    memory_budget::share_bytes,
    notifier::{NoNotifier, Notifier},
    planner::Planner,
    quorum::{
        self, MemberConfig, MemberId, Proposals, Proposer, Quorum, QuorumMember,
        backup::{self, Journal},
        member::BackupWriter,
    },
    rest::{
        self, Api,
        dashboard::{self, ApplicationLinks, Dashboard, PageFiles},
        disposal::Disposals,
        limits::Times,
        route::Route,
        serve::{Connections, Listener},
    },
    result_store::ResultStore,
    sensor::OptionalSensor,
    token_issuer::TokenIssuer,
    worker_gateway::WorkerGateway,
};

/// Capacity of the inbox of the driver, the dispatcher's event loop. Senders wait while it is full.
const INBOX_CAPACITY: usize = 4096;
/// How long a disconnected worker has to reconnect before its tasks restart elsewhere. It is short because a
/// live worker reconnects within milliseconds, and a killed one never does.
const SESSION_GRACE: Duration = Duration::from_millis(50);

/// How long a stopping leader waits for the quorum to record that it was not lost while planning.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(2);

/// How often a starting sole voter checks whether it leads.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The settings and optional stores that a JobManager starts with.
#[derive(Debug, Clone, Default)]
pub struct JobManagerConfig {
    /// The cluster's options. A job may override the job-level ones.
    pub options: Options,
    /// Its quorum membership. With `None` it runs standalone and loses its jobs when it stops.
    pub quorum: Option<MemberConfig>,
    /// How it and the cluster's other processes authenticate each other.
    pub security: Security,
    /// Which callers must log in on the control port.
    pub login: Login,
    /// Lets callers log in by Kerberos. All callers must then log in, whatever `login` says.
    pub kerberos: Option<Kerberos>,
    /// The most recent log lines, which are served over REST.
    pub log: LogRing,
    /// The local disk and the wall clock.
    pub environment: Environment,
    /// The archive of ended jobs, if one is configured.
    pub history: Option<History>,
    /// Quorum only: stores job graphs that are too large for the log.
    pub graphs: Option<Arc<GraphStore>>,
    /// Quorum only: stores uploaded artifacts where every leader can read them.
    pub artifacts: Option<SharedArtifacts>,
    /// Quorum only: keeps revoked tokens out of a restored copy of its directory.
    pub revoked_tokens: Option<RevokedTokenStore>,
    /// Quorum only: the online backup, from which a new quorum continues.
    pub backup: Option<backup::Store>,
    /// Stores uploaded executables where every leader and worker can read them.
    pub executables: Option<Arc<dyn ExecutableFolder>>,
    /// Gives the groups that the rules name. With `None`, there are none.
    pub groups: Option<Arc<dyn GroupMapping>>,
    /// Looks for the data that schedules wait for.
    pub sensing: OptionalSensor,
    /// Set if jobs run as their owners.
    pub token_issuer: Option<Arc<dyn TokenIssuer>>,
    /// Delivers the notices of schedules. With `None`, a schedule that names a target is refused.
    pub notifier: Option<Arc<dyn Notifier>>,
    /// The web page that it serves at `/`.
    pub page: PageFiles,
}

/// Why a JobManager could not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    InvalidOption(#[from] InvalidValue),
    #[error(transparent)]
    Audit(#[from] audit::Error),
    #[error(transparent)]
    Quorum(#[from] quorum::member::Error),
}

/// Why local workers could not start.
#[derive(Debug, thiserror::Error)]
pub enum LocalWorkersError {
    #[error(transparent)]
    InvalidOption(#[from] InvalidValue),
    #[error(transparent)]
    Deploy(#[from] thalweg_deploy::Error),
}

/// A running JobManager. It runs until [`stop`](Self::stop) is called, or until it and all its dispatcher
/// handles are dropped.
pub struct JobManager {
    api: Api,
    further_routes: Mutex<Vec<Route>>,
    dashboard: Arc<Dashboard>,
    deployments: Mutex<Vec<Arc<dyn Deployment>>>,
    /// Whether no other JobManager is expected to take over from it.
    is_alone: bool,
}

impl JobManager {
    /// Starts a JobManager. Must be called inside a tokio runtime.
    pub fn start(
        config: JobManagerConfig,
        planner: Arc<dyn Planner>,
        committer: Arc<dyn Committer>,
        storage: Arc<dyn CheckpointStorage>,
    ) -> BoxFuture<'static, Result<JobManager, Error>> {
        Box::pin(async move {
            let is_alone = config.quorum.is_none();
            Self::assemble(config, is_alone, planner, committer, storage).await
        })
    }

    /// Like [`start`](Self::start), for a JobManager whose quorum of one only serves to outlive a restart.
    /// Its local workers end with it, and other workers keep the address that they were given for it.
    pub fn start_alone(
        config: JobManagerConfig,
        planner: Arc<dyn Planner>,
        committer: Arc<dyn Committer>,
        storage: Arc<dyn CheckpointStorage>,
    ) -> BoxFuture<'static, Result<JobManager, Error>> {
        Box::pin(async move { Self::assemble(config, true, planner, committer, storage).await })
    }

    async fn assemble(
        config: JobManagerConfig,
        is_alone: bool,
        planner: Arc<dyn Planner>,
        committer: Arc<dyn Committer>,
        storage: Arc<dyn CheckpointStorage>,
    ) -> Result<JobManager, Error> {
        let JobManagerConfig {
            options,
            quorum,
            security,
            login,
            kerberos,
            log,
            history,
            graphs,
            revoked_tokens,
            artifacts,
            backup,
            executables,
            groups,
            notifier,
            environment,
            sensing,
            token_issuer,
            page,
        } = config;
        // A client sends its ticket only when asked, so a local user would be an administrator without a name.
        let login = if kerberos.is_some() { Login::Everybody } else { login };
        let notifier = notifier.unwrap_or_else(|| Arc::new(NoNotifier));
        let workers = WorkerSettings {
            heartbeat_interval: options.get(&options::HEARTBEAT_INTERVAL)?,
            heartbeat_timeout: options.get(&options::HEARTBEAT_TIMEOUT)?,
            session_grace: SESSION_GRACE,
            queues: Arc::new(options.get(&options::JOB_QUEUES)?),
        };
        let ended_max = options.get(&options::JOB_STORE_MAX)?;
        let audit = AuditLog::open(&options)?.map(Arc::new);
        let artifacts = Arc::new(ArtifactStore::open(&options, artifacts)?);
        let clock = Clock::start_at((environment.wall_clock)());
        let results = Arc::new(result_store(clock, &options)?);
        let (inputs, inbox) = mpsc::channel(INBOX_CAPACITY);
        let member = quorum.as_ref().map_or(MemberId::default(), |quorum| quorum.member);
        let cluster = Cluster::new(workers, member, ended_max).with_impersonation(token_issuer.is_some());
        let (to_quorum, proposals) = match &quorum {
            None => (Quorum::Alone, None),
            Some(_) => {
                let (proposer, proposals) = Proposer::pair();
                (Quorum::Member(proposer), Some(proposals))
            }
        };
        let (to_access, tokens) = watch::channel(Arc::default());
        if let Some(revoked_tokens) = revoked_tokens.clone() {
            tokio::spawn(revoked_tokens.record(tokens.clone()));
        }
        let settings = driver::Settings {
            kerberos_admins: kerberos.as_ref().map(|it| it.admins.clone()).unwrap_or_default(),
            options: options.clone(),
            open_jobs_max: options.get(&options::OPEN_JOBS_MAX)? as usize,
            plan_memory: PlanMemory::new(share_bytes(&options)?, &options),
            clock,
            wall_clock: environment.wall_clock,
        };
        let services = driver::Services {
            groups: Arc::new(GroupCache::new(groups)),
            planner: planner.clone(),
            committer,
            sensing: sensing.clone(),
            notifier: notifier.clone(),
            storage: storage.clone(),
            graphs,
            history: history.clone(),
            results: results.clone(),
            audit: audit.clone(),
        };
        let journal = backup.map(|store| Arc::new(Journal::new(store)));
        let channels = driver::Channels {
            inbox: inputs.downgrade(),
            journal: journal.clone(),
            quorum: to_quorum,
            tokens: to_access,
        };
        tokio::spawn(Driver::new(cluster, settings, services, channels).run(inbox));
        let quorum = match quorum.zip(proposals) {
            None => None,
            Some((config, proposals)) => Some(
                join_quorum(
                    config,
                    is_alone,
                    security.clone(),
                    &environment,
                    proposals,
                    inputs.clone(),
                    storage.clone(),
                    revoked_tokens.clone(),
                    journal,
                )
                .await?,
            ),
        };
        let gateway = WorkerGateway::new(inputs.clone(), results.clone(), token_issuer);
        let dispatcher = DispatcherHandle {
            inputs,
            results,
            history,
            container_system: Arc::default(),
            caller: None,
            audit: audit.clone(),
        };
        if let Some(sensor) = &sensing.0 {
            sensor.use_catalogs(dispatcher.rehearsal());
        }
        let api = Api {
            dispatcher,
            quorum,
            security,
            access: Arc::new(Access { login, tokens, revoked_tokens }),
            audit,
            gateway,
            kerberos: kerberos.map(Arc::new),
            executables: ExecutableStore::new(&options, executables)?,
            options: Arc::new(options),
            planner,
            sensing,
            storage,
            notifier,
            disposals: Disposals::default(),
            artifacts,
            log,
            wall_clock: environment.wall_clock,
            stop: CancellationToken::new(),
        };
        Ok(JobManager {
            api,
            dashboard: Arc::new(Dashboard::new(page)),
            further_routes: Mutex::default(),
            deployments: Mutex::default(),
            is_alone,
        })
    }

    /// If it is its quorum's only voter, waits until it leads and records its configured address. Otherwise
    /// returns at once, because an election needs the control port.
    pub async fn lead_if_sole_voter(&self) -> Result<(), quorum::member::Error> {
        let Some(member) = self.quorum() else { return Ok(()) };
        if !member.votes_alone().await? {
            return Ok(());
        }
        while self.api.dispatcher.overview().await.is_err() {
            if let Ok(why) = tokio::time::timeout(READY_POLL_INTERVAL, member.failed()).await {
                return Err(quorum::member::Error::Stopped(why));
            }
        }
        match member.config().itself() {
            Some(itself) => member.add(itself.clone()).await,
            None => Ok(()),
        }
    }

    /// Returns a handle for submitting and inspecting jobs.
    pub fn dispatcher(&self) -> DispatcherHandle {
        self.api.dispatcher.clone()
    }

    /// Returns the login policy and the current tokens.
    pub fn access(&self) -> Arc<Access> {
        self.api.access.clone()
    }

    /// Returns the buffer of recent log lines that is served over REST.
    pub fn log(&self) -> LogRing {
        self.api.log.clone()
    }

    /// Serves a worker's session. The worker may be in this process or connected through the control port.
    pub fn attach_worker(&self, session: Session<ToWorker, ToLeader>) {
        self.api.gateway.attach(session);
    }

    /// Adds routes to the control port, with the same checks as its own. Call it before [`serve`](Self::serve).
    pub fn add_routes(&self, routes: Vec<Route>) {
        self.further_routes.lock().extend(routes);
    }

    /// Serves REST and worker sessions on the control port until shutdown is requested. Returns an error if
    /// the quorum member fails.
    pub async fn serve(&self, listener: impl Listener) -> io::Result<()> {
        self.serve_with_limits(listener, Connections::default(), Times::default()).await
    }

    /// Like `serve`, with explicit connection limits and timeouts.
    pub(crate) async fn serve_with_limits(
        &self,
        listener: impl Listener,
        connections: Connections,
        times: Times,
    ) -> io::Result<()> {
        let routes = rest::routes(self.api.clone(), self.further_routes.lock().clone(), times);
        let routes = dashboard::with_page(routes, &self.api, &self.dashboard, times);
        let security = self.api.security.clone();
        let serving = rest::serve::serve(listener, routes, connections, security, self.api.stop.clone());
        let serving = self.dashboard.sample_during(&self.api.dispatcher, serving);
        let serving = async {
            serving.await.map_err(|error: io::Error| {
                io::Error::new(error.kind(), format!("the control port failed: {error}"))
            })
        };
        match &self.api.quorum {
            None => serving.await,
            Some(quorum) => tokio::select! {
                served = serving => served,
                why = quorum.failed() => Err(io::Error::other(format!("the quorum's member has failed: {why}"))),
            },
        }
    }

    /// Returns the routes of a port that shows the web page to every caller, with the role `read`. Its charts
    /// have data while the control port is served.
    pub fn read_only_routes(&self, links: ApplicationLinks) -> axum::Router {
        dashboard::read_only_routes(&self.api, &self.dashboard, Some(links))
    }

    /// Serves the read-only web page in place of the control port, until the future is dropped.
    pub fn serve_read_only(&self, listener: TcpListener) -> impl Future<Output = io::Result<()>> + use<> {
        let (api, page) = (self.api.clone(), self.dashboard.clone());
        async move {
            let (routes, stop) = (dashboard::read_only_routes(&api, &page, None), api.stop.child_token());
            let _closes_connections = stop.clone().drop_guard();
            let serving =
                rest::serve::serve(listener, routes, Connections::default(), Security::default(), stop);
            page.sample_during(&api.dispatcher, serving).await
        }
    }

    /// Returns its quorum member, or `None` if it runs standalone.
    pub fn quorum(&self) -> Option<&QuorumMember> {
        self.api.quorum.as_ref()
    }

    /// Starts workers that register with `leader` (`host:port`). They are stopped with this JobManager.
    pub async fn deploy(
        &self,
        deployment: Arc<dyn Deployment>,
        leader: &str,
        workers: u32,
    ) -> Result<Vec<Container>, thalweg_deploy::Error> {
        let started = deployment.start_workers(leader, workers).await?;
        self.deployments.lock().push(deployment);
        Ok(started)
    }

    /// Starts and releases containers in `system` as jobs need them, whenever this JobManager leads.
    ///
    /// # Panics
    /// If it already has a container system.
    pub async fn manage_containers(&self, system: Arc<dyn ContainerSystem>, policy: Policy) {
        let dispatcher = &self.api.dispatcher;
        assert!(
            dispatcher.container_system.set(system.clone()).is_ok(),
            "a JobManager has one container system"
        );
        // An error means that the dispatcher has stopped.
        let _ = dispatcher.inputs.send(Input::ManageContainers(system, policy)).await;
    }

    /// Runs workers as child processes that register with `leader` (`host:port`).
    ///
    /// A fixed number starts now, even on a follower. A range becomes this JobManager's container system: it
    /// counts the whole cluster's elastic workers, and only the leader starts any.
    pub async fn start_local_workers(
        &self,
        config: ProcessConfig,
        leader: &str,
        workers: Workers,
    ) -> Result<(), LocalWorkersError> {
        let orphans = if self.is_alone { Orphans::Stop } else { Orphans::Keep };
        if workers.min == workers.max {
            self.deploy(Arc::new(Process::new(config).with_orphans(orphans)), leader, workers.min).await?;
        } else {
            let policy = workers.policy(&self.api.options)?;
            self.manage_containers(Arc::new(LocalProcesses::new(config, leader, orphans)), policy).await;
        }
        Ok(())
    }

    /// Shuts down: stops the workers that must not outlive it and closes all sessions. Pending requests fail
    /// with `Stopped`.
    pub async fn stop(&self) {
        self.api.stop.cancel();
        // Otherwise the other members go on, and keep the lease.
        if let Some(quorum) = self.quorum().filter(|quorum| quorum.status().members.len() == 1) {
            quorum.release_backup().await;
        }
        let deployments = std::mem::take(&mut *self.deployments.lock());
        for deployment in deployments {
            if let Err(error) = deployment.stop_all().await {
                tracing::warn!(%error, deployment = deployment.name(), "a worker may be left behind");
            }
        }
        if let Some(system) = self.api.dispatcher.container_system.get() {
            system.stop().await;
        }
        if let Some(quorum) = &self.api.quorum {
            // A follower has nothing to withdraw, and a leader without a majority counts as lost.
            let _ = tokio::time::timeout(WITHDRAWAL_TIMEOUT, self.api.dispatcher.withdraw_plannings()).await;
            quorum.stop().await;
        }
        let (stopped, done) = oneshot::channel();
        if self.api.dispatcher.inputs.send(Input::Stop(stopped)).await.is_ok() {
            // An error means that the driver has already stopped.
            let _ = done.await;
        }
        if let Some(history) = &self.api.dispatcher.history {
            history.stop().await;
        }
    }
}

/// Starts the quorum member, and forwards its state requests and leadership changes to the driver.
async fn join_quorum(
    config: MemberConfig,
    is_alone: bool,
    security: Security,
    environment: &Environment,
    proposals: Proposals,
    inputs: mpsc::Sender<Input>,
    storage: Arc<dyn CheckpointStorage>,
    revoked_tokens: Option<RevokedTokenStore>,
    journal: Option<Arc<Journal>>,
) -> Result<QuorumMember, quorum::member::Error> {
    let (to_state, mut from_quorum) = mpsc::channel(1);
    let to_dispatcher = inputs.clone();
    tokio::spawn(async move {
        while let Some(request) = from_quorum.recv().await {
            if to_dispatcher.send(Input::Quorum(request)).await.is_err() {
                return;
            }
        }
    });
    let member = QuorumMember::start(config, security, environment, to_state.clone(), proposals).await?;
    let mut leadership = member.leadership();
    let own = member.clone();
    let wall_clock = environment.wall_clock;
    tokio::spawn(async move {
        let mut writer: Option<BackupWriter> = None;
        loop {
            let mut seen = leadership.borrow_and_update().clone();
            if let Some(former) = writer.take_if(|writer| !seen.leads || writer.term != seen.term) {
                former.stop().await;
            }
            if seen.leads {
                let preparing = async {
                    if let Some(journal) = &journal {
                        let start =
                            || BackupWriter::start(&own, seen.term, journal.clone(), to_state.clone());
                        writer.get_or_insert_with(start).ready().await;
                    }
                    restored_state::update(&own, &inputs, &*storage, revoked_tokens.as_ref(), wall_clock())
                        .await;
                };
                tokio::select! {
                    biased;
                    () = preparing => {}
                    changed = leadership.changed() => if changed.is_ok() { continue } else { break },
                }
            }
            // Workers would switch to this address, which is only a guess behind a port mapping.
            if is_alone && seen.members.len() == 1 {
                seen.members.clear();
            }
            if inputs.send(Input::Leadership(seen)).await.is_err() || leadership.changed().await.is_err() {
                break;
            }
        }
        if let Some(writer) = writer {
            writer.stop().await;
        }
    });
    Ok(member)
}

/// Creates a store that spills to the first configured temporary directory, or else to the system's.
fn result_store(clock: Clock, options: &Options) -> Result<ResultStore, InvalidValue> {
    let folder = options.tmp_dirs()?.into_iter().next().unwrap_or_else(std::env::temp_dir);
    Ok(ResultStore::new(clock, options.get(&options::RESULT_TTL)?, folder, share_bytes(options)?))
}

#[cfg(test)]
mod tests;

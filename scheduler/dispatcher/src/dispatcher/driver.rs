//! The dispatcher's event loop. It feeds inputs to the [`Cluster`] state machine and performs the resulting
//! effects.
//!
//! The loop awaits only its inbox and the next deadline. Anything slow runs in a separate task, which sends
//! its result back as another input.

mod effects;
mod requests;

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroUsize,
    sync::Arc,
    time::Duration,
};

use thalweg_deploy::{fleet::Change, system::LeadershipLost};
use thalweg_graph::{JobId, Options, Term};
use thalweg_scheduler_core::{
    access::{Tokens, groups::GroupCache},
    audit::AuditLog,
    checkpoint_storage::CheckpointStorage,
    clock::{Clock, Timestamp},
    committer::Committer,
    graph_store::GraphStore,
    history::History,
    planner::Planner,
    view::JobProgress,
};
use thalweg_scheduler_quorum::quorum::{
    Command, Leadership, MemberId, ProposalCallback, ProposalError, Quorum, ToState, backup::Journal,
};
use thalweg_scheduler_schedules::{notifier::Notifier, sensor::OptionalSensor};
use tokio::{
    sync::{Semaphore, mpsc, watch},
    time::Instant,
};

use super::{
    Error,
    caller::AccessState,
    cluster::{Cluster, SessionId},
    deliveries::Deliveries,
    fence::LeaderFence,
    input::{Input, Outbox},
    large_graphs,
    plan_memory::PlanMemory,
    rescale, schedule_runs,
    script::{self, resumption::Plannings},
    system_task::SystemTask,
    write_ahead::WriteAhead,
};
use crate::result_store::ResultStore;

/// The fixed term of a JobManager without high availability.
const STANDALONE_TERM: Term = Term(1);
/// Most inputs handled in one iteration of the loop.
const INPUT_BATCH_MAX: usize = 512;
/// Minimum time between two progress updates of a job, unless its status changes.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// Longest sleep while waiting for a schedule, because the wall clock may be adjusted meanwhile.
const WALL_CLOCK_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The state owned by the dispatcher's task.
pub struct Driver {
    pub(super) cluster: Cluster,
    pub(super) clock: Clock,
    /// Used for schedules, which follow calendar time.
    pub(super) wall_clock: fn() -> Timestamp,
    pub(super) options: Options,
    pub(super) planner: Arc<dyn Planner>,
    /// Limits how many statements are planned concurrently, so that planning leaves a core for other work.
    pub(super) planning: Arc<Semaphore>,
    /// Has a new leader resume scripts one at a time.
    pub(super) resuming: Arc<Semaphore>,
    pub(super) plannings: Plannings,
    /// Limit on jobs that are waiting or running.
    pub(super) open_jobs_max: usize,
    pub(super) plan_memory: PlanMemory,
    pub(super) results: Arc<ResultStore>,
    pub(super) audit: Option<Arc<AuditLog>>,
    /// Lets background tasks send their results back. It is weak so that the loop ends with the last handle.
    pub(super) inbox: mpsc::WeakSender<Input>,
    quorum: Quorum,
    /// Publishes the current access tokens to the REST server.
    tokens: watch::Sender<Arc<Tokens>>,
    groups: Arc<GroupCache>,
    kerberos_admins: Arc<BTreeSet<String>>,
    leadership: Leadership,
    /// A change ends the work behind every [`LeaderFence`].
    fences: watch::Sender<()>,
    committer: Arc<dyn Committer>,
    sensing: OptionalSensor,
    storage: Arc<dyn CheckpointStorage>,
    /// Stores graphs that are too large for the quorum's log.
    pub(super) graphs: Option<Arc<GraphStore>>,
    pub(super) history: Option<History>,
    system_task: Option<SystemTask>,
    deliveries: Deliveries,
    pub(super) write_ahead: WriteAhead,
    outboxes: BTreeMap<SessionId, Outbox>,
    watchers: BTreeMap<JobId, Watcher>,
    changed: BTreeSet<JobId>,
}

struct Watcher {
    progress: watch::Sender<Arc<JobProgress>>,
    published: Timestamp,
}

/// The options and clocks that a driver runs with.
pub struct Settings {
    /// The users whose Kerberos login has the role `admin`.
    pub kerberos_admins: BTreeSet<String>,
    pub options: Options,
    pub open_jobs_max: usize,
    pub plan_memory: PlanMemory,
    pub clock: Clock,
    pub wall_clock: fn() -> Timestamp,
}

/// The components that plan, commit and store on a driver's behalf.
pub struct Services {
    pub groups: Arc<GroupCache>,
    pub planner: Arc<dyn Planner>,
    pub committer: Arc<dyn Committer>,
    pub sensing: OptionalSensor,
    pub notifier: Arc<dyn Notifier>,
    pub storage: Arc<dyn CheckpointStorage>,
    pub graphs: Option<Arc<GraphStore>>,
    pub history: Option<History>,
    pub results: Arc<ResultStore>,
    pub audit: Option<Arc<AuditLog>>,
}

/// The channels that a driver sends on: to its own inbox, to the quorum and to the REST server.
pub struct Channels {
    pub inbox: mpsc::WeakSender<Input>,
    pub journal: Option<Arc<Journal>>,
    pub quorum: Quorum,
    pub tokens: watch::Sender<Arc<Tokens>>,
}

impl Driver {
    /// Creates a driver, which does nothing until it is run.
    pub fn new(cluster: Cluster, settings: Settings, services: Services, channels: Channels) -> Self {
        let Settings { kerberos_admins, options, open_jobs_max, plan_memory, clock, wall_clock } = settings;
        let Services {
            groups,
            planner,
            committer,
            sensing,
            notifier,
            storage,
            graphs,
            history,
            results,
            audit,
        } = services;
        let Channels { inbox, journal, quorum, tokens } = channels;
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        Self {
            planning: Arc::new(Semaphore::new(cores.saturating_sub(1).max(1))),
            resuming: Arc::new(Semaphore::new(1)),
            plannings: Plannings::default(),
            write_ahead: WriteAhead::new(journal, inbox.clone()),
            open_jobs_max,
            plan_memory,
            quorum,
            tokens,
            groups,
            kerberos_admins: Arc::new(kerberos_admins),
            leadership: Leadership::default(),
            fences: watch::Sender::new(()),
            cluster,
            clock,
            wall_clock,
            options,
            planner,
            results,
            audit,
            inbox,
            committer,
            sensing,
            storage,
            graphs,
            history,
            system_task: None,
            deliveries: Deliveries::new(notifier),
            outboxes: BTreeMap::new(),
            watchers: BTreeMap::new(),
            changed: BTreeSet::new(),
        }
    }

    /// Runs until `Input::Stop` arrives or all senders are dropped.
    pub async fn run(mut self, mut inputs: mpsc::Receiver<Input>) {
        let mut batch = Vec::with_capacity(INPUT_BATCH_MAX);
        if let Quorum::Alone = self.quorum {
            self.cluster.elected(Some(STANDALONE_TERM));
            self.propose(Command::Lead { member: MemberId::default() }, Box::new(|_| {}), self.clock.now());
        }
        loop {
            let deadline = self.deadline().map(|time| self.clock.instant_of(time));
            let deadline = deadline.into_iter().chain(self.schedules_deadline());
            let deadline = deadline.chain(self.write_ahead.deadline(&self.cluster)).min();
            tokio::select! {
                count = inputs.recv_many(&mut batch, INPUT_BATCH_MAX) => if count == 0 { return },
                () = sleep_until(deadline) => {}
            }
            let now = self.clock.now();
            for input in batch.drain(..) {
                if let Input::Stop(stopped) = input {
                    // The caller may have stopped waiting.
                    let _ = stopped.send(());
                    return;
                }
                self.handle_input(input, now);
            }
            if self.cluster.deadline().is_some_and(|at| at <= now) {
                self.cluster.tick(now);
            }
            if self.results.deadline().is_some_and(|at| at <= now) {
                let unread = self.results.expire(now);
                unread.into_iter().for_each(|job| self.cancel_unread(job, now));
            }
            self.write_ahead.check_lease(&mut self.cluster, now);
            self.cluster.attend_schedules((self.wall_clock)());
            self.cluster.poll_conditions((self.wall_clock)());
            self.cluster.scale(now);
            self.propose_pending(now);
            self.instruct_container_system();
            self.perform_effects();
            self.publish_progress(now);
        }
    }

    /// Proposes the cluster's pending commands. Without high availability they apply immediately and may
    /// produce more.
    fn propose_pending(&mut self, now: Timestamp) {
        loop {
            let proposals = self.cluster.take_proposals();
            if proposals.is_empty() {
                return;
            }
            for mut command in proposals {
                schedule_runs::complete_end(self, &mut command);
                // The result can be ignored. A rejection means that the command is obsolete, and lost
                // leadership arrives as a separate input.
                self.propose(command, Box::new(|_| {}), now);
            }
        }
    }

    /// Proposes a command to the quorum. `decided` is called once it has been applied or has failed.
    pub(super) fn propose(&mut self, mut command: Command, decided: ProposalCallback, now: Timestamp) {
        self.plan_memory.count(&mut command, &self.cluster.state);
        match &self.quorum {
            Quorum::Alone => {
                let outcome = self.cluster.apply(command, STANDALONE_TERM, now);
                self.publish_tokens();
                self.instruct_container_system();
                decided(outcome.map_err(ProposalError::Refused));
            }
            Quorum::Member(proposer) => {
                let term = self.cluster.state.term();
                let decided = self.write_ahead.delay(&command, &self.cluster.state, decided);
                large_graphs::propose(self.graphs.as_ref(), proposer, command, term, decided);
            }
        }
    }

    fn deadline(&self) -> Option<Timestamp> {
        let updates = self.changed.iter().filter_map(|job| self.watchers.get(job));
        let updates = updates.map(|watcher| watcher.published.after(PROGRESS_INTERVAL)).min();
        let deadlines =
            [self.cluster.deadline(), self.cluster.scaling_deadline(), self.results.deadline(), updates];
        deadlines.into_iter().flatten().min()
    }

    fn schedules_deadline(&self) -> Option<Instant> {
        let at =
            self.cluster.schedules_deadline().into_iter().chain(self.cluster.polling_deadline()).min()?;
        let wait = Duration::from_millis(at.since_ms((self.wall_clock)()));
        Some(Instant::now() + wait.min(WALL_CLOCK_POLL_INTERVAL))
    }

    fn handle_input(&mut self, input: Input, now: Timestamp) {
        match input {
            Input::Request(request) if !self.cluster.leads() => {
                request.refuse(Error::NotLeader { leader: self.leadership.leader.clone() });
            }
            Input::Request(request) => self.handle_request(request, now),
            Input::AccessState(reply) => drop(reply.send(self.access_state())),
            Input::Quorum(ToState::Apply(commands, applied)) => {
                let outcomes = commands.into_iter().map(|(command, term)| {
                    self.write_ahead.record(&command, &self.cluster.state);
                    self.cluster.apply(command, term, now)
                });
                let outcomes = outcomes.collect();
                self.publish_tokens();
                self.instruct_container_system();
                // The receiver is gone if the member is shutting down.
                let _ = applied.send(outcomes);
            }
            Input::Quorum(ToState::Copy(reply)) => drop(reply.send(self.cluster.copy_state())),
            Input::Quorum(ToState::Replace(state, reply)) => {
                self.step_down();
                self.cluster.replace_state(*state);
                self.publish_tokens();
                let _ = reply.send(());
            }
            Input::Leadership(leadership) => self.leadership_changed(leadership),
            Input::ScriptOpened { request, script, reply } => {
                script::start(self, *request, script, reply, now);
            }
            // The next leader starts this run again.
            Input::RunOpened { .. } if !self.cluster.leads() => {}
            Input::RunOpened { start, opened } => schedule_runs::accept(self, *start, opened, now),
            Input::Attempted { delivery, failure } => {
                self.cluster.attempted(&delivery, failure, (self.wall_clock)());
            }
            Input::Looked(look, seen) => self.cluster.looked(look, seen, (self.wall_clock)()),
            Input::Replanned { reply, .. } if !self.cluster.leads() => {
                drop(reply.send(Err(Error::NotLeader { leader: self.leadership.leader.clone() })));
            }
            Input::Replanned { graph, stored, reply } => {
                rescale::propose_graph(self, *graph, stored.as_deref(), reply, now)
            }
            Input::RescaleFailed(job, error) => self.cluster.rescale_failed(job, &error, now),
            Input::ReplanFailed(job, error) => self.cluster.replan_failed(job, &error, now),
            // The next leader resumes the job's script.
            Input::EndUnplanned(..) | Input::EndDecided(..) if !self.cluster.leads() => {}
            Input::EndDecided(job, holds) => self.cluster.end_decided(job, holds, now),
            Input::EndUnplanned(job, end) => self.cluster.end_unplanned(job, end, now),
            // Dropping the outbox closes the session, and the worker looks for the leader again.
            Input::Registered { .. } if !self.cluster.leads() => {}
            Input::Registered { session, registration, outbox } => {
                self.outboxes.insert(session, outbox);
                self.cluster.worker_registered(session, *registration, now);
            }
            Input::WorkerMessage { session, worker, message } => {
                self.cluster.worker_said(session, &worker, message, now);
            }
            Input::SessionEnded { session, worker } => {
                self.outboxes.remove(&session);
                self.cluster.session_ended(session, &worker, now);
            }
            Input::CommitApplied(job, sinks) => self.cluster.commit_applied(job, sinks, now),
            Input::Committed(job, outcome) => self.cluster.committed(job, outcome, now),
            Input::Aborted(job) => self.cluster.aborted(job, now),
            Input::CheckpointStored(job, checkpoint, outcome) => {
                self.cluster.checkpoint_stored(job, checkpoint, outcome, now);
            }
            Input::CheckpointCommitted(job, checkpoint, outcome) => {
                self.cluster.checkpoint_committed(job, checkpoint, outcome, now);
            }
            Input::GraphLoaded(job, stored, loaded) => {
                if let Ok(graph) = &loaded {
                    self.plan_memory.count_loaded(graph, &self.cluster.state);
                }
                self.cluster.graph_loaded(job, stored, loaded, now);
            }
            Input::OutputRecovered(job, outcome) => self.cluster.output_recovered(job, outcome, now),
            // The next leader repeats the rollback.
            Input::OutputRolledBack(..) if !self.cluster.leads() => {}
            Input::OutputRolledBack(job, damaged, outcome) => {
                self.cluster.output_rolled_back(job, &damaged, outcome, now);
            }
            Input::ResultAbandoned(job) => self.cancel_unread(job, now),
            Input::ManageContainers(system, policy) => {
                self.cluster.manage_containers(system.name(), policy);
                let job_managers = self.leadership.members.clone();
                self.system_task = Some(SystemTask::spawn(system, job_managers, self.inbox.clone()));
            }
            Input::ContainerReport { tenure, report, reply } => {
                let decided =
                    |outcome: Result<(), ProposalError>| _ = reply.send(outcome.map_err(|_| LeadershipLost));
                self.propose(
                    Command::Fleet { tenure, change: Change::Report(report) },
                    Box::new(decided),
                    now,
                );
            }
            Input::ContainersWait(tenure, reason) => self.cluster.explain_wait(tenure, reason),
            Input::ContainerDriverEnded => self.cluster.restart_container_driver(),
            Input::BackedUp => {}
            Input::JobBackedUp(job) => self.cluster.job_backed_up(job, now),
            Input::Stop(_) => unreachable!("`run` handles `Stop`"),
        }
    }

    fn access_state(&self) -> AccessState {
        let not_leader = || Error::NotLeader { leader: self.leadership.leader.clone() };
        AccessState {
            rules: self.cluster.state.rules().clone(),
            tokens: self.cluster.state.tokens().clone(),
            groups: self.groups.clone(),
            kerberos_admins: self.kerberos_admins.clone(),
            impersonates: self.options.get(&thalweg_graph::options::IMPERSONATION) != Ok(false),
            storage: self.storage.clone(),
            stale: (!self.cluster.leads()).then(not_leader),
        }
    }

    /// Publishes the tokens to the REST server. Called before a command is acknowledged, so that a token
    /// change is in force by the time its caller gets the response.
    fn publish_tokens(&self) {
        let tokens = self.cluster.state.tokens();
        self.tokens.send_if_modified(|shared| {
            let changed = !Arc::ptr_eq(shared, tokens);
            shared.clone_from(tokens);
            changed
        });
    }

    /// Passes on the fleet's orders. Called before a command is acknowledged, so that the container system's
    /// driver has the orders that follow from a report when its commit returns.
    fn instruct_container_system(&mut self) {
        if let Some(system) = &mut self.system_task {
            self.cluster.take_to_system().into_iter().for_each(|message| system.send(message));
        }
    }

    /// Cancels a query whose rows no client is reading.
    fn cancel_unread(&mut self, job: JobId, now: Timestamp) {
        if self.cluster.state.is_needed_for_writes(job) {
            return;
        }
        tracing::warn!(%job, "cancelling a query because no client is reading its rows");
        // This does nothing if the job has already ended.
        self.propose(Command::CancelJob { job }, Box::new(|_| {}), now);
    }

    /// Handles a change of Raft leadership.
    ///
    /// A newly elected member proposes `Lead` and acts as the leader only when that command is applied. By
    /// then it has applied every earlier entry of the log.
    fn leadership_changed(&mut self, leadership: Leadership) {
        let Quorum::Member(proposer) = &self.quorum else { return };
        let newly_elected =
            leadership.leads && (!self.leadership.leads || self.leadership.term != leadership.term);
        self.cluster.elected(leadership.leads.then_some(Term(leadership.term)));
        self.cluster.set_job_managers(&leadership.members);
        if let Some(system) = &self.system_task {
            system.set_job_managers(&leadership.members);
        }
        if newly_elected {
            self.fences.send_replace(());
            proposer.propose(Command::Lead { member: leadership.member }, Box::new(|_| {}));
        }
        // The cluster may already have stepped down on another member's `Lead` entry. Waiting clients must
        // still be released.
        let was_leader = self.cluster.leads() || self.leadership.leads;
        if was_leader && (newly_elected || !leadership.leads) {
            tracing::warn!(leader = leadership.leader, "this JobManager lost leadership");
            self.step_down();
        }
        self.leadership = leadership;
    }

    pub(super) fn fence(&self) -> LeaderFence {
        let proposer = match &self.quorum {
            Quorum::Alone => None,
            Quorum::Member(proposer) => Some(proposer.clone()),
        };
        LeaderFence { proposer, leadership: self.fences.subscribe() }
    }

    /// Drops all leader-only state. Clients that wait for progress or results must ask the next leader.
    fn step_down(&mut self) {
        self.cluster.step_down();
        self.fences.send_replace(());
        self.deliveries.abort();
        self.plannings.clear();
        self.results.forget_all();
        self.watchers.clear();
        self.changed.clear();
    }

    fn watch(&mut self, job: JobId, now: Timestamp) -> Result<watch::Receiver<Arc<JobProgress>>, Error> {
        if let Some(watcher) = self.watchers.get(&job) {
            return Ok(watcher.progress.subscribe());
        }
        let progress = self.cluster.progress(job)?;
        let ended = progress.status.is_terminal();
        let (sender, receiver) = watch::channel(Arc::new(progress));
        if !ended {
            self.watchers.insert(job, Watcher { progress: sender, published: now });
        }
        Ok(receiver)
    }

    /// Notifies the watchers of changed jobs: immediately for a new status, otherwise at most once per
    /// `PROGRESS_INTERVAL`.
    fn publish_progress(&mut self, now: Timestamp) {
        let watchers = &mut self.watchers;
        let cluster = &self.cluster;
        self.changed.retain(|job| {
            let Some(watcher) = watchers.get_mut(job) else { return false };
            let due = watcher.published.after(PROGRESS_INTERVAL) <= now;
            let status = cluster.job_status(*job);
            if !due && status == Some(watcher.progress.borrow().status) {
                return true;
            }
            if let Ok(progress) = cluster.progress(*job) {
                watcher.progress.send_replace(Arc::new(progress));
                watcher.published = now;
            }
            false
        });
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

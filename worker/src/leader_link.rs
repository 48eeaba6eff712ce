//! The worker's side of its connection (session) to the leading JobManager: registration, heartbeats,
//! commands and reconnection.
//!
//! With high availability, several JobManagers (members) elect the leader. Each new leader has a higher term,
//! and `TaskTable::admits` rejects commands from a lower one. Tasks keep running while the worker looks for
//! the leader, so a leader change restarts nothing. `write_lease` and `backup_lease` limit that time for
//! tasks that write.

use std::{sync::Arc, time::Duration};

use thalweg_graph::{Term, WorkerId};
use thalweg_rpc::{Registration, Security, Session, ToLeader, ToWorker, call, upgrade};
use tokio::{
    sync::mpsc::{OwnedPermit, Sender},
    time::{Instant, MissedTickBehavior, interval, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    backup_lease::{self, BackupLease},
    ending::ShutdownSignals,
    task_table::TaskTable,
};

const WELCOME_TIMEOUT: Duration = Duration::from_secs(10);
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(3);
/// The maximum backoff during the first `EAGER_SEARCH_DURATION` after losing the leader.
const BACKOFF_EAGER_MAX: Duration = Duration::from_millis(200);
const EAGER_SEARCH_DURATION: Duration = Duration::from_secs(15);
/// The timeout for connecting to a JobManager and opening the session.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// Once the leader's heartbeat is this overdue, the worker asks the other JobManagers whether there is a new
/// leader.
const PROBE_AFTER: Duration = Duration::from_millis(500);
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a draining worker waits for the next leader. If none comes, the whole cluster is being stopped.
const DRAINING_SEARCH_DURATION: Duration = Duration::from_secs(10);

/// How a worker reaches its leader.
pub enum LeaderLink {
    /// The JobManager runs in the same process. The worker stops when the session ends.
    InProcess(Session<ToLeader, ToWorker>),
    /// The leader is one of these JobManagers. The worker searches for it again whenever the session breaks.
    Remote {
        /// The control ports as `host:port`. Must not be empty.
        addresses: Vec<String>,
    },
}

/// Why a worker stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stopped {
    /// A graceful shutdown, with its reason.
    InOrder(String),
    /// The leader rejected the worker, with its reason.
    Refused(String),
}

enum SessionEnd {
    Stopped(Stopped),
    Broken(String),
}

/// Maintains the session with the leader until `stop` is cancelled, or the leader stops or rejects the
/// worker.
pub async fn run(
    link: LeaderLink,
    security: Security,
    registration: Registration,
    tasks: Arc<TaskTable>,
    stop: CancellationToken,
) -> Stopped {
    run_until(link, security, registration, tasks, ShutdownSignals { stop, ..ShutdownSignals::default() })
        .await
}

/// Like [`run`], for a worker that may also be asked to drain.
pub async fn run_until(
    link: LeaderLink,
    security: Security,
    registration: Registration,
    tasks: Arc<TaskTable>,
    ending: ShutdownSignals,
) -> Stopped {
    match link {
        LeaderLink::InProcess(session) => {
            match run_session(session, &registration, &tasks, &ending, None).await {
                SessionEnd::Stopped(stopped) => stopped,
                SessionEnd::Broken(why) => Stopped::InOrder(why),
            }
        }
        LeaderLink::Remote { addresses } => {
            let members = Members::new(addresses, security);
            let expiry = backup_lease::on_expiry(members.lease.subscribe(), || tasks.cancel_writers());
            tokio::select! {
                biased;
                never = expiry => match never {},
                stopped = stay_connected(members, registration, &tasks, &ending) => stopped,
            }
        }
    }
}

async fn stay_connected(
    mut members: Members,
    registration: Registration,
    tasks: &Arc<TaskTable>,
    ending: &ShutdownSignals,
) -> Stopped {
    let mut backoff = BACKOFF_MIN;
    let mut lost = Instant::now();
    loop {
        let address = members.next();
        let mut refused = false;
        let connecting = tokio::select! {
            connecting = timeout(OPEN_TIMEOUT, upgrade::connect(&address, &members.security)) => connecting,
            () = ending.stop.cancelled() => return stopped_locally(),
        };
        let why = match connecting {
            Err(_) => format!("`{address}` did not answer within {} ms", OPEN_TIMEOUT.as_millis()),
            Ok(Err(upgrade::Error::Elsewhere { leader, .. })) if members.follow(&leader) => continue,
            Ok(Err(error)) => {
                refused = error.is_refusal();
                thalweg_graph::failure::chain(&error)
            }
            Ok(Ok(session)) => {
                members.set_leader(&address);
                match run_session(session, &registration, tasks, ending, Some(&mut members)).await {
                    SessionEnd::Stopped(stopped) => return stopped,
                    SessionEnd::Broken(why) => {
                        (backoff, lost) = (BACKOFF_MIN, Instant::now());
                        why
                    }
                }
            }
        };
        if ending.drain.is_cancelled() && !awaits_next_leader(&members, tasks, lost) {
            return Stopped::InOrder(format!("it lost the JobManager while it was draining: {why}"));
        }
        if refused {
            // Authentication will keep failing until the configuration is fixed.
            backoff = BACKOFF_MAX;
        }
        tracing::warn!(%why, retry_ms = backoff.as_millis() as u64, "no session with the JobManager");
        tokio::select! {
            () = sleep(backoff) => {}
            () = ending.stop.cancelled() => return stopped_locally(),
        }
        // Retry quickly at first, because a quorum elects a new leader within a second or two.
        let max =
            if lost.elapsed() < EAGER_SEARCH_DURATION && !refused { BACKOFF_EAGER_MAX } else { BACKOFF_MAX };
        backoff = (backoff * 2).min(max);
    }
}

/// Returns whether a draining worker has something to hand over, and may still get a leader for that.
fn awaits_next_leader(members: &Members, tasks: &TaskTable, lost: Instant) -> bool {
    let has_work = !tasks.running_tasks().is_empty() || !tasks.partitions().is_empty();
    has_work && members.is_quorum && lost.elapsed() < DRAINING_SEARCH_DURATION
}

/// The JobManagers that the worker knows. It tries them in turn and follows redirects.
struct Members {
    known: Vec<String>,
    turn: usize,
    /// The target of a redirect, to be tried next.
    redirect: Option<String>,
    /// The number of consecutive redirects.
    redirects: usize,
    /// The address of the latest session.
    leader: String,
    /// Whether the leader has named another member, which could succeed it.
    is_quorum: bool,
    lease: BackupLease,
    security: Security,
}

impl Members {
    fn new(known: Vec<String>, security: Security) -> Self {
        Self {
            known,
            turn: 0,
            redirect: None,
            redirects: 0,
            leader: String::new(),
            is_quorum: false,
            lease: BackupLease::default(),
            security,
        }
    }

    fn set_leader(&mut self, address: &str) {
        address.clone_into(&mut self.leader);
    }

    /// Adopts the member list from the leader. The list is empty without high availability, and is then
    /// ignored.
    fn replace(&mut self, addresses: Vec<String>) {
        self.is_quorum = addresses.len() > 1;
        if !addresses.is_empty() {
            self.known = addresses;
        }
    }

    fn next(&mut self) -> String {
        if let Some(redirect) = self.redirect.take() {
            return redirect;
        }
        self.redirects = 0;
        self.turn += 1;
        self.known.get((self.turn - 1) % self.known.len().max(1)).cloned().unwrap_or_default()
    }

    /// Makes `leader` the next address to try. Returns `false` after too many redirects, so that a redirect
    /// loop backs off.
    fn follow(&mut self, leader: &str) -> bool {
        self.redirects += 1;
        self.redirect = Some(leader.to_owned());
        self.redirects <= self.known.len() + 1
    }

    /// Returns all members except the leader.
    fn others(&self) -> impl Iterator<Item = &String> {
        self.known.iter().filter(|known| **known != self.leader)
    }
}

fn stopped_locally() -> Stopped {
    Stopped::InOrder("the worker was asked to stop".to_owned())
}

/// Runs one session, from the registration to its end.
async fn run_session(
    mut session: Session<ToLeader, ToWorker>,
    registration: &Registration,
    tasks: &Arc<TaskTable>,
    ending: &ShutdownSignals,
    mut members: Option<&mut Members>,
) -> SessionEnd {
    let running = tasks.running_tasks();
    let registration = Registration {
        running: running.clone(),
        ended: tasks.ended_tasks(),
        partitions: tasks.partitions(),
        ..registration.clone()
    };
    if session.sender.send(ToLeader::Register(registration)).await.is_err() {
        return SessionEnd::Broken("the session ended before the registration".to_owned());
    }
    let response = tokio::select! {
        response = timeout(WELCOME_TIMEOUT, session.receiver.recv()) => response,
        () = ending.stop.cancelled() => return SessionEnd::Stopped(stopped_locally()),
    };
    let (term, heartbeat_period, leader_timeout) = match response {
        Ok(Some(ToWorker::Welcome { term, heartbeat_interval, heartbeat_timeout, job_managers })) => {
            if let Some(members) = &mut members {
                members.replace(job_managers);
                members.lease.reset();
            }
            (term, heartbeat_interval, heartbeat_timeout)
        }
        Ok(Some(ToWorker::Refused { reason })) => return SessionEnd::Stopped(Stopped::Refused(reason)),
        Ok(Some(_)) => {
            return SessionEnd::Broken("unexpected reply to the registration".to_owned());
        }
        Ok(None) => return SessionEnd::Broken("the session ended during the registration".to_owned()),
        Err(_) => return SessionEnd::Broken("the registration was not answered".to_owned()),
    };
    if !tasks.admits(term) {
        return SessionEnd::Broken("the leader was replaced by a later one".to_owned());
    }
    if members.is_some() {
        tasks.leader.lease.lock().start_session(heartbeat_period, leader_timeout, Instant::now());
    }
    for update in tasks.connect(session.sender.clone(), &running) {
        if session.sender.send(update).await.is_err() {
            break;
        }
    }
    tracing::info!(term = term.0, "registered with the JobManager");
    let mut watch =
        LeaderWatch { max: leader_timeout, probe_after: heartbeat_period + PROBE_AFTER, members, term };
    let end = serve_commands(&mut session, tasks, ending, heartbeat_period, &mut watch).await;
    tasks.disconnect();
    tasks.leader.lease.lock().end_session(Instant::now());
    if let SessionEnd::Stopped(Stopped::InOrder(reason)) = &end {
        let goodbye = ToLeader::Goodbye { reason: reason.clone() };
        // The worker stops whether or not this is delivered.
        let _ = session.sender.send_timeout(goodbye, GOODBYE_TIMEOUT).await;
    }
    end
}

/// Detects that the leader has failed or has been replaced.
struct LeaderWatch<'a> {
    /// The session is abandoned after this long without a message.
    max: Duration,
    /// After this long without a message, the other members are asked for a new leader.
    probe_after: Duration,
    /// `None` for an in-process JobManager, which never times out.
    members: Option<&'a mut Members>,
    term: Term,
}

impl LeaderWatch<'_> {
    fn has_timed_out(&self, silent: Duration) -> bool {
        self.members.is_some() && silent > self.max
    }

    fn should_probe(&self, silent: Duration) -> bool {
        silent > self.probe_after
            && self.members.as_ref().is_some_and(|members| members.others().next().is_some())
    }

    /// Asks the other members, and returns whether any knows a leader with a higher term.
    async fn is_replaced(&self) -> bool {
        let Some(members) = &self.members else { return false };
        let probes =
            members.others().map(|other| timeout(PROBE_TIMEOUT, call::leader(other, &members.security)));
        let responses = futures::future::join_all(probes).await;
        responses
            .into_iter()
            .any(|response| matches!(response, Ok(Ok(Some((term, _)))) if Term(term) > self.term))
    }
}

/// Sends heartbeats and handles the leader's commands until the session ends.
async fn serve_commands(
    session: &mut Session<ToLeader, ToWorker>,
    tasks: &Arc<TaskTable>,
    ending: &ShutdownSignals,
    heartbeat_interval: Duration,
    watch: &mut LeaderWatch<'_>,
) -> SessionEnd {
    let mut heartbeat = interval(heartbeat_interval.max(Duration::from_millis(1)));
    heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut probe = interval(PROBE_INTERVAL);
    probe.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_received = Instant::now();
    let mut has_announced_drain = false;
    loop {
        tokio::select! {
            () = ending.stop.cancelled() => return SessionEnd::Stopped(stopped_locally()),
            room = room_to_announce(ending, &session.sender), if !has_announced_drain => {
                has_announced_drain = true;
                // A closed session is noticed at the next receive.
                if let Some(room) = room {
                    room.send(ToLeader::Draining);
                }
            }
            _ = heartbeat.tick() => {
                if watch.has_timed_out(last_received.elapsed()) {
                    return SessionEnd::Broken(format!("silent for {} ms", watch.max.as_millis()));
                }
                let (sample, memory_used_bytes) = (tasks.reports(), tasks.memory_used_bytes());
                // If the queue is full, the leader is still busy with earlier messages, so this heartbeat can
                // be skipped.
                let _ = session.sender.try_send(ToLeader::Heartbeat { tasks: sample, memory_used_bytes });
                tasks.leader.send_warnings();
            }
            _ = probe.tick(), if watch.should_probe(last_received.elapsed()) => {
                if watch.is_replaced().await {
                    return SessionEnd::Broken("the leader is silent and has been replaced".to_owned());
                }
            }
            command = session.receiver.recv() => {
                last_received = Instant::now();
                let Some(command) = command else { return SessionEnd::Broken("the session ended".to_owned()) };
                if let (ToWorker::JobManagers { addresses }, Some(members)) = (&command, &mut watch.members) {
                    members.replace(addresses.clone());
                }
                if let Some(members) = &mut watch.members {
                    members.lease.renew(&command, heartbeat_interval);
                    tasks.leader.lease.lock().renew(&command, last_received);
                }
                if let Some(end) = handle_command(command, session, tasks).await {
                    return end;
                }
            }
        }
    }
}

/// Waits until the worker drains and the queue has room to say so. A full queue must not hold up a stop.
async fn room_to_announce(
    ending: &ShutdownSignals,
    sender: &Sender<ToLeader>,
) -> Option<OwnedPermit<ToLeader>> {
    ending.drain.cancelled().await;
    sender.clone().reserve_owned().await.ok()
}

async fn handle_command(
    command: ToWorker,
    session: &Session<ToLeader, ToWorker>,
    tasks: &Arc<TaskTable>,
) -> Option<SessionEnd> {
    match command {
        ToWorker::Welcome { .. }
        | ToWorker::Heartbeat
        | ToWorker::JobManagers { .. }
        | ToWorker::BackupLease { .. } => {}
        ToWorker::Refused { reason } => return Some(SessionEnd::Stopped(Stopped::Refused(reason))),
        ToWorker::Stop { reason } => return Some(SessionEnd::Stopped(Stopped::InOrder(reason))),
        ToWorker::Deploy { term, tasks: descriptors } => {
            if tasks.admits(term) {
                descriptors.into_iter().for_each(|descriptor| tasks.deploy(descriptor));
            }
        }
        ToWorker::Cancel { term, attempt } => {
            if tasks.admits(term)
                && let Some(response) = tasks.cancel(attempt)
            {
                // A closed session is noticed at the next receive.
                let _ = session.sender.send(response).await;
            }
        }
        ToWorker::Checkpoint { term, attempts, barrier } => {
            if tasks.admits(term) {
                tasks.checkpoint(&attempts, &barrier);
            }
        }
        ToWorker::TableWatermark { attempt, highest_ms, polled_ms } => {
            tasks.share_watermark(attempt, highest_ms, polled_ms)
        }
        ToWorker::AlignSource { attempt, allowed_ms } => tasks.align_source(attempt, allowed_ms),
        ToWorker::ResultTaken { attempt, chunks } => tasks.result_taken(attempt, chunks),
        ToWorker::CheckpointCompleted { term, attempts, checkpoint } => {
            if tasks.admits(term) {
                tasks.checkpoint_completed(&attempts, checkpoint);
            }
        }
        ToWorker::ReleasePartitions { term, partitions } => {
            if tasks.admits(term) {
                tasks.release(&partitions);
            }
        }
        ToWorker::Impersonate => tasks.impersonate(),
        ToWorker::Token { request, .. } | ToWorker::UndoLog { request, .. } => {
            tasks.leader.answered(request, command);
        }
        ToWorker::ReadLog { request, job } => {
            let log = tasks.log_about(job);
            // If the queue is full, the leader reports this worker as silent.
            let _ = session.sender.try_send(ToLeader::Log { request, log });
        }
        ToWorker::ForgetJob { term, job, abandoned } => {
            if tasks.admits(term) {
                if abandoned {
                    tasks.remove_leftovers(job);
                }
                tasks.forget(job);
            }
        }
    }
    None
}

/// Builds the constant part of a registration. The tasks and partitions are filled in for each session.
pub fn introduction(
    worker: WorkerId,
    host: String,
    data_address: String,
    slots: u32,
    memory_bytes: u64,
) -> Registration {
    Registration {
        worker,
        host,
        data_address,
        slots,
        memory_bytes,
        build_id: thalweg_graph::BUILD_ID.to_owned(),
        pid: std::process::id(),
        running: Vec::new(),
        ended: Vec::new(),
        partitions: Vec::new(),
    }
}

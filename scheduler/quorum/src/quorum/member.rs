//! One JobManager's part in the quorum, the Raft group that provides high availability. The member starts the
//! openraft node, reports leadership and handles the other members' RPCs.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::future::join_all;
use openraft::{
    BasicNode, Config, Raft, ServerState, SnapshotPolicy,
    error::{CheckIsLeaderError, Fatal, ForwardToLeader, InitializeError, RaftError},
    raft::{AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest},
};
use parking_lot::Mutex;
use thalweg_rpc::Security;
use thalweg_scheduler_core::environment::Environment;
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

pub use self::backup_writer::BackupWriter;
pub use super::{
    address::{InvalidMember, MemberAddress},
    config::{LogLimits, MemberConfig},
    status::{MemberStatus, QuorumStatus},
};
use super::{
    backup::Journal,
    command::{Command, MemberId},
    compaction,
    election::{Candidate, LeaderLease},
    encoding,
    lineage::{self, Lineage},
    log_store::{self, LogStore},
    network::Calls,
    proposer::{self, Proposals},
    restore, snapshot,
    state_machine::{StateMachine, ToState},
    status::{MemberState, Report, ReportOutcome},
    types::{TypeConfig, Vote},
};

mod backup_writer;
mod changes;
mod heartbeats;
mod lookout;
mod voting;

/// Lower limit of the leader lease. It must cover several heartbeats.
const LEASE_MS_MIN: u64 = 50;
/// Heartbeats that the leader sends per lease.
const HEARTBEATS_PER_LEASE: u64 = 6;
/// Election timeouts to wait for the first member before initializing a new quorum without it.
const BOOTSTRAP_WAIT_TIMEOUTS: u32 = 10;
/// Longest time between two checks of leadership.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for sending and writing one chunk of a snapshot.
const SNAPSHOT_TIMEOUT_MS: u64 = 10_000;
/// How long to wait for the previous process to release the log. A graceful shutdown can take seconds.
const LOG_LOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for adding or removing a member.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The Raft timings derived from the election timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Timeouts {
    heartbeat_ms: u64,
    /// A follower votes for no other member for this long after hearing from the leader. A leader steps down
    /// after this long without hearing from a majority.
    lease_ms: u64,
}

impl Timeouts {
    fn of(election_timeout: Duration) -> Self {
        let lease_ms = (election_timeout.as_millis() as u64).max(LEASE_MS_MIN);
        Self { heartbeat_ms: lease_ms / HEARTBEATS_PER_LEASE, lease_ms }
    }

    fn lease(self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }
}

/// Why a member could not start or handle a request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Log(#[from] log_store::Error),
    #[error(transparent)]
    Snapshot(#[from] snapshot::Error),
    #[error("the directory is a copy and the configuration lists no other member, but it cannot be restored")]
    Restore(#[source] restore::Error),
    /// A quorum was restored from a backup to replace this member's.
    #[error(
        "this member's quorum was replaced by the one restored at {by}. To join that one, empty `{}`, start \
         without `high-availability.raft.members`, and run `thalweg quorum add`",
        folder.display()
    )]
    Replaced { by: String, folder: PathBuf },
    /// An RPC came from a member of another lineage.
    #[error("this member belongs to another quorum: one of the two was restored from a backup")]
    OtherQuorum,
    #[error("this member of the quorum cannot start: {0}")]
    Start(String),
    #[error("this member of the quorum has stopped: {0}")]
    Stopped(String),
    /// This member is a follower, or no leader is elected.
    #[error("this member does not lead")]
    NotLeader {
        /// The leader's address, if known.
        leader: Option<String>,
    },
    /// A membership change was rejected.
    #[error("cannot change the members: {0}")]
    Change(String),
    /// A membership change timed out.
    #[error("the members were not changed within {} s: check that a majority and any new member are reachable", CHANGE_TIMEOUT.as_secs())]
    Timeout,
    /// Another member's request could not be decoded, or the response could not be encoded.
    #[error("cannot handle another member's request: {0}")]
    Call(#[from] encoding::Error),
}

impl From<log_store::OperationError> for Error {
    fn from(error: log_store::OperationError) -> Self {
        Error::Log(error.into())
    }
}

/// One member's view of who the leader is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The member whose view this is.
    pub member: MemberId,
    /// Whether this member is the leader and has heard from a majority within its lease.
    pub leads: bool,
    /// The highest term that this member has seen.
    pub term: u64,
    /// The leader's address, if known.
    pub leader: Option<String>,
    /// The addresses of all voting members.
    pub members: Vec<String>,
}

/// A cloneable handle to a running quorum member.
#[derive(Clone)]
pub struct QuorumMember {
    raft: Raft<TypeConfig>,
    config: MemberConfig,
    log: LogStore,
    calls: Calls,
    leader_lease: Arc<LeaderLease>,
    /// The highest commit index plus one that a leader has sent since startup, or 0 if none has.
    leader_committed: Arc<AtomicU64>,
    candidates: Arc<Mutex<voting::Candidates>>,
    copied_in_term: Option<u64>,
    is_rolled_back: bool,
    /// Set once this member has led a quorum with an online backup.
    journal: Arc<OnceLock<Arc<Journal>>>,
    fail: watch::Sender<Option<String>>,
    leadership: watch::Receiver<Leadership>,
    failure: watch::Receiver<Option<String>>,
}

impl QuorumMember {
    /// Starts a member, which authenticates to the others with `security`. It replicates the commands from
    /// `proposals`, and sends committed ones to the owner of the state through `to_state`.
    pub async fn start(
        config: MemberConfig,
        security: Security,
        environment: &Environment,
        to_state: mpsc::Sender<ToState>,
        proposals: Proposals,
    ) -> Result<Self, Error> {
        let log = LogStore::open_once_free(&*environment.disk, &config.folder, LOG_LOCK_TIMEOUT).await?;
        if let Some(by) = log.lineage()?.replaced_by {
            return Err(Error::Replaced { by, folder: config.folder });
        }
        let (member, calls) = (config.member, Calls::new(security));
        restore::on_start(&log, &config, &calls, environment).await.map_err(|error| match error {
            restore::Error::Log(error) => Error::Log(error),
            error => Error::Restore(error),
        })?;
        calls.lineage.store(log.lineage()?.id, Relaxed);
        log.stand_down(member)?;
        let copied_in_term = log.meta::<u64>(restore::COPIED_IN_TERM)?;
        let is_rolled_back = log.meta::<u64>(restore::ROLLED_BACK_IN_TERM)? == copied_in_term;
        let machine = StateMachine::open(environment.disk.clone(), &config.folder, to_state).await?;
        let snapshot_bytes = machine.snapshot_bytes();
        let timeouts = Timeouts::of(config.election_timeout);
        let raft_config = Config {
            cluster_name: "thalweg".to_owned(),
            heartbeat_interval: timeouts.heartbeat_ms,
            // openraft uses the maximum as the leader lease. The minimum only times the vote RPC, because
            // `election.rs` triggers the elections.
            election_timeout_min: timeouts.lease_ms / 2,
            election_timeout_max: timeouts.lease_ms,
            enable_elect: false,
            install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
            // `compaction.rs` triggers the snapshots.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: config.log.kept,
            replication_lag_threshold: config.log.snapshot_every + config.log.kept,
            purge_batch_size: 256,
            ..Config::default()
        };
        let raft_config = raft_config.validate().map_err(|error| Error::Start(error.to_string()))?;
        let raft = Raft::new(member, Arc::new(raft_config), calls.clone(), log.clone(), machine).await;
        let raft = raft.map_err(|error| Error::Start(error.to_string()))?;
        bootstrap(&raft, &config, log.clone()).await?;
        let (leadership, seen) =
            watch::channel(Leadership { member: config.member, ..Leadership::default() });
        let (failure, failed) = watch::channel(None);
        let majority_lease = Arc::new(LeaderLease::new(timeouts.lease()));
        proposals.majority_lease.get_or_init(|| majority_lease.clone());
        tokio::spawn(proposer::propose(raft.clone(), proposals));
        tokio::spawn(compaction::run(raft.clone(), config.log, snapshot_bytes));
        tokio::spawn(monitor(
            raft.clone(),
            member,
            timeouts,
            majority_lease.clone(),
            leadership,
            failure.clone(),
        ));
        let leader_lease = Arc::new(LeaderLease::new(timeouts.lease()));
        let candidate = Candidate {
            raft: raft.clone(),
            member,
            log: log.clone(),
            calls: calls.clone(),
            leader_lease: leader_lease.clone(),
        };
        tokio::spawn(candidate.run());
        let leader_committed = Arc::default();
        let started = Self {
            raft,
            config,
            log,
            calls,
            leader_lease,
            leader_committed,
            candidates: Arc::default(),
            copied_in_term,
            is_rolled_back,
            journal: Arc::default(),
            fail: failure.clone(),
            leadership: seen,
            failure: failed,
        };
        tokio::spawn(lookout::run(started.clone(), failure));
        tokio::spawn(heartbeats::run(started.clone(), timeouts, majority_lease));
        Ok(started)
    }

    /// Returns the configuration that the member was started with.
    pub fn config(&self) -> &MemberConfig {
        &self.config
    }

    /// Subscribes to changes of the leader, term and membership.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Waits until the member fails or stops, and returns the reason. The process should then exit.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.clone();
        let why = failure.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        why.unwrap_or_else(|| "it was stopped".to_owned())
    }

    /// Confirms with a majority that this member is the leader, and waits until it has applied all committed
    /// entries. A read after this is linearizable.
    pub async fn ensure_leads(&self) -> Result<(), Error> {
        loop {
            match self.raft.ensure_linearizable().await {
                Ok(_) => return Ok(()),
                Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(forward))) => {
                    return Err(not_leader(forward));
                }
                // Followers do not confirm while they sync.
                Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {}
                Err(RaftError::Fatal(fatal)) => return Err(stopped(&fatal)),
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
            if !self.leadership.borrow().leads {
                return Err(Error::NotLeader { leader: None });
            }
        }
    }

    /// Returns the term in which this member's directory was restored or copied, unless a leader has brought
    /// it up to date since this start.
    pub fn copied_in_term(&self) -> Option<u64> {
        self.copied_in_term.filter(|_| self.leader_committed.load(Relaxed) == 0)
    }

    /// Returns whether the copy of [`copied_in_term`](Self::copied_in_term) has replaced a newer log.
    pub fn is_rolled_back(&self) -> bool {
        self.is_rolled_back
    }

    /// If this member writes an online backup, completes it and releases its lease. The cluster must then end.
    pub async fn release_backup(&self) {
        if let Some(journal) = self.journal.get() {
            journal.release().await;
        }
    }

    /// Replicates a command, and returns whether it was committed. The state may still have refused it.
    pub async fn replicate(&self, command: Command) -> bool {
        self.raft.client_write(command).await.is_ok()
    }

    /// Returns whether this member's state is up to date, apart from entries in flight. That is not the case
    /// right after startup, or without contact to a leader.
    pub fn is_in_step(&self) -> bool {
        let metrics = self.raft.metrics().borrow().clone();
        let Some(applied) = metrics.last_applied else { return false };
        if metrics.current_leader == Some(self.config.member) {
            // Each term starts with a blank entry. Once that is applied, so is every earlier entry.
            return applied.leader_id.term == metrics.current_term;
        }
        let leader_committed = self.leader_committed.load(Relaxed);
        !self.log.is_catching_up()
            && self.leader_lease.is_valid(Instant::now())
            && (1..=applied.index + 1).contains(&leader_committed)
    }

    /// Returns this member's view of the quorum, without contacting the others.
    pub fn status(&self) -> QuorumStatus {
        let metrics = self.raft.metrics().borrow().clone();
        let membership = metrics.membership_config.membership();
        let voters: Vec<_> = membership.voter_ids().collect();
        let matched = |member: &u64| {
            let replication = metrics.replication.as_ref()?;
            replication.get(member).copied().flatten().map(|log_id| log_id.index)
        };
        let members = membership.nodes().map(|(member, node)| MemberStatus {
            member: *member,
            address: node.addr.clone(),
            votes: voters.contains(member),
            leads: metrics.current_leader == Some(*member),
            matched: matched(member),
            state: None,
            last_log_index: None,
        });
        QuorumStatus {
            member: self.config.member,
            term: metrics.current_term,
            leader: metrics.current_leader,
            last_log_index: metrics.last_log_index,
            applied_index: metrics.last_applied.map(|log_id| log_id.index),
            snapshot_index: metrics.snapshot.map(|log_id| log_id.index),
            members: members.collect(),
            backup: self.journal.get().and_then(|journal| journal.status()),
        }
    }

    /// Like [`status`](Self::status), but asks every member what it is doing and where its log ends.
    pub async fn survey(&self) -> QuorumStatus {
        let status = self.status();
        let answers = self.ask_all(&status).await;
        status.complete(answers, self.lineage())
    }

    async fn ask_all(&self, status: &QuorumStatus) -> Vec<ReportOutcome> {
        let answers = status.members.iter().map(|asked| async move {
            match asked.member == self.config.member {
                true => self.report().map_or(ReportOutcome::Unusable, ReportOutcome::Report),
                false => self.calls.report(asked.member, &asked.address).await,
            }
        });
        join_all(answers).await
    }

    fn report(&self) -> Result<Report, Error> {
        let QuorumStatus { member, leader, last_log_index, members, backup, .. } = self.status();
        let follows =
            leader.is_some_and(|leader| leader != member) && self.leader_lease.is_valid(Instant::now());
        let votes =
            !self.log.is_catching_up() && members.iter().any(|known| known.member == member && known.votes);
        let state = match (self.leadership.borrow().leads, follows, votes) {
            (true, ..) => MemberState::Leader,
            (false, true, true) => MemberState::Follower,
            (false, true, false) => MemberState::Learner,
            (false, false, _) => MemberState::Leaderless,
        };
        let matched = members.iter().filter_map(|known| Some((known.member, known.matched?))).collect();
        Ok(Report {
            member,
            lineage: self.log.lineage()?,
            state,
            last_log_index,
            last_log_id: self.log.last_log_id()?,
            matched,
            backup,
        })
    }

    fn lineage(&self) -> u64 {
        self.calls.lineage.load(Relaxed)
    }

    /// Returns whether this member is the only voter, and so elects itself.
    pub async fn votes_alone(&self) -> Result<bool, Error> {
        // Right after the start, the metrics may not show the membership yet.
        let member = self.config.member;
        let alone = self.raft.with_raft_state(move |state| {
            state.membership_state.effective().membership().voter_ids().eq([member])
        });
        alone.await.map_err(|fatal| stopped(&fatal))
    }

    /// Handles an encoded RPC from another member. Returns `None` if `call` is not a known RPC.
    pub async fn answer(&self, call: &str, body: &[u8]) -> Option<Result<Vec<u8>, Error>> {
        let (call, lineage) = lineage::untag(call)?;
        if call != "report"
            && let Err(error) = self.check_lineage(lineage, matches!(call, "append" | "snapshot"))
        {
            return Some(Err(error));
        }
        Some(match call {
            "append" => self.append(body).await,
            "heartbeat" => self.heartbeat(body),
            "vote" => self.vote(body).await,
            "would-vote" => self.would_vote(body).await,
            "snapshot" => self.snapshot(body).await,
            "report" => self.report().and_then(|report| Ok(encoding::encode(&report)?)),
            _ => return None,
        })
    }

    /// Refuses a caller of another lineage. A member that waits to be added takes its first leader's.
    fn check_lineage(&self, id: u64, is_from_leader: bool) -> Result<(), Error> {
        if id == self.lineage() {
            return Ok(());
        }
        if !is_from_leader || id < self.lineage() || self.log.last_log_id()?.is_some() {
            return Err(Error::OtherQuorum);
        }
        self.log.set_lineage(&Lineage { id, ..Lineage::default() })?;
        self.calls.lineage.store(id, Relaxed);
        Ok(())
    }

    async fn append(&self, body: &[u8]) -> Result<Vec<u8>, Error> {
        let request: AppendEntriesRequest<TypeConfig> = encoding::decode(body)?;
        self.renew_lease(&request.vote);
        let committed = request.leader_commit.map_or(0, |log_id| log_id.index + 1);
        self.heard_from_existing_quorum(request.vote.leader_id.node_id)?;
        let completes_log = voting::covers_committed(&request);
        let response = self.raft.append_entries(request).await;
        if completes_log
            && matches!(response, Ok(AppendEntriesResponse::Success))
            && self.log.is_catching_up()
        {
            tracing::info!("this member has caught up with the quorum");
            self.log.finish_catching_up().await?;
        }
        self.leader_committed.fetch_max(committed, Relaxed);
        Ok(encoding::encode(&response)?)
    }

    /// Renews the leader's lease, unless the request is from a stale leader. Called on arrival, so that a
    /// slow disk does not cause an election.
    fn renew_lease(&self, vote: &Vote) {
        if *vote >= self.log.vote() {
            self.leader_lease.renew(Instant::now());
        }
    }

    async fn snapshot(&self, body: &[u8]) -> Result<Vec<u8>, Error> {
        let request: InstallSnapshotRequest<TypeConfig> = encoding::decode(body)?;
        self.renew_lease(&request.vote);
        self.heard_from_existing_quorum(request.vote.leader_id.node_id)?;
        Ok(encoding::encode(&self.raft.install_snapshot(request).await)?)
    }

    /// Shuts down the Raft node and waits for it.
    pub async fn stop(&self) {
        // An error means that the node has already stopped.
        let _ = self.raft.shutdown().await;
    }
}

/// Initializes a new quorum. Does nothing if the quorum exists.
///
/// Initializing starts an election, so only the member with the lowest id does it right away. The others do
/// it after a delay, if no member has contacted them by then.
async fn bootstrap(raft: &Raft<TypeConfig>, config: &MemberConfig, log: LogStore) -> Result<(), Error> {
    let members = config.members.iter();
    let members: BTreeMap<_, _> =
        members.map(|member| (member.member, BasicNode { addr: member.address.clone() })).collect();
    match members.keys().next() {
        // This member waits to be added to an existing quorum.
        None => Ok(()),
        // openraft logs an error if it is initialized twice.
        Some(_) if matches!(raft.is_initialized().await, Ok(true)) => Ok(()),
        Some(first) if *first == config.member => initialize(raft, members).await,
        Some(_) => {
            let (raft, wait) = (raft.clone(), config.election_timeout * BOOTSTRAP_WAIT_TIMEOUTS);
            tokio::spawn(async move {
                tokio::time::sleep(wait).await;
                // If Raft has failed by now, `monitor` reports that.
                if matches!(raft.is_initialized().await, Ok(false))
                    && !log.is_catching_up()
                    && let Err(error) = initialize(&raft, members).await
                {
                    tracing::error!(%error, "cannot initialize the quorum");
                }
            });
            Ok(())
        }
    }
}

async fn initialize(raft: &Raft<TypeConfig>, members: BTreeMap<u64, BasicNode>) -> Result<(), Error> {
    match raft.initialize(members).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(Error::Start(error.to_string())),
    }
}

/// Publishes leadership changes and fatal errors from openraft's metrics, until Raft stops.
async fn monitor(
    raft: Raft<TypeConfig>,
    member: MemberId,
    timeouts: Timeouts,
    majority_lease: Arc<LeaderLease>,
    leadership: watch::Sender<Leadership>,
    failure: watch::Sender<Option<String>>,
) {
    let mut metrics = raft.metrics();
    // A time before the newest metrics were made. The process may have been paused since.
    let mut made_after: Option<Instant> = None;
    loop {
        let looked = Instant::now();
        let seen = metrics.borrow_and_update().clone();
        if let Err(fatal) = &seen.running_state {
            if *fatal != Fatal::Stopped {
                tracing::error!(error = %fatal, "this member of the quorum has failed");
            }
            failure.send_modify(|why| *why = why.take().or_else(|| Some(fatal.to_string())));
            leadership.send_if_modified(|last| std::mem::take(&mut last.leads));
            return;
        }
        // A sole voter is its own majority. Voters that join it get one lease to answer.
        if seen.membership_config.membership().voter_ids().count() == 1 {
            majority_lease.renew(looked);
        }
        let silence = seen.millis_since_quorum_ack.map(Duration::from_millis);
        if let Some(acknowledged) = made_after.and_then(|made| made.checked_sub(silence?)) {
            majority_lease.renew(acknowledged);
        }
        let has_majority = majority_lease.is_valid(looked)
            || seen.millis_since_quorum_ack.is_some_and(|silent| silent <= timeouts.lease_ms);
        let leader = seen.current_leader.and_then(|leader| {
            seen.membership_config.membership().get_node(&leader).map(|node| node.addr.clone())
        });
        let leads = seen.state == ServerState::Leader && has_majority;
        let leader = leader.filter(|_| leads || seen.current_leader != Some(member));
        let membership = seen.membership_config.membership();
        let members =
            membership.voter_ids().filter_map(|id| membership.get_node(&id)).map(|node| node.addr.clone());
        let members = members.collect();
        let now = Leadership { member, leads, term: seen.current_term, leader, members };
        leadership.send_if_modified(|last| {
            let changed = *last != now;
            *last = now;
            changed
        });
        let changed = tokio::time::timeout(WATCH_INTERVAL, metrics.changed()).await;
        made_after = changed.is_ok().then_some(looked);
        if let Ok(Err(_)) = changed {
            failure.send_replace(Some("it was stopped".to_owned()));
            return;
        }
    }
}

fn not_leader(forward: ForwardToLeader<u64, BasicNode>) -> Error {
    Error::NotLeader { leader: forward.leader_node.map(|node| node.addr) }
}

fn stopped(fatal: &Fatal<u64>) -> Error {
    Error::Stopped(fatal.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_covers_several_heartbeats() {
        for ms in [0, 50, 500, 10_000] {
            let Timeouts { heartbeat_ms, lease_ms } = Timeouts::of(Duration::from_millis(ms));
            assert!(0 < heartbeat_ms && heartbeat_ms * 5 < lease_ms);
        }
    }
}

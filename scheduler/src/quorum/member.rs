//! One JobManager's part in the quorum, the Raft group that provides high availability. The member starts the
//! openraft node, reports leadership, changes the membership and handles the other members' RPCs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
    str::FromStr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use openraft::{
    BasicNode, ChangeMembers, Config, Raft, ServerState, SnapshotPolicy,
    error::{CheckIsLeaderError, ClientWriteError, Fatal, ForwardToLeader, InitializeError, RaftError},
    raft::{AppendEntriesRequest, InstallSnapshotRequest, VoteRequest},
};
use serde::{Deserialize, Serialize};
use thalweg_rpc::Trust;
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use super::{
    command::MemberId,
    election::{Candidate, LeaderLease, PreVote},
    encoding,
    log_store::{self, LogStore},
    network::Calls,
    proposer::{self, Proposals},
    snapshot,
    state_machine::{StateMachine, ToState},
    types::{LogId, TypeConfig, Vote},
};
use crate::ground::Ground;

/// Lower limit of the leader lease. It must cover several heartbeats and disk syncs.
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

/// A member's id and address, written as `2@jm-2:8081`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "MemberFields")]
pub struct MemberAddress {
    pub member: MemberId,
    /// The control port, as `host:port`.
    pub address: String,
}

/// The error for a string that is not `number@host:port`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a member: expected `number@host:port`")]
pub struct InvalidMember(String);

impl FromStr for MemberAddress {
    type Err = InvalidMember;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidMember(text.chars().take(100).collect());
        let (member, address) = text.trim().split_once('@').ok_or_else(invalid)?;
        let member = member.parse().ok().filter(|member| *member > 0).ok_or_else(invalid)?;
        let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|(_, port)| port);
        port.and_then(|port| port.parse::<u16>().ok()).ok_or_else(invalid)?;
        Ok(Self { member, address: address.to_owned() })
    }
}

/// Validates the JSON form by the same rules as the string form.
impl TryFrom<MemberFields> for MemberAddress {
    type Error = InvalidMember;

    fn try_from(MemberFields { member, address }: MemberFields) -> Result<Self, InvalidMember> {
        format!("{member}@{address}").parse()
    }
}

/// The JSON form of a `MemberAddress`, before validation.
#[derive(Deserialize)]
struct MemberFields {
    member: MemberId,
    address: String,
}

impl fmt::Display for MemberAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.member, self.address)
    }
}

/// The configuration of one quorum member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberConfig {
    /// This member's id, which must never change.
    pub member: MemberId,
    /// The initial members of a new quorum. Empty if this member waits to be added to an existing one.
    pub members: Vec<MemberAddress>,
    /// A local directory that only this member uses.
    pub folder: PathBuf,
    /// How long the leader may be silent before another member starts an election.
    pub election_timeout: Duration,
    pub log: LogLimits,
}

/// Controls when the Raft log is compacted into a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogLimits {
    /// Entries between two snapshots.
    pub snapshot_every: u64,
    /// Entries to keep although a snapshot covers them, so that a slightly lagging member needs no snapshot.
    pub kept: u64,
}

impl Default for LogLimits {
    fn default() -> Self {
        Self { snapshot_every: 4096, kept: 1024 }
    }
}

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

/// One member's entry in a [`QuorumStatus`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MemberStatus {
    pub member: MemberId,
    /// The control port, as `host:port`.
    pub address: String,
    /// `false` for a learner, which is still catching up.
    pub votes: bool,
    pub leads: bool,
    /// The highest log index known to be replicated to this member. Only the leader reports it.
    pub matched: Option<u64>,
}

/// One member's view of the quorum, as shown by `thalweg quorum status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct QuorumStatus {
    /// The member whose view this is.
    pub member: MemberId,
    /// The highest term that this member has seen.
    pub term: u64,
    pub leader: Option<MemberId>,
    pub last_log_index: Option<u64>,
    pub applied_index: Option<u64>,
    /// The last log index that the latest snapshot covers.
    pub snapshot_index: Option<u64>,
    pub members: Vec<MemberStatus>,
}

/// A cloneable handle to a running quorum member.
#[derive(Clone)]
pub struct QuorumMember {
    raft: Raft<TypeConfig>,
    config: MemberConfig,
    log: LogStore,
    leader_lease: Arc<LeaderLease>,
    /// The highest commit index plus one that a leader has sent since startup, or 0 if none has.
    leader_committed: Arc<AtomicU64>,
    leadership: watch::Receiver<Leadership>,
    failure: watch::Receiver<Option<String>>,
}

impl QuorumMember {
    /// Starts a member, which authenticates to the others with `trust`. It replicates the commands from
    /// `proposals`, and sends committed ones to the owner of the state through `to_state`.
    pub async fn start(
        config: MemberConfig,
        trust: Trust,
        ground: &Ground,
        to_state: mpsc::Sender<ToState>,
        proposals: Proposals,
    ) -> Result<Self, Error> {
        let log = LogStore::open_once_free(&*ground.disk, &config.folder, LOG_LOCK_TIMEOUT).await?;
        log.stand_down(config.member)?;
        let machine = StateMachine::open(ground.disk.clone(), &config.folder, to_state).await?;
        let timeouts = Timeouts::of(config.election_timeout);
        let raft_config = Config {
            cluster_name: "thalweg".to_owned(),
            heartbeat_interval: timeouts.heartbeat_ms,
            // openraft uses the maximum as the leader lease. The minimum has no effect, because `election.rs`
            // triggers the elections.
            election_timeout_min: timeouts.lease_ms / 2,
            election_timeout_max: timeouts.lease_ms,
            enable_elect: false,
            install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(config.log.snapshot_every),
            max_in_snapshot_log_to_keep: config.log.kept,
            replication_lag_threshold: config.log.snapshot_every + config.log.kept,
            purge_batch_size: 256,
            ..Config::default()
        };
        let raft_config = raft_config.validate().map_err(|error| Error::Start(error.to_string()))?;
        let (member, calls) = (config.member, Calls::new(trust));
        let raft = Raft::new(member, Arc::new(raft_config), calls.clone(), log.clone(), machine).await;
        let raft = raft.map_err(|error| Error::Start(error.to_string()))?;
        bootstrap(&raft, &config).await?;
        let (leadership, seen) =
            watch::channel(Leadership { member: config.member, ..Leadership::default() });
        let (failure, failed) = watch::channel(None);
        tokio::spawn(proposer::propose(raft.clone(), proposals));
        tokio::spawn(monitor(raft.clone(), member, timeouts, leadership, failure));
        let leader_lease = Arc::new(LeaderLease::new(timeouts.lease()));
        let candidate = Candidate {
            raft: raft.clone(),
            member,
            log: log.clone(),
            calls,
            leader_lease: leader_lease.clone(),
        };
        tokio::spawn(candidate.run());
        let leader_committed = Arc::default();
        Ok(Self { raft, config, log, leader_lease, leader_committed, leadership: seen, failure: failed })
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
        match self.raft.ensure_linearizable().await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(forward))) => {
                Err(not_leader(forward))
            }
            Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {
                Err(Error::NotLeader { leader: None })
            }
            Err(RaftError::Fatal(fatal)) => Err(stopped(&fatal)),
        }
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
        self.leader_lease.is_valid(Instant::now()) && (1..=applied.index + 1).contains(&leader_committed)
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
        });
        QuorumStatus {
            member: self.config.member,
            term: metrics.current_term,
            leader: metrics.current_leader,
            last_log_index: metrics.last_log_index,
            applied_index: metrics.last_applied.map(|log_id| log_id.index),
            snapshot_index: metrics.snapshot.map(|log_id| log_id.index),
            members: members.collect(),
        }
    }

    /// Adds a member as a learner, and makes it a voter once it has caught up.
    /// An existing member keeps its old address.
    pub async fn add(&self, new: MemberAddress) -> Result<(), Error> {
        let voters = ChangeMembers::AddVoterIds([new.member].into());
        with_change_timeout(async {
            self.add_learner(new).await?;
            self.change_members(voters).await
        })
        .await
    }

    /// Adds a member that receives the log but does not vote, and waits until it has caught up. If it does
    /// not, it remains a learner until it is removed.
    pub async fn add_learner(&self, new: MemberAddress) -> Result<(), Error> {
        with_change_timeout(self.catch_up([(new.member, BasicNode { addr: new.address })].into())).await
    }

    /// Replaces the voters in one step, so that a quorum can grow from one to three without ever depending on
    /// both of two. New voters must be reachable learners. Voters that are left out leave the quorum.
    pub async fn set_voters(&self, voters: BTreeSet<MemberId>) -> Result<(), Error> {
        let mut learners = BTreeMap::new();
        for voter in &voters {
            let MemberStatus { member, address, votes, .. } = self.member_status(*voter)?;
            learners.extend((!votes).then_some((member, BasicNode { addr: address })));
        }
        with_change_timeout(async {
            self.catch_up(learners).await?;
            self.change_members(ChangeMembers::ReplaceAllVoters(voters)).await
        })
        .await
    }

    /// Removes a voter or a learner. This member must be the leader.
    pub async fn remove(&self, member: MemberId) -> Result<(), Error> {
        let change = match self.member_status(member)?.votes {
            true => ChangeMembers::RemoveVoters([member].into()),
            false => ChangeMembers::RemoveNodes([member].into()),
        };
        with_change_timeout(self.change_members(change)).await
    }

    fn member_status(&self, member: MemberId) -> Result<MemberStatus, Error> {
        let found = self.status().members.into_iter().find(|known| known.member == member);
        found.ok_or_else(|| Error::Change(format!("there is no member {member}")))
    }

    /// Appends an entry that makes `members` at least learners, and waits until they have stored it.
    ///
    /// openraft's own wait accepts a lag of thousands of entries. With a short log, that includes a member
    /// that has never answered, and promoting it can cost the quorum its majority for good.
    async fn catch_up(&self, members: BTreeMap<MemberId, BasicNode>) -> Result<(), Error> {
        if members.is_empty() {
            return Ok(());
        }
        let entry = self.change_members(ChangeMembers::AddNodes(members.clone())).await?;
        let mut metrics = self.raft.metrics();
        loop {
            let matched = metrics.borrow_and_update().replication.clone();
            let matched = matched.ok_or(Error::NotLeader { leader: None })?;
            if members.keys().all(|member| matched.get(member).is_some_and(|upto| *upto >= Some(entry))) {
                return Ok(());
            }
            metrics.changed().await.map_err(|_| stopped(&Fatal::Stopped))?;
        }
    }

    async fn change_members(&self, change: ChangeMembers<MemberId, BasicNode>) -> Result<LogId, Error> {
        Ok(self.raft.change_membership(change, false).await.map_err(change_failed)?.log_id)
    }

    /// Handles an encoded RPC from another member. Returns `None` if `call` is not a known RPC.
    pub async fn answer(&self, call: &str, body: &[u8]) -> Option<Result<Vec<u8>, Error>> {
        Some(match call {
            "append" => self.append(body).await,
            "vote" => self.vote(body).await,
            "would-vote" => self.would_vote(body),
            "snapshot" => self.snapshot(body).await,
            _ => return None,
        })
    }

    async fn append(&self, body: &[u8]) -> Result<Vec<u8>, Error> {
        let request: AppendEntriesRequest<TypeConfig> = encoding::decode(body)?;
        self.renew_lease(&request.vote);
        let committed = request.leader_commit.map_or(0, |log_id| log_id.index + 1);
        let response = self.raft.append_entries(request).await;
        self.leader_committed.fetch_max(committed, Relaxed);
        Ok(encoding::encode(&response)?)
    }

    async fn vote(&self, body: &[u8]) -> Result<Vec<u8>, Error> {
        let request: VoteRequest<u64> = encoding::decode(body)?;
        let response = self.raft.vote(request).await;
        if response.as_ref().is_ok_and(|response| response.vote_granted) {
            self.leader_lease.renew(Instant::now());
        }
        Ok(encoding::encode(&response)?)
    }

    fn would_vote(&self, body: &[u8]) -> Result<Vec<u8>, Error> {
        let PreVote { last_log_id, .. } = encoding::decode(body)?;
        let leads = self.leadership.borrow().leads;
        // A member that cannot read its log denies the pre-vote.
        let own = self.log.last_log_id();
        let would =
            !leads && own.is_ok_and(|own| self.leader_lease.would_vote(last_log_id, own, Instant::now()));
        Ok(encoding::encode(&would)?)
    }

    /// Renews the leader's lease, unless the request is from a stale leader. Called on arrival, so that a
    /// slow disk does not cause an election.
    fn renew_lease(&self, vote: &Vote) {
        if *vote >= self.raft.metrics().borrow().vote {
            self.leader_lease.renew(Instant::now());
        }
    }

    async fn snapshot(&self, body: &[u8]) -> Result<Vec<u8>, Error> {
        let request: InstallSnapshotRequest<TypeConfig> = encoding::decode(body)?;
        self.renew_lease(&request.vote);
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
async fn bootstrap(raft: &Raft<TypeConfig>, config: &MemberConfig) -> Result<(), Error> {
    let members = config.members.iter();
    let members: BTreeMap<_, _> =
        members.map(|member| (member.member, BasicNode { addr: member.address.clone() })).collect();
    match members.keys().next() {
        // This member waits to be added to an existing quorum.
        None => Ok(()),
        Some(first) if *first == config.member => initialize(raft, members).await,
        Some(_) => {
            let (raft, wait) = (raft.clone(), config.election_timeout * BOOTSTRAP_WAIT_TIMEOUTS);
            tokio::spawn(async move {
                tokio::time::sleep(wait).await;
                // If Raft has failed by now, `monitor` reports that.
                if matches!(raft.is_initialized().await, Ok(false))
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
    leadership: watch::Sender<Leadership>,
    failure: watch::Sender<Option<String>>,
) {
    let mut metrics = raft.metrics();
    let mut last_alone = None;
    loop {
        let seen = metrics.borrow_and_update().clone();
        if let Err(fatal) = &seen.running_state {
            if *fatal != Fatal::Stopped {
                tracing::error!(error = %fatal, "this member of the quorum has failed");
            }
            failure.send_replace(Some(fatal.to_string()));
            leadership.send_if_modified(|last| std::mem::take(&mut last.leads));
            return;
        }
        if seen.membership_config.membership().voter_ids().count() == 1 {
            last_alone = Some(Instant::now());
        }
        // A sole voter is its own majority. Voters that join it get one lease to answer.
        let alone = last_alone.is_some_and(|at| at.elapsed() <= timeouts.lease());
        let has_majority =
            alone || seen.millis_since_quorum_ack.is_some_and(|silent| silent <= timeouts.lease_ms);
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
        let wait = tokio::time::timeout(WATCH_INTERVAL, metrics.changed());
        if let Ok(Err(_)) = wait.await {
            failure.send_replace(Some("it was stopped".to_owned()));
            return;
        }
    }
}

async fn with_change_timeout<T>(change: impl Future<Output = Result<T, Error>>) -> Result<(), Error> {
    tokio::time::timeout(CHANGE_TIMEOUT, change).await.map_err(|_| Error::Timeout)?.map(|_| ())
}

fn change_failed(error: RaftError<u64, ClientWriteError<u64, BasicNode>>) -> Error {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => not_leader(forward),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            Error::Change(error.to_string())
        }
        RaftError::Fatal(fatal) => stopped(&fatal),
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

    #[test]
    fn members_have_a_number_and_an_address() {
        let member: MemberAddress = "2@jm-2:8081".parse().unwrap();
        assert_eq!((member.member, member.address.as_str()), (2, "jm-2:8081"));
        for wrong in ["jm:8081", "0@jm:1", "x@jm:1", "1@jm", "1@:1", "1@jm:http"] {
            let error = wrong.parse::<MemberAddress>().unwrap_err().to_string();
            assert!(error.contains(wrong) && error.contains("number@host:port"), "{error}");
        }
    }
}

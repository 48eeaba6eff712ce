//! Decides when a member starts an election. Who wins is still decided by openraft alone.
//!
//! openraft's election timer is disabled. It picks one random timeout per process, checks it only every 1.5
//! heartbeats, and lets members campaign that cannot win. Each such campaign deposes the leader or delays the
//! election.
//!
//! Here, a member that has not heard from the leader for a full lease first runs a *pre-vote* (Ongaro,
//! "Consensus: Bridging Theory and Practice", 2014, section 9.6). It asks the others whether they would vote
//! for it, which writes nothing, and campaigns only if a majority would. So a partitioned member cannot
//! depose the leader, and a member with a stale log cannot delay an election. Members take turns, which makes
//! split votes rare.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use openraft::{BasicNode, Raft, ServerState};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{
    command::MemberId,
    log_store::LogStore,
    network::Calls,
    types::{LogId, TypeConfig},
};

/// Extra wait after the lease expires. Other members may have heard from the leader slightly later.
const MARGIN: Duration = Duration::from_millis(30);
/// Time between the turns of two members. It is enough for an election with two disk syncs.
const TURN: Duration = Duration::from_millis(100);
/// Delay before retrying a failed pre-vote.
const ASK_AGAIN: Duration = Duration::from_millis(50);
/// How often a leader or a learner checks whether it has become eligible to campaign.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// A request that asks a member whether it would vote for `candidate`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreVote {
    pub candidate: MemberId,
    /// The last entry in the candidate's log.
    pub last_log_id: Option<LogId>,
}

/// Tracks when this member last heard from a leader.
#[derive(Debug)]
pub struct Silence {
    started: Instant,
    heard: Mutex<Option<Instant>>,
    lease: Duration,
}

impl Silence {
    /// Starts with no known leader. A leader is considered alive for `lease` after each contact.
    pub fn new(lease: Duration) -> Self {
        Self { started: Instant::now(), heard: Mutex::new(None), lease }
    }

    /// Renews the lease, after hearing from the leader or granting a vote.
    pub fn broken(&self, now: Instant) {
        *self.heard.lock() = Some(now);
    }

    /// Returns whether the lease has not expired yet.
    pub fn hears(&self, now: Instant) -> bool {
        self.heard.lock().is_some_and(|heard| now.duration_since(heard) < self.lease)
    }

    /// Returns whether to grant a pre-vote: the lease has expired, and the candidate's log is at least as
    /// recent as this member's.
    pub fn would_vote(&self, other: Option<LogId>, own: Option<LogId>, now: Instant) -> bool {
        !self.hears(now) && other >= own
    }

    /// Returns when this member may campaign, if `rank` others go first.
    fn turn(&self, rank: u32) -> Instant {
        let since = self.heard.lock().unwrap_or(self.started);
        since + self.lease + MARGIN + TURN * rank
    }
}

/// Returns how many voters take their turn before `member`, or `None` if it is not a voter. Turns go by id,
/// starting after the last leader: with voters 1, 2, 3 and last leader 2, the order is 3, 1, 2.
fn rank(member: MemberId, last_leader: Option<MemberId>, voters: &BTreeSet<MemberId>) -> Option<u32> {
    let behind = |leader: MemberId| voters.range(leader + 1..).chain(voters.range(..=leader));
    let position = match last_leader {
        Some(leader) => behind(leader).position(|voter| *voter == member),
        None => voters.iter().position(|voter| *voter == member),
    };
    position.map(|position| position as u32)
}

/// The background task that starts this member's elections.
pub(super) struct Candidate {
    pub(super) raft: Raft<TypeConfig>,
    pub(super) member: MemberId,
    pub(super) log: LogStore,
    pub(super) calls: Calls,
    pub(super) silence: Arc<Silence>,
}

impl Candidate {
    /// Runs a pre-vote whenever it is this member's turn, and campaigns if that succeeds. Returns when Raft
    /// stops.
    pub(super) async fn run(self) {
        let mut metrics = self.raft.metrics();
        let mut last_leader = None;
        let mut not_before = Instant::now();
        loop {
            let seen = metrics.borrow_and_update().clone();
            last_leader = seen.current_leader.or(last_leader);
            let membership = seen.membership_config.membership();
            let voters: BTreeSet<MemberId> = membership.voter_ids().collect();
            let rank = rank(self.member, last_leader, &voters).filter(|_| seen.state != ServerState::Leader);
            let turn = rank.map(|rank| match voters.len() {
                1 => not_before,
                _ => self.silence.turn(rank).max(not_before),
            });
            let now = Instant::now();
            if turn.is_some_and(|turn| turn <= now) {
                let others = membership.nodes().filter(|(id, _)| voters.contains(id) && **id != self.member);
                let others = others.map(|(id, node)| (*id, node.clone())).collect();
                not_before = match self.would_win(others).await {
                    true => {
                        tracing::info!(member = self.member, term = seen.current_term, "stands for election");
                        if self.raft.trigger().elect().await.is_err() {
                            return;
                        }
                        Instant::now() + TURN * voters.len() as u32
                    }
                    false => Instant::now() + ASK_AGAIN,
                };
                continue;
            }
            let until = turn.unwrap_or(now + LOOK_AGAIN);
            if let Ok(Err(_)) = tokio::time::timeout_at(until, metrics.changed()).await {
                return;
            }
        }
    }

    /// Runs a pre-vote and returns whether a majority, counting this member, would vote for it.
    async fn would_win(&self, others: BTreeMap<MemberId, BasicNode>) -> bool {
        let last_log_id = match self.log.last_log_id() {
            Ok(last_log_id) => last_log_id,
            Err(error) => {
                tracing::error!(%error, "the quorum's log cannot be read");
                return false;
            }
        };
        let question = PreVote { candidate: self.member, last_log_id };
        let (needed, mut votes) = (others.len().div_ceil(2), 0);
        let mut answers: FuturesUnordered<_> = others
            .into_iter()
            .map(|(id, node)| self.calls.peer(id, &node))
            .map(|peer| {
                let question = &question;
                async move { peer.would_vote(question, self.silence.lease).await }
            })
            .collect();
        while votes < needed {
            match answers.next().await {
                Some(vote) => votes += usize::from(vote),
                None => return false,
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, LogId};

    use super::*;

    fn log(term: u64, index: u64) -> Option<super::LogId> {
        Some(LogId::new(CommittedLeaderId::new(term, 1), index))
    }

    #[test]
    fn everybody_has_another_turn_and_the_last_leader_the_last() {
        let voters = BTreeSet::from([1, 2, 3, 7]);
        let ranks = |leader| [1, 2, 3, 7].map(|member| rank(member, leader, &voters).unwrap());
        assert_eq!(ranks(None), [0, 1, 2, 3]);
        assert_eq!(ranks(Some(2)), [2, 3, 0, 1]);
        assert_eq!(ranks(Some(7)), [0, 1, 2, 3]);
        // The last leader has been removed from the quorum.
        assert_eq!(ranks(Some(5)), [1, 2, 3, 0]);
        assert_eq!(rank(4, Some(2), &voters), None, "one that does not vote does not stand");
    }

    #[test]
    fn a_vote_is_promised_in_silence_and_to_those_who_know_as_much() {
        let lease = Duration::from_millis(500);
        let silence = Silence::new(lease);
        let start = Instant::now();
        assert!(
            silence.would_vote(log(2, 5), log(2, 5), start),
            "one that has just started has heard nobody"
        );
        silence.broken(start);
        let nearly = start + lease - Duration::from_millis(1);
        assert!(!silence.would_vote(log(9, 9), log(1, 1), start));
        assert!(!silence.would_vote(log(9, 9), log(1, 1), nearly));
        let over = start + lease;
        assert!(silence.would_vote(log(2, 5), log(2, 5), over));
        assert!(silence.would_vote(log(3, 1), log(2, 5), over));
        assert!(
            !silence.would_vote(log(2, 4), log(2, 5), over) && !silence.would_vote(None, log(1, 0), over)
        );
    }

    #[test]
    fn turns_are_counted_from_what_was_heard_last() {
        let lease = Duration::from_millis(500);
        let silence = Silence::new(lease);
        assert_eq!(silence.turn(0), silence.started + lease + MARGIN);
        let heard = silence.started + Duration::from_millis(200);
        silence.broken(heard);
        assert_eq!(silence.turn(2), heard + lease + MARGIN + TURN * 2);
    }
}

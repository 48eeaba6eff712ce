//! Passes commands from the dispatcher to Raft without blocking the dispatcher. A callback receives each
//! command's result.
//!
//! openraft syncs each proposal to disk by itself, and works off up to thousands of them before it sends a
//! heartbeat or reads an acknowledgement. A leader that is handed a burst therefore loses its lease. So the
//! proposals wait here, and Raft gets a few at a time.

use std::{
    future::poll_fn,
    sync::{Arc, OnceLock},
    task::{Context, Poll},
};

use openraft::{
    Raft,
    error::{ClientWriteError, ForwardToLeader},
};
use tokio::{sync::mpsc, time::Instant};

use super::{command::Command, election::LeaderLease, state::Refusal, types::TypeConfig};

/// Number of proposals that Raft gets from each lane before it may attend to its followers again.
const ROUND_MAX: usize = 4;

/// Why a proposed command did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposalError {
    /// The command was committed to the log, but the state machine rejected it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// This member is a follower, or no leader is elected.
    #[error("this member does not lead")]
    NotLeader {
        /// The leader's address, if known.
        leader: Option<String>,
    },
    /// The member is stopping. The command may or may not have been committed.
    #[error("this member is stopping")]
    Stopped,
    /// The command is in the log, but too many replies wait for the online backup to add this one.
    #[error("too many changes wait for the backup")]
    BackupBehind,
}

/// The callback that receives the result of a proposal.
pub type ProposalCallback = Box<dyn FnOnce(Result<(), ProposalError>) + Send>;

/// Where the dispatcher sends its commands.
pub enum Quorum {
    /// A standalone JobManager applies commands immediately and does not store them.
    Alone,
    /// Commands are replicated through Raft before they are applied.
    Member(Proposer),
}

type Proposal = (Command, ProposalCallback);

/// Sends proposals to the local Raft node. They fail unless it is the leader.
///
/// There are two lanes, and each keeps its order. Thousands of schedules can be due at once, and a checkpoint
/// or a user's request must not queue behind them.
#[derive(Clone)]
pub struct Proposer {
    main: mpsc::UnboundedSender<Proposal>,
    routine: mpsc::UnboundedSender<Proposal>,
    majority_lease: Arc<OnceLock<Arc<LeaderLease>>>,
}

/// The receiving end of a [`Proposer`].
pub struct Proposals {
    lanes: [mpsc::UnboundedReceiver<Proposal>; 2],
    /// The member sets it when it starts.
    pub(super) majority_lease: Arc<OnceLock<Arc<LeaderLease>>>,
}

impl Proposer {
    /// Creates the channel, so that the dispatcher can start before the member does.
    pub fn pair() -> (Self, Proposals) {
        // The lanes are unbounded because the driver must not block. In practice, each client waits for its
        // proposal's result, and a job or a run has only a few proposals in flight.
        let ((main, of_main), (routine, of_routine)) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let proposals = Proposals { lanes: [of_main, of_routine], majority_lease: Arc::default() };
        (Self { main, routine, majority_lease: proposals.majority_lease.clone() }, proposals)
    }

    /// Returns whether a majority has followed this member so recently that it cannot have elected another.
    pub fn has_lease(&self) -> bool {
        self.majority_lease.get().is_some_and(|lease| lease.is_valid(Instant::now()))
    }

    /// Queues a command. `decided` is called with its result.
    pub fn propose(&self, command: Command, decided: ProposalCallback) {
        let is_routine = matches!(&command, Command::Schedule(command) if command.is_routine());
        let lane = if is_routine { &self.routine } else { &self.main };
        if let Err(mpsc::error::SendError((_, decided))) = lane.send((command, decided)) {
            decided(Err(ProposalError::Stopped));
        }
    }
}

impl Proposals {
    /// Takes the first few proposals of each lane. Returns `None` once every proposer is gone.
    fn poll_round(&mut self, context: &mut Context<'_>) -> Poll<Option<Vec<Proposal>>> {
        let (mut round, mut is_open) = (Vec::new(), false);
        for lane in &mut self.lanes {
            is_open |= lane.poll_recv_many(context, &mut round, ROUND_MAX) != Poll::Ready(0);
        }
        if is_open && round.is_empty() { Poll::Pending } else { Poll::Ready(is_open.then_some(round)) }
    }
}

/// Appends proposals to the Raft log, without waiting for earlier ones to commit.
pub(super) async fn propose(raft: Raft<TypeConfig>, mut proposals: Proposals) {
    while let Some(round) = poll_fn(|context| proposals.poll_round(context)).await {
        for (command, decided) in round {
            append(&raft, command, decided).await;
        }
        // Raft answers this once it has worked off the round. If it has stopped, the next proposal says so.
        let _ = raft.with_raft_state(|_| ()).await;
    }
}

async fn append(raft: &Raft<TypeConfig>, command: Command, decided: ProposalCallback) {
    let Ok(answer) = raft.client_write_ff(command).await else { return decided(Err(ProposalError::Stopped)) };
    tokio::spawn(async move {
        decided(match answer.await {
            Ok(Ok(response)) => response.data.map_err(ProposalError::Refused),
            Ok(Err(ClientWriteError::ForwardToLeader(ForwardToLeader { leader_node, .. }))) => {
                Err(ProposalError::NotLeader { leader: leader_node.map(|node| node.addr) })
            }
            Ok(Err(ClientWriteError::ChangeMembershipError(_))) | Err(_) => Err(ProposalError::Stopped),
        });
    });
}

#[cfg(test)]
mod tests {
    use thalweg_scheduler_schedules::schedules::{self, RunId};

    use super::*;

    #[tokio::test]
    async fn a_burst_goes_in_short_rounds_and_holds_up_no_other_command() {
        let explain = |number| {
            let run = RunId { schedule: "etl".to_owned(), number };
            Command::Schedule(schedules::Command::Explain { run, why: String::new() })
        };
        let (proposer, mut proposals) = Proposer::pair();
        for command in (0..6).map(explain).chain([Command::Lead { member: 1 }]) {
            proposer.propose(command, Box::new(drop));
        }
        drop(proposer);
        let mut rounds = Vec::new();
        while let Some(round) = poll_fn(|context| proposals.poll_round(context)).await {
            rounds.push(Vec::from_iter(round.into_iter().map(|(command, _)| command)));
        }
        let first = [Command::Lead { member: 1 }].into_iter().chain((0..4).map(explain));
        assert_eq!(rounds, [Vec::from_iter(first), vec![explain(4), explain(5)]]);
    }
}

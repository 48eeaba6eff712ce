//! Passes commands from the dispatcher to Raft without blocking the dispatcher. A callback receives each
//! command's result.

use openraft::{
    Raft,
    error::{ClientWriteError, ForwardToLeader},
};
use tokio::sync::mpsc;

use super::{command::Command, state::Refusal, types::TypeConfig};

/// Why a proposed command did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Undecided {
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
}

/// The callback that receives the result of a proposal.
pub type Decided = Box<dyn FnOnce(Result<(), Undecided>) + Send>;

/// Where the dispatcher sends its commands.
pub enum Quorum {
    /// A standalone JobManager applies commands immediately and does not store them.
    Alone,
    /// Commands are replicated through Raft before they are applied.
    Member(Proposer),
}

/// Sends proposals to the local Raft node. They fail unless it is the leader.
#[derive(Clone)]
pub struct Proposer(mpsc::UnboundedSender<(Command, Decided)>);

/// The receiving end of a [`Proposer`].
pub struct Proposals(mpsc::UnboundedReceiver<(Command, Decided)>);

impl Proposer {
    /// Creates the channel, so that the dispatcher can start before the member does.
    pub fn pair() -> (Self, Proposals) {
        // The channel is unbounded because the driver must not block. In practice, each client waits for its
        // proposal's result, and a job has only a few proposals in flight.
        let (proposals, queue) = mpsc::unbounded_channel();
        (Self(proposals), Proposals(queue))
    }

    /// Queues a command. `decided` is called with its result.
    pub fn propose(&self, command: Command, decided: Decided) {
        if let Err(mpsc::error::SendError((_, decided))) = self.0.send((command, decided)) {
            decided(Err(Undecided::Stopped));
        }
    }
}

/// Appends proposals to the Raft log in order, without waiting for earlier ones to commit.
pub(super) async fn propose(raft: Raft<TypeConfig>, mut proposals: Proposals) {
    while let Some((command, decided)) = proposals.0.recv().await {
        let answer = match raft.client_write_ff(command).await {
            Ok(answer) => answer,
            Err(_) => {
                decided(Err(Undecided::Stopped));
                continue;
            }
        };
        tokio::spawn(async move {
            decided(match answer.await {
                Ok(Ok(response)) => response.data.map_err(Undecided::Refused),
                Ok(Err(ClientWriteError::ForwardToLeader(ForwardToLeader { leader_node, .. }))) => {
                    Err(Undecided::NotLeader { leader: leader_node.map(|node| node.addr) })
                }
                Ok(Err(ClientWriteError::ChangeMembershipError(_))) | Err(_) => Err(Undecided::Stopped),
            });
        });
    }
}

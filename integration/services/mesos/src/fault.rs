//! What a test can do to the cluster: the body of `POST /fault`.

use serde::{Deserialize, Serialize};

/// A fault, or the end of one. `agent` counts from 0.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "snake_case", deny_unknown_fields)]
pub enum Fault {
    /// Breaks every subscription's connection.
    DropStream {
        /// Sends half a record first.
        #[serde(default)]
        mid_record: bool,
    },
    /// Stops or resumes heartbeats. The connection stays open.
    Heartbeats {
        /// True is the normal state.
        #[serde(default)]
        on: bool,
    },
    /// Changes how records are cut into HTTP chunks.
    Chunks {
        /// Applies from the next record on.
        mode: Chunks,
    },
    /// Crashes the leading master. The next one, or the only one, takes over with an empty memory.
    FailOver {
        /// For this long the old leader's port is closed and the others know no leader.
        #[serde(default)]
        election_ms: u64,
        /// Then the new leader recovers for this long.
        #[serde(default)]
        recovery_ms: u64,
        /// Then the agents stay away for this long.
        #[serde(default)]
        agents_return_ms: u64,
    },
    /// Loses the next acknowledgements, so that their updates come again.
    DropAcknowledgements {
        /// How many are lost.
        count: u32,
    },
    /// Sends every agent's update twice.
    DuplicateUpdates {
        /// False is the normal state.
        #[serde(default)]
        on: bool,
    },
    /// Stops or resumes the allocator.
    Offers {
        /// True is the normal state.
        #[serde(default)]
        on: bool,
    },
    /// Rescinds all outstanding offers.
    Rescind,
    /// Rescinds the offers of the next ACCEPT calls just before these arrive.
    RescindOnAccept {
        /// How many calls with operations lose the race.
        count: u32,
    },
    /// Pauses an agent's processes and marks it unreachable.
    LoseAgent {
        /// The agent's index.
        agent: usize,
    },
    /// Marks an agent unreachable while its processes run on.
    PartitionAgent {
        /// The agent's index.
        agent: usize,
    },
    /// Cuts an agent's connection, as in the time before the master's pings run out.
    DisconnectAgent {
        /// The agent's index.
        agent: usize,
    },
    /// Brings back an agent that was lost, partitioned or disconnected.
    ReturnAgent {
        /// The agent's index.
        agent: usize,
    },
    /// Kills an agent's processes and marks it gone for ever.
    RemoveAgent {
        /// The agent's index.
        agent: usize,
    },
    /// Kills an agent's tasks by their kill policies, and offers it no more.
    DrainAgent {
        /// The agent's index.
        agent: usize,
    },
    /// Schedules maintenance, so that frameworks with tasks on the agent get inverse offers.
    Maintenance {
        /// The agent's index.
        agent: usize,
        /// When the announced unavailability starts. The agent does not go down by itself.
        #[serde(default)]
        start_in_ms: u64,
    },
    /// Ends an agent's draining and maintenance.
    ReactivateAgent {
        /// The agent's index.
        agent: usize,
    },
    /// Removes every disconnected framework, as if its failover timeout had passed.
    ExpireFailoverTimeout,
    /// Sends SIGKILL to a task's processes.
    KillTask {
        /// The task's id.
        task: String,
        /// Reports it as the memory isolator would.
        #[serde(default)]
        out_of_memory: bool,
    },
}

/// How records are cut into HTTP chunks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Chunks {
    /// One record is one chunk.
    #[default]
    Whole,
    /// A record is cut in its length, and twice after it.
    Split,
    /// Records that are sent together share a chunk.
    Merge,
}

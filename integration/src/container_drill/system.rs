//! What the drill needs of a container system.

use std::{fmt::Debug, path::Path};

use anyhow::Result;
use serde_json::Value;

/// The session's workers. The two jobs together fill their slots.
pub const WORKERS: usize = 2;
pub const JOB_MANAGERS: usize = 3;

/// A system on which a session runs.
// The drill is one task, so these futures need not be `Send`.
#[expect(async_fn_in_trait)]
pub trait System {
    /// The kinds of fault that this system can suffer.
    type Fault: Copy + Debug + PartialEq + clap::ValueEnum + serde::Serialize;

    /// Returns a folder that the session's processes and this one have at the same path.
    fn folder(&self) -> &Path;

    /// Runs a client's command, such as `run`, on the session, and returns its standard output.
    async fn client(&self, arguments: &[&str]) -> Result<String>;

    /// Sends a GET request to the leader. Fails if there is none now.
    async fn get(&self, path: &str) -> Result<Value>;

    /// Returns the session's tasks or pods by the system's own count. Fails while one is starting or ending.
    async fn containers(&self) -> Result<Vec<Container>>;

    /// Returns the host of the leader's container.
    async fn leader_host(&self) -> Result<String>;

    /// Injects a fault, calls `meanwhile` as soon as the session should work again, and then ends the fault.
    /// Returns the containers that the fault may have cost.
    async fn disturb(
        &self,
        fault: Self::Fault,
        before: &SessionState,
        meanwhile: impl AsyncFnOnce() -> Result<()>,
    ) -> Result<Vec<Container>>;

    /// Stops the session, and checks that the system holds nothing of it.
    async fn stop(&self) -> Result<()>;

    /// Returns the containers' last output, for a failure's message.
    async fn logs(&self) -> String;
}

/// A running task or pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Container {
    pub name: String,
    /// Differs for each process that ever ran under the name.
    pub id: String,
    pub host: String,
    pub is_worker: bool,
}

/// The session just before a fault.
#[derive(Debug)]
pub struct SessionState {
    pub containers: Vec<Container>,
    pub leader: Container,
    /// A random one.
    pub worker: Container,
}

/// Returns the options that give a session its [`WORKERS`].
pub fn session_options() -> [String; 3] {
    let [min, max] = ["min", "max"].map(|end| format!("-Dslotmanager.number-of-slots.{end}={}", 2 * WORKERS));
    ["-Dtaskmanager.numberOfTaskSlots=2".to_owned(), min, max]
}

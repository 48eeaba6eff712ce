//! The processes that the YARN drill kills.

use anyhow::Result;
use rand::{RngExt as _, rngs::StdRng};

use crate::yarn::{Application, Container};

/// The session's workers. The two jobs together fill their slots.
pub const WORKERS: usize = 2;

/// What gets `kill -9`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
pub enum Fault {
    Leader,
    /// The JobManager in the ApplicationMaster's container
    Anchor,
    Worker,
    /// A NodeManager, which restarts and recovers its containers
    NodeManager,
    /// A NodeManager with its containers; it stays down until the session has recovered
    Node,
    /// The active ResourceManager, which restarts and recovers its applications
    ResourceManager,
    /// A DataNode; it stays down until both jobs have written output, and neither may restart
    DataNode,
}

impl Fault {
    /// Returns the containers that were killed.
    pub(super) async fn inject(
        self,
        session: &Application<'_>,
        random: &mut StdRng,
    ) -> Result<Vec<Container>> {
        let daemons = &session.yarn.hdfs;
        let mut victims = Vec::new();
        match self {
            Self::Leader => victims.push(session.leader().await?),
            Self::Anchor => victims = session.wait_for("anchor", 1).await?,
            Self::Worker => victims
                .push(session.wait_for("worker", WORKERS).await?.remove(random.random_range(0..WORKERS))),
            Self::NodeManager => {
                daemons.kill(&format!("nodemanager{}", random.random_range(1..=2)))?;
                daemons.restart()?;
            }
            Self::Node => victims = kill_minority_node(session)?,
            Self::ResourceManager => {
                daemons.kill(session.yarn.active().await?)?;
                daemons.restart()?;
            }
            // Always the same, because blocks from its last outage may still be only on the other.
            Self::DataNode => daemons.kill("datanode2")?,
        }
        victims.iter().for_each(Container::kill);
        Ok(victims)
    }
}

/// Kills a NodeManager and returns its containers. Spares the node with the quorum's majority, without which
/// the application fails by design.
fn kill_minority_node(session: &Application<'_>) -> Result<Vec<Container>> {
    let host = session.yarn.host(1)?;
    let (first, second): (Vec<_>, _) =
        session.containers().into_iter().partition(|container| container.host == host);
    let job_managers = first.iter().filter(|container| container.role != "worker").count();
    let (role, containers) =
        if job_managers < 2 { ("nodemanager1", first) } else { ("nodemanager2", second) };
    session.yarn.hdfs.kill(role)?;
    Ok(containers)
}

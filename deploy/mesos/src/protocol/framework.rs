//! How a framework and a master describe themselves.

use super::{
    basics::{Address, FrameworkId, Labels},
    schema::{enums, messages},
};

messages! {
    /// What a framework subscribes with. `user`, `checkpoint` and `principal` cannot change later.
    pub struct FrameworkInfo {
        /// The Unix user that tasks run as.
        1 user: String,
        2 name: String,
        /// Absent at the first subscription.
        3 id: Option<FrameworkId>,
        /// Seconds that tasks outlive a lost subscription. Mesos's default is 0.
        4 failover_timeout: Option<f64>,
        /// Whether tasks survive a restart of their agent's process.
        5 checkpoint: Option<bool>,
        7 hostname: Option<String>,
        8 principal: Option<String>,
        9 webui_url: Option<String>,
        10 capabilities: Vec<Capability>,
        11 labels: Option<Labels>,
        /// Needs [`CapabilityType::MultiRole`].
        12 roles: Vec<String>,
    }

    /// One entry of a framework's capabilities.
    #[derive(Copy, Eq)]
    pub struct Capability {
        1 kind: CapabilityType,
    }

    /// A master, as it registers in ZooKeeper.
    pub struct MasterInfo {
        1 id: String,
        /// An IPv4 address in network order, read as a little-endian number.
        2 ip: u32,
        3 port: u32,
        5 hostname: Option<String>,
        6 version: Option<String>,
        7 address: Option<Address>,
    }
}

enums! {
    /// A part of the protocol that a framework understands.
    pub enum CapabilityType {
        1 RevocableResources = "REVOCABLE_RESOURCES",
        2 TaskKillingState = "TASK_KILLING_STATE",
        3 GpuResources = "GPU_RESOURCES",
        4 SharedResources = "SHARED_RESOURCES",
        5 PartitionAware = "PARTITION_AWARE",
        6 MultiRole = "MULTI_ROLE",
        7 ReservationRefinement = "RESERVATION_REFINEMENT",
        8 RegionAware = "REGION_AWARE",
    }
}

impl From<CapabilityType> for Capability {
    fn from(kind: CapabilityType) -> Self {
        Self { kind }
    }
}

//! Offers, inverse offers, and the operations that a framework answers an offer with.

use super::{
    basics::{Address, AgentId, Nanos, OfferId},
    resource::{AllocationInfo, Attribute, Resource},
    schema::{enums, messages},
    task::TaskInfo,
};

messages! {
    /// Resources of one agent for one role. Nobody else gets them until the offer is answered.
    pub struct Offer {
        1 id: OfferId,
        3 agent_id: AgentId,
        4 hostname: String,
        5 resources: Vec<Resource>,
        7 attributes: Vec<Attribute>,
        8 url: Option<Url>,
        /// Maintenance that is planned for the agent.
        9 unavailability: Option<Unavailability>,
        10 allocation_info: Option<AllocationInfo>,
        11 domain: Option<DomainInfo>,
    }

    /// Asks for an agent's resources back, ahead of maintenance.
    pub struct InverseOffer {
        1 id: OfferId,
        4 agent_id: Option<AgentId>,
        5 unavailability: Unavailability,
        /// Empty means everything on the agent.
        6 resources: Vec<Resource>,
    }

    /// When an agent will be down. Without a duration, for good.
    #[derive(Copy)]
    pub struct Unavailability {
        1 start: Nanos,
        2 duration: Option<Nanos>,
    }

    /// An agent's HTTP endpoint.
    pub struct Url {
        1 scheme: String,
        2 address: Address,
        3 path: Option<String>,
    }

    /// Where an agent stands.
    pub struct DomainInfo {
        1 fault_domain: Option<FaultDomain>,
    }

    /// The region and the zone of an agent.
    pub struct FaultDomain {
        1 region: Named,
        2 zone: Named,
    }

    /// A region or a zone.
    pub struct Named {
        1 name: String,
    }

    /// One step of accepting an offer. The master applies the steps in order.
    pub struct Operation {
        1 kind: OperationType,
        2 launch: Option<Launch>,
        3 reserve: Option<Resources>,
        4 unreserve: Option<Resources>,
        5 create: Option<Volumes>,
        6 destroy: Option<Volumes>,
    }

    /// The tasks that an operation launches.
    pub struct Launch {
        1 task_infos: Vec<TaskInfo>,
    }

    /// What an operation reserves or unreserves, with the reservation.
    pub struct Resources {
        1 resources: Vec<Resource>,
    }

    /// The persistent volumes that an operation creates or destroys.
    pub struct Volumes {
        1 volumes: Vec<Resource>,
    }
}

enums! {
    /// Which field of an [`Operation`] is set.
    pub enum OperationType {
        1 Launch = "LAUNCH",
        2 Reserve = "RESERVE",
        3 Unreserve = "UNRESERVE",
        4 Create = "CREATE",
        5 Destroy = "DESTROY",
    }
}

impl Operation {
    /// Starts tasks.
    pub fn launch(task_infos: Vec<TaskInfo>) -> Self {
        Self { kind: OperationType::Launch, launch: Some(Launch { task_infos }), ..Self::default() }
    }

    /// Reserves resources for the role that they name.
    pub fn reserve(resources: Vec<Resource>) -> Self {
        Self { kind: OperationType::Reserve, reserve: Some(Resources { resources }), ..Self::default() }
    }

    /// Gives up reservations.
    pub fn unreserve(resources: Vec<Resource>) -> Self {
        Self { kind: OperationType::Unreserve, unreserve: Some(Resources { resources }), ..Self::default() }
    }

    /// Creates persistent volumes on reserved disk.
    pub fn create(volumes: Vec<Resource>) -> Self {
        Self { kind: OperationType::Create, create: Some(Volumes { volumes }), ..Self::default() }
    }

    /// Deletes persistent volumes with their data.
    pub fn destroy(volumes: Vec<Resource>) -> Self {
        Self { kind: OperationType::Destroy, destroy: Some(Volumes { volumes }), ..Self::default() }
    }
}

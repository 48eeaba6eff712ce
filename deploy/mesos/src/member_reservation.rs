//! What is reserved for a JobManager on an agent: CPUs, memory and a port, and a volume for its Raft folder.
//!
//! The reservations are labelled with the framework and a member's id, so they can be found without any
//! record.

use serde::{Deserialize, Serialize};

use crate::{
    allocation::{OWNER_LABEL, TaskResources, label},
    launcher,
    protocol::{
        AgentId, DiskInfo, FrameworkId, Offer, Operation, Persistence, Reservation, ReservationType,
        Resource, Volume, VolumeMode,
    },
    settings::Settings,
};

/// Where the volume is in a sandbox.
pub const VOLUME_PATH: &str = "volume";
const MEMBER_LABEL: &str = "thalweg.seat";

/// The resources reserved for one member. It is stored by the names of its fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReservation {
    /// Names the volume, and labels the reservations.
    pub id: String,
    /// The member's Raft id.
    pub member: u32,
    pub agent: AgentId,
    pub host: String,
    pub port: u16,
}

impl MemberReservation {
    /// Makes a reservation from resources of an offer, and returns the operations that apply it.
    pub fn reserve(
        member: u32,
        offer: &Offer,
        TaskResources { mut resources, port }: TaskResources,
        framework: &FrameworkId,
        settings: &Settings,
    ) -> (Self, [Operation; 2]) {
        let id = format!("thalweg-{member}-{}", offer.id.value);
        let reservation = Reservation {
            kind: Some(ReservationType::Dynamic),
            role: Some(settings.role.clone()),
            principal: settings.principal.clone(),
            labels: Some([(OWNER_LABEL, &framework.value), (MEMBER_LABEL, &id)].into_iter().collect()),
        };
        resources.iter_mut().for_each(|resource| resource.reservations = vec![reservation.clone()]);
        let disk = Some(DiskInfo {
            persistence: Some(Persistence { id: id.clone(), principal: settings.principal.clone() }),
            volume: Some(Volume {
                container_path: VOLUME_PATH.into(),
                host_path: None,
                mode: VolumeMode::ReadWrite,
            }),
            source: None,
        });
        let volume = resources.iter().find(|resource| resource.name == "disk").cloned();
        let create = Operation::create(Vec::from_iter(volume.map(|volume| Resource { disk, ..volume })));
        let reservation =
            Self { id, member, agent: offer.agent_id.clone(), host: offer.hostname.clone(), port };
        (reservation, [Operation::reserve(resources), create])
    }

    /// Returns the member's control port.
    pub fn address(&self) -> String {
        launcher::address(&self.host, self.port)
    }

    /// Returns the reservation's resources if all of them are offered, which proves that no task uses them.
    pub fn share_in(&self, offer: &Offer) -> Option<TaskResources> {
        let resources: Vec<_> = offer.resources.iter().filter(|it| self.holds(it)).cloned().collect();
        let has = |name| resources.iter().any(|resource| resource.name == name);
        let is_whole = ["cpus", "mem", "ports"].into_iter().all(has) && resources.iter().any(is_volume);
        is_whole.then_some(TaskResources { resources, port: self.port })
    }

    pub fn holds(&self, resource: &Resource) -> bool {
        label(resource, MEMBER_LABEL) == Some(&self.id)
    }
}

/// Returns whether a framework has reserved this resource for a member.
pub fn is_reserved_by(resource: &Resource, framework: &FrameworkId) -> bool {
    label(resource, OWNER_LABEL) == Some(&framework.value)
}

/// Returns the operations that destroy the volumes among reserved resources, and unreserve them all.
pub fn release<'a>(resources: impl Iterator<Item = &'a Resource>) -> Vec<Operation> {
    let resources: Vec<_> = resources.cloned().collect();
    let volumes: Vec<_> = resources.iter().filter(|resource| is_volume(resource)).cloned().collect();
    let bare: Vec<_> = resources.into_iter().map(|resource| Resource { disk: None, ..resource }).collect();
    let destroy = (!volumes.is_empty()).then(|| Operation::destroy(volumes));
    destroy.into_iter().chain((!bare.is_empty()).then(|| Operation::unreserve(bare))).collect()
}

fn is_volume(resource: &Resource) -> bool {
    resource.disk.as_ref().is_some_and(|disk| disk.persistence.is_some())
}

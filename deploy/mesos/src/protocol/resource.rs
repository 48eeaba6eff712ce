//! Resources and attributes of agents.
//!
//! [`Resource`] has every field that the master compares, so a copy from an offer with a smaller amount is
//! a part of that offer.

use super::{
    basics::{Labels, ResourceProviderId},
    schema::{enums, messages},
};

enums! {
    /// Which field of a resource or an attribute holds its value.
    pub enum ValueType {
        0 Scalar = "SCALAR",
        1 Ranges = "RANGES",
        2 Set = "SET",
        3 Text = "TEXT",
    }

    /// Whether an agent's flags or an operation made a reservation.
    pub enum ReservationType {
        1 Static = "STATIC",
        2 Dynamic = "DYNAMIC",
    }

    /// What kind of storage a disk resource is. The agent's root disk has none.
    pub enum DiskSourceType {
        1 Path = "PATH",
        /// A whole file system, which cannot be split.
        2 Mount = "MOUNT",
        3 Block = "BLOCK",
        4 Raw = "RAW",
    }

    /// Whether a task may write to a volume.
    pub enum VolumeMode {
        1 ReadWrite = "RW",
        2 ReadOnly = "RO",
    }
}

messages! {
    /// An amount of `cpus`, `mem`, `disk`, `ports` or anything else that an agent has.
    pub struct Resource {
        1 name: String,
        2 kind: ValueType,
        3 scalar: Option<Scalar>,
        4 ranges: Option<Ranges>,
        5 set: Option<Set>,
        /// With `reservation`, the format for frameworks without `RESERVATION_REFINEMENT`.
        6 role: Option<String>,
        7 disk: Option<DiskInfo>,
        8 reservation: Option<Reservation>,
        9 revocable: Option<Marker>,
        10 shared: Option<Marker>,
        11 allocation_info: Option<AllocationInfo>,
        12 provider_id: Option<ResourceProviderId>,
        /// A stack, whose last entry is in force.
        13 reservations: Vec<Reservation>,
    }

    /// A property of an agent, from its `--attributes`.
    pub struct Attribute {
        1 name: String,
        2 kind: ValueType,
        3 scalar: Option<Scalar>,
        4 ranges: Option<Ranges>,
        5 text: Option<Text>,
        6 set: Option<Set>,
    }

    /// A number, of which the master keeps three decimals.
    #[derive(Copy)]
    pub struct Scalar {
        1 value: f64,
    }

    /// Intervals of whole numbers.
    pub struct Ranges {
        1 range: Vec<Range>,
    }

    /// An interval that includes both ends.
    #[derive(Copy, Eq)]
    pub struct Range {
        1 begin: u64,
        2 end: u64,
    }

    /// Named items.
    pub struct Set {
        1 item: Vec<String>,
    }

    /// The value of a text attribute.
    pub struct Text {
        1 value: String,
    }

    /// The role that an offer was made to.
    pub struct AllocationInfo {
        1 role: Option<String>,
    }

    /// Keeps a resource for one role.
    pub struct Reservation {
        1 principal: Option<String>,
        2 labels: Option<Labels>,
        3 role: Option<String>,
        4 kind: Option<ReservationType>,
    }

    /// What is special about a `disk` resource.
    pub struct DiskInfo {
        1 persistence: Option<Persistence>,
        2 volume: Option<Volume>,
        3 source: Option<DiskSource>,
    }

    /// Makes a volume outlive its task.
    pub struct Persistence {
        1 id: String,
        2 principal: Option<String>,
    }

    /// A folder in a task's container.
    pub struct Volume {
        1 container_path: String,
        2 host_path: Option<String>,
        3 mode: VolumeMode,
    }

    /// Storage other than the agent's root disk.
    pub struct DiskSource {
        1 kind: DiskSourceType,
        2 path: Option<DiskRoot>,
        3 mount: Option<DiskRoot>,
        4 id: Option<String>,
        5 metadata: Option<Labels>,
        6 profile: Option<String>,
        7 vendor: Option<String>,
    }

    /// Where a disk is on its agent.
    pub struct DiskRoot {
        1 root: Option<String>,
    }

    /// A message without fields, which says something by being present.
    #[derive(Copy, Eq)]
    pub struct Marker {}
}

impl Resource {
    /// Returns an unreserved amount of a resource.
    pub fn scalar(name: &str, value: f64) -> Self {
        Self { name: name.into(), kind: ValueType::Scalar, scalar: Some(Scalar { value }), ..Self::default() }
    }

    /// Returns unreserved ranges of a resource, each with both ends.
    pub fn ranges(name: &str, ranges: impl IntoIterator<Item = (u64, u64)>) -> Self {
        let range = ranges.into_iter().map(|(begin, end)| Range { begin, end }).collect();
        Self { name: name.into(), kind: ValueType::Ranges, ranges: Some(Ranges { range }), ..Self::default() }
    }
}

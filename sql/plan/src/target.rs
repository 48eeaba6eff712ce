//! The planning target: a single process or a cluster.

/// Where a job will run, which determines its parallelism and how its plan is split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// A single process. A batch plan stays one vertex, with one partition per thread.
    Embedded { threads: u32 },
    /// A cluster of workers. The plan is split into vertices at its exchanges.
    Cluster {
        /// The default number of subtasks per vertex. Zero means `max_slots`.
        parallelism: u32,
        /// The maximum number of slots that a job can get.
        max_slots: u32,
    },
}

impl Target {
    /// Returns the target number of partitions, which is at least one.
    pub fn partitions(self) -> usize {
        let partitions = match self {
            Target::Embedded { threads } => threads,
            Target::Cluster { parallelism: 0, max_slots } => max_slots,
            Target::Cluster { parallelism, .. } => parallelism,
        };
        partitions.max(1) as usize
    }
}

//! The committable of a simulated sink: a range of row numbers in one shard, written by one attempt.
//!
//! Shards play the role of key groups. They are assigned to subtasks and redistributed on rescaling.

use std::{fmt, str::FromStr};

use bytes::Bytes;
use thalweg_graph::{Attempt, JobId, SubtaskId, VertexId, table::Committable};

/// The number of shards in a streaming job.
pub const SHARDS: u32 = 6;

/// The rows `from..to` of a shard that has `total` rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rows {
    /// The attempt that wrote the rows.
    pub attempt: Attempt,
    pub shard: u32,
    /// The number of shards in the job.
    pub shards: u32,
    pub from: u64,
    pub to: u64,
    pub total: u64,
}

impl Rows {
    /// Encodes the range as a committable.
    pub fn committable(&self) -> Committable {
        let Attempt { job, subtask, number } = self.attempt;
        let SubtaskId { vertex, index } = subtask;
        let Self { shard, shards, from, to, total, .. } = self;
        let text = format!("{:x} {} {index} {number} {shard} {shards} {from} {to} {total}", job.0, vertex.0);
        Committable(Bytes::from(text))
    }

    /// Decodes a committable, or returns `None` if it is malformed.
    pub fn decode(committable: &Committable) -> Option<Self> {
        let text = std::str::from_utf8(&committable.0).ok()?;
        let mut parts = text.split(' ');
        let job = JobId(u128::from_str_radix(parts.next()?, 16).ok()?);
        let mut next = || u64::from_str(parts.next()?).ok();
        let subtask = SubtaskId { vertex: VertexId(next()? as u32), index: next()? as u32 };
        let attempt = Attempt { job, subtask, number: next()? as u32 };
        let (shard, shards) = (next()? as u32, next()? as u32);
        Some(Self { attempt, shard, shards, from: next()?, to: next()?, total: next()? })
    }
}

impl fmt::Display for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} shard {} {}..{} of {}", self.attempt, self.shard, self.from, self.to, self.total)
    }
}

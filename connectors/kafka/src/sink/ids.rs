//! Transactional ids, of the form `PREFIX-JOB-VERTEX-SUBTASK-ATTEMPT-NUMBER`.
//!
//! No two attempts share an id. A zombie attempt that resumes after a stall or a network partition therefore
//! cannot fence its successor by initializing its own ids.

use thalweg_graph::{Attempt, JobId, SubtaskId};

/// Generates the transactional ids of one attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdSpace {
    prefix: String,
    pub attempt: Attempt,
}

impl IdSpace {
    /// Creates the id space. `prefix` is the table's `sink.transactional-id-prefix`.
    pub fn new(prefix: &str, attempt: Attempt) -> Self {
        Self { prefix: prefix.to_owned(), attempt }
    }

    /// Formats the attempt's transactional id with this sequence number.
    pub fn id(&self, number: u32) -> String {
        format!("{}-{}-{number}", self.attempt_counter(), self.attempt.number)
    }

    /// Returns the id whose epoch bounds the job's sink vertices, on brokers that cannot list ids.
    pub fn vertex_counter(&self) -> String {
        format!("{}-{}", self.prefix, self.attempt.job)
    }

    /// Returns the id whose epoch bounds the subtask's attempts, on brokers that cannot list ids.
    pub fn attempt_counter(&self) -> String {
        let SubtaskId { vertex, index } = self.attempt.subtask;
        format!("{}-{}-{index}", self.vertex_counter(), vertex.0)
    }

    /// Classifies an id's owner relative to this attempt. Returns `None` for another prefix or subtask.
    pub fn classify(&self, id: &str) -> Option<IdOwner> {
        let owner = owner(&self.prefix, id).filter(|owner| owner.subtask == self.attempt.subtask)?;
        Some(match owner.job == self.attempt.job {
            false => IdOwner::OtherJob,
            true if owner.number < self.attempt.number => IdOwner::Earlier(owner.number),
            true if owner.number > self.attempt.number => IdOwner::Later(owner.number),
            true => IdOwner::Own,
        })
    }
}

/// The owner of a transactional id of the same subtask, relative to the current attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IdOwner {
    Own,
    /// An earlier attempt, with its number.
    Earlier(u32),
    /// A later attempt, with its number.
    Later(u32),
    /// Another job that uses the same prefix.
    OtherJob,
}

/// Parses the attempt from a transactional id. Returns `None` unless the id has exactly this prefix.
pub fn owner(prefix: &str, id: &str) -> Option<Attempt> {
    let rest = id.strip_prefix(prefix)?.strip_prefix('-')?;
    let mut parts = rest.split('-');
    let job: JobId = parts.next()?.parse().ok()?;
    let mut numbers =
        parts.map(|part| part.parse().ok().filter(|_| part.bytes().all(|byte| byte.is_ascii_digit())));
    let [vertex, index, number, _] = [numbers.next()??, numbers.next()??, numbers.next()??, numbers.next()??];
    let subtask = SubtaskId { vertex: thalweg_graph::VertexId(vertex), index };
    numbers.next().is_none().then_some(Attempt { job, subtask, number })
}

#[cfg(test)]
mod tests {
    use thalweg_graph::VertexId;

    use super::*;

    #[test]
    fn ids_identify_their_attempt() {
        let attempt = |number| Attempt {
            job: JobId(0xab),
            subtask: SubtaskId { vertex: VertexId(2), index: 1 },
            number,
        };
        let job = JobId(0xab).to_string();
        let ids = IdSpace::new("etl", attempt(4));
        assert_eq!(ids.id(3), format!("etl-{job}-2-1-4-3"));
        assert_eq!(owner("etl", &ids.id(3)), Some(attempt(4)));
        let of = |number| IdSpace::new("etl", attempt(number)).id(0);
        assert_eq!(
            [of(3), of(4), of(5)].map(|id| ids.classify(&id)),
            [IdOwner::Earlier(3), IdOwner::Own, IdOwner::Later(5)].map(Some)
        );
        assert_eq!(ids.classify(&format!("etl-{job}-2-11-5-3")), None);
        assert_eq!(ids.classify(&format!("etl-{}-2-1-5-3", JobId(0xac))), Some(IdOwner::OtherJob));
        let others = ["etl-x-2-1-4-3", "etl-2-1-4-3", "etl-2-1-3", "etl2-{job}-2-1-4-3", "etl-{job}-2-1-4-x"];
        let more = ["etl-{job}-2-1-4", "etl-{job}-2-1-4-3-5", "etl-1-{job}-2-1-4-3", "etl-{job}-2-1-4-+3"];
        for other in others.iter().chain(&more).map(|other| other.replace("{job}", &job)) {
            assert_eq!(owner("etl", &other), None, "{other}");
        }
    }
}

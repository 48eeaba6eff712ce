//! Finds, fences and reuses transactional ids on brokers before 3.0, which cannot list or describe them.
//!
//! Initializing an id aborts its open transaction and returns its next epoch, which is 0 for a new id. An attempt
//! numbers its ids without gaps, so they are fenced in order until a new one is reached. Two more ids carry no
//! transactions: their epochs tell the JobManager how many vertices and attempts to try. A transaction that is
//! missed delays `read_committed` consumers until its timeout, and loses no row.
//!
//! An attempt that starts after its successor goes unnoticed here. Its transactions are never committed.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use krafka::{
    KrafkaError,
    admin::{ListOffsetsOptions, OffsetSpec},
    consumer::TopicPartition,
    error::ErrorCode,
    producer::TransactionalProducer,
};
use thalweg_connector_core::error::Result;
use thalweg_graph::{Attempt, JobId, SubtaskId, VertexId};

use super::{
    committable::SampleRecord,
    coordinator::{ProducerEpoch, fence},
    ids::IdSpace,
};
use crate::client::{ADMIN_TIMEOUT, Client, failed};

/// The attempts that a new one fences, counted back from the last that opened a writer. Any of them may have died
/// while it fenced its own predecessors.
const EARLIER_ATTEMPTS: u32 = 8;
/// The search for a vertex's writers ends after this many subtasks in a row that opened none.
const MISSING_SUBTASKS_MAX: u32 = 4;
/// Well within the default `transactional.id.expiration.ms` of seven days.
const REGISTRATION_INTERVAL: Duration = Duration::from_secs(3 * 24 * 60 * 60);

/// The transactional ids that one attempt has initialized, by number.
pub struct ProbedIds {
    used: Vec<UsedId>,
    registered: Instant,
}

struct UsedId {
    producer: ProducerEpoch,
    /// When the last transaction was prepared, and one of its records. `None` if the id is free.
    prepared: Option<(Instant, Option<SampleRecord>)>,
}

impl ProbedIds {
    /// Fences the subtask's earlier attempts.
    pub async fn open(client: &Client, ids: &IdSpace) -> Result<Self> {
        let own = ids.attempt.number;
        let first = register(client, ids).await?.min(own).saturating_sub(EARLIER_ATTEMPTS);
        fence_attempts(client, ids, first..own).await?;
        // With a known epoch, the attempt notices if it is fenced before its first row.
        let producer = fence(client, &ids.id(0)).await?;
        Ok(Self { used: vec![UsedId { producer, prepared: None }], registered: Instant::now() })
    }

    /// Returns the lowest number without an open transaction, so that only the highest ids expire.
    pub async fn free_number(&mut self, client: &Client, ids: &IdSpace) -> Result<u32> {
        if self.registered.elapsed() > REGISTRATION_INTERVAL {
            register(client, ids).await?;
            self.registered = Instant::now();
        }
        let timeout = client.properties.transaction_timeout();
        for (number, used) in (0..).zip(&self.used) {
            let is_free = match &used.prepared {
                None => true,
                Some((prepared, _)) if prepared.elapsed() > timeout.saturating_mul(2) => true,
                Some((_, Some(sample))) => has_ended(client, sample).await,
                Some((_, None)) => false,
            };
            if is_free {
                return Ok(number);
            }
        }
        Ok(self.used.len() as u32)
    }

    /// Notes the new producer of a free id. Fails if an epoch was skipped: a commit keeps the epoch, but a timeout
    /// or another attempt raises it.
    pub fn initialized(&mut self, number: u32, new: &TransactionalProducer) -> Result<()> {
        let producer = ProducerEpoch { id: new.producer_id(), epoch: new.producer_epoch() };
        match self.used.get_mut(number as usize) {
            None => self.used.push(UsedId { producer, prepared: None }),
            Some(used) if used.producer.id != producer.id || used.producer.epoch == producer.epoch - 1 => {
                *used = UsedId { producer, prepared: None };
            }
            Some(_) => {
                let fenced =
                    KrafkaError::broker(ErrorCode::ProducerFenced, "its id is no longer this subtask's");
                return Err(failed("continue after transaction", new.transactional_id(), fenced));
            }
        }
        Ok(())
    }

    /// Notes that the id's transaction waits for its commit.
    pub fn prepared(&mut self, number: u32, sample: Option<SampleRecord>) {
        self.used[number as usize].prepared = Some((Instant::now(), sample));
    }
}

/// Aborts the open transactions of all attempts of a job.
pub async fn fence_job(client: &Client, prefix: &str, job: JobId) -> Result<()> {
    let ids_of = |vertex, index| {
        IdSpace::new(
            prefix,
            Attempt { job, subtask: SubtaskId { vertex: VertexId(vertex), index }, number: 0 },
        )
    };
    for vertex in 0..next_epoch(client, &ids_of(0, 0).vertex_counter()).await? {
        let mut index = 0;
        let mut missing = 0;
        while missing < MISSING_SUBTASKS_MAX {
            let ids = ids_of(vertex, index);
            let attempts = next_epoch(client, &ids.attempt_counter()).await?;
            fence_attempts(client, &ids, 0..attempts).await?;
            missing = if attempts == 0 { missing + 1 } else { 0 };
            index += 1;
        }
    }
    Ok(())
}

async fn fence_attempts(client: &Client, subtask: &IdSpace, attempts: Range<u32>) -> Result<()> {
    let mut ids = subtask.clone();
    for attempt in attempts.rev() {
        ids.attempt.number = attempt;
        let mut number = 0;
        while next_epoch(client, &ids.id(number)).await? > 0 {
            number += 1;
        }
    }
    Ok(())
}

/// Lets [`fence_job`] find this attempt. Returns a bound for the subtask's attempts that did so before.
async fn register(client: &Client, ids: &IdSpace) -> Result<u32> {
    let Attempt { subtask, number, .. } = ids.attempt;
    if subtask.index == 0 {
        raise_epoch(client, &ids.vertex_counter(), subtask.vertex.0).await?;
    }
    raise_epoch(client, &ids.attempt_counter(), number).await
}

/// Raises the id's epoch to at least `target`, and returns the first epoch that it got.
async fn raise_epoch(client: &Client, id: &str, target: u32) -> Result<u32> {
    let first = next_epoch(client, id).await?;
    for _ in first..target {
        fence(client, id).await?;
    }
    Ok(first)
}

async fn next_epoch(client: &Client, id: &str) -> Result<u32> {
    Ok(fence(client, id).await?.epoch.unsigned_abs().into())
}

/// Returns whether the last stable offset has passed the record. That shows nothing once retention has removed
/// the record, because the offset never lies before the start of the log.
async fn has_ended(client: &Client, sample: &SampleRecord) -> bool {
    offset(client, sample, OffsetSpec::Latest).await.is_some_and(|stable| stable > sample.offset)
        && offset(client, sample, OffsetSpec::Earliest).await.is_some_and(|start| start <= sample.offset)
}

async fn offset(client: &Client, sample: &SampleRecord, spec: OffsetSpec) -> Option<i64> {
    let request = [(TopicPartition::new(sample.topic.clone(), sample.partition), spec)];
    let options = ListOffsetsOptions::default().read_committed(true).timeout(ADMIN_TIMEOUT);
    let listed = client.admin().list_offsets(request, options).await.ok()?;
    Some(listed.into_values().next()?.ok()?.offset)
}

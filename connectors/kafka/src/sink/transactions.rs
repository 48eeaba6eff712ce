//! A subtask's pool of transactional producers.
//!
//! A producer alternates between writing and prepared. It can write again once the JobManager has committed
//! its transaction. These producers only begin and end transactions: the records go through `producer`.

use std::{
    ops::RangeInclusive,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use krafka::{
    KrafkaError,
    admin::{DescribeFeaturesOptions, DescribeTransactionsOptions, ListTransactionsOptions},
    error::ErrorCode,
    producer::TransactionalProducer,
};
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
};
use thalweg_net::Backoff;

use super::{
    committable::{SampleRecord, Transaction},
    coordinator::{describe, fence},
    ids::{IdOwner, IdSpace},
    probing::ProbedIds,
};
use crate::{
    client::{ADMIN_TIMEOUT, Client, RETRY_DELAY, failed},
    versions::KafkaVersion,
};

/// The Kafka states of a transaction that is neither committed nor aborted.
pub const OPEN_STATES: [&str; 2] = ["Ongoing", "PrepareEpochFence"];

/// How long another job with the same prefix has to end its open transactions, and so to show that it runs.
const OTHER_JOB_TIMEOUT: Duration = Duration::from_secs(10);

/// The highest level of `metadata.version` that Kafka 4.3 and 4.4 support. It does not tell the patch release.
const UNSAFE_METADATA_VERSIONS: RangeInclusive<i16> = 30..=33;

/// The highest epoch that Kafka gives to a producer.
const LAST_EPOCH: i16 = i16::MAX - 1;

/// A producer, with the sequence number of its transactional id.
pub struct NumberedProducer {
    number: u32,
    pub producer: TransactionalProducer,
}

/// The transactional producers of one attempt.
///
/// If another process takes over one of the ids to abort its transaction, this attempt is fenced for good.
pub struct Transactions {
    client: Client,
    ids: IdSpace,
    /// Producers whose transaction was handed to the JobManager, oldest first.
    prepared: Vec<NumberedProducer>,
    /// The next unused sequence number.
    next: u32,
    /// Replaces `prepared` and `next` if the brokers cannot describe transactions.
    probed: Option<ProbedIds>,
}

impl Transactions {
    /// Creates the pool, after aborting the transactions left open by earlier attempts and earlier jobs.
    /// Fails if a later attempt of the subtask has already started.
    ///
    /// Aborting is safe because the transactions of completed checkpoints are committed before a new attempt
    /// starts.
    pub async fn open(client: Client, ids: IdSpace, policy: &LossPolicy) -> Result<Self> {
        // If this process stalls, it must not abort the transactions that have begun in the meantime.
        let opened = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        if !client.has(KafkaVersion::V3_0).await? {
            if !client.has(KafkaVersion::V2_5).await? {
                return Err(Error::Unsupported(format!(
                    "`sink.delivery-guarantee` = `exactly-once` needs Kafka 2.5 or later, but a broker at `{}` is \
                     older; upgrade it, or use `at-least-once`",
                    client.servers
                )));
            }
            let probed = Some(ProbedIds::open(&client, &ids).await?);
            return Ok(Self { client, ids, prepared: Vec::new(), next: 0, probed });
        }
        let known = list(&client).await?;
        warn_of_unsafe_brokers(&client, policy).await;
        let classify = |id: &str| ids.classify(id);
        let earlier = known.iter().filter_map(|(id, _)| match classify(id) {
            Some(IdOwner::Earlier(attempt)) => Some(attempt),
            _ => None,
        });
        // The previous attempt may still be running, so fence its idle ids too.
        let last = earlier.max();
        let mut backoff = Backoff::fixed(RETRY_DELAY).with_timeout(OTHER_JOB_TIMEOUT);
        for (id, state) in known {
            let is_open = OPEN_STATES.contains(&state.as_str());
            let must_fence = match classify(&id) {
                Some(IdOwner::Later(later)) => {
                    let reason = format!(
                        "attempt {later} of this subtask has begun and supersedes attempt {}",
                        ids.attempt.number
                    );
                    let fenced = KrafkaError::broker(ErrorCode::ProducerFenced, reason);
                    return Err(failed("begin transactions at", &client.servers, fenced));
                }
                Some(IdOwner::Earlier(attempt)) => is_open || Some(attempt) == last,
                // A killed job's transaction would hide this job's rows until its timeout.
                Some(IdOwner::OtherJob) if is_open => {
                    let is_abandoned = stays_open(&client, &id, opened, &mut backoff).await?;
                    let finding = match is_abandoned {
                        true => {
                            "stays open and is aborted; if that job still runs or is restored, it may fail with lost rows"
                        }
                        false => "was open just now, so the two jobs may abort each other's transactions",
                    };
                    policy.possible(format!(
                        "transaction `{id}` of another job {finding}; give each job its own \
                         `sink.transactional-id-prefix`"
                    ));
                    is_abandoned
                }
                Some(IdOwner::Own | IdOwner::OtherJob) | None => false,
            };
            if must_fence {
                fence(&client, &id).await?;
            }
        }
        Ok(Self { client, ids, prepared: Vec::new(), next: 0, probed: None })
    }

    async fn producer(&self, number: u32) -> Result<TransactionalProducer> {
        let id = self.ids.id(number);
        let timeout = self.client.properties.transaction_timeout();
        let builder = self.client.properties.producer(&self.client.kafka).transaction_timeout(timeout);
        let built = builder.build_transactional(&id).await;
        built.map_err(|error| match &error {
            KrafkaError::Broker { code: ErrorCode::InvalidTransactionTimeout, .. } => Error::InvalidOption(format!(
                "the job's transactions may take {} ms (`properties.transaction.timeout.ms`), which is more than the brokers at \
                 `{}` allow; raise `transaction.max.timeout.ms` there, or lower it here: a job that is not restored within \
                 this time loses rows",
                timeout.as_millis(),
                self.client.servers
            )),
            _ => failed("begin a transaction as", &id, error),
        })
    }

    /// Starts a transaction on a free producer, or on a new one if none is free.
    pub async fn begin(&mut self) -> Result<NumberedProducer> {
        let numbered = match self.reclaim().await? {
            Some(numbered) => numbered,
            None => {
                let number = match &mut self.probed {
                    Some(probed) => probed.free_number(&self.client, &self.ids).await?,
                    None => self.next,
                };
                let producer = self.producer(number).await?;
                match &mut self.probed {
                    Some(probed) => probed.initialized(number, &producer)?,
                    None => self.next += 1,
                }
                NumberedProducer { number, producer }
            }
        };
        let started = numbered.producer.begin();
        started.map_err(|error| failed("begin a transaction as", &self.ids.id(numbered.number), error))?;
        Ok(numbered)
    }

    /// Parks the producer of a flushed transaction, and returns the identity that the JobManager needs to
    /// commit it.
    pub fn prepared(&mut self, numbered: NumberedProducer, sample: Option<SampleRecord>) -> Transaction {
        let producer = &numbered.producer;
        let transaction = Transaction {
            id: producer.transactional_id().to_owned(),
            producer_id: producer.producer_id(),
            producer_epoch: producer.producer_epoch(),
            is_v2: producer.transaction_version().is_v2(),
            rows: 0,
            bytes: 0,
            sample: sample.clone(),
        };
        match &mut self.probed {
            Some(probed) => probed.prepared(numbered.number, sample),
            None => self.prepared.push(numbered),
        }
        transaction
    }

    /// Takes a producer whose transaction the JobManager has committed. The others stay parked, so that each
    /// is checked right before its use: Kafka lets idle ids expire.
    async fn reclaim(&mut self) -> Result<Option<NumberedProducer>> {
        if self.prepared.is_empty() {
            return Ok(None);
        }
        let ids: Vec<String> = self.prepared.iter().map(|numbered| self.ids.id(numbered.number)).collect();
        let options = DescribeTransactionsOptions::default().timeout(ADMIN_TIMEOUT);
        let described = self.client.admin().describe_transactions(&ids, options).await;
        let described =
            described.map_err(|error| failed("describe the transactions at", &self.client.servers, error))?;
        let mut free = None;
        for numbered in std::mem::take(&mut self.prepared) {
            let id = self.ids.id(numbered.number);
            let description = match described.get(&id) {
                Some(Ok(description)) => description,
                Some(Err(KrafkaError::Broker { code: ErrorCode::TransactionalIdNotFound, .. })) => continue,
                _ => {
                    self.prepared.push(numbered);
                    continue;
                }
            };
            let producer = &numbered.producer;
            let is_own = description.producer_id == producer.producer_id();
            match description.state.as_str() {
                // Kafka replaces a producer id whose epochs run out. Retire the transactional id with it.
                "CompleteCommit" if producer.producer_epoch() == LAST_EPOCH => {}
                "CompleteCommit" if is_own && free.is_some() => self.prepared.push(numbered),
                "CompleteCommit" if is_own && producer.transaction_version().is_v2() => {
                    // Repeat the commit to update the producer's local state. This fails if it was fenced.
                    let committed = producer.commit().await;
                    committed.map_err(|error| failed("continue after transaction", &id, error))?;
                    free = Some(numbered);
                }
                // Protocol v1 would reuse the epoch, so a repeated commit after a failover could commit the
                // next transaction half-written. A new producer bumps the epoch.
                "CompleteCommit" if is_own && description.producer_epoch == producer.producer_epoch() => {
                    let number = numbered.number;
                    drop(numbered);
                    free = Some(NumberedProducer { number, producer: self.producer(number).await? });
                }
                "CompleteCommit" | "CompleteAbort" | "Empty" | "Dead" => {
                    let reason =
                        format!("its id is in state {} and no longer this subtask's", description.state);
                    let fenced = KrafkaError::broker(ErrorCode::ProducerFenced, reason);
                    return Err(failed("continue after transaction", &id, fenced));
                }
                _ => self.prepared.push(numbered),
            }
        }
        Ok(free)
    }
}

/// Returns whether a transaction that began before `time`, since the Unix epoch, outlasts the backoff.
async fn stays_open(client: &Client, id: &str, time: Duration, backoff: &mut Backoff) -> Result<bool> {
    loop {
        let described =
            describe(client, id).await.map_err(|error| failed("describe transaction", id, error))?;
        let is_open = described.is_some_and(|transaction| {
            OPEN_STATES.contains(&transaction.state.as_str())
                && transaction.start_time_ms <= time.as_millis() as i64
        });
        if !is_open || !backoff.try_wait().await {
            return Ok(is_open);
        }
    }
}

/// Lists every transactional id in the cluster, with its state.
pub async fn list(client: &Client) -> Result<Vec<(String, String)>> {
    let options = ListTransactionsOptions::default().timeout(ADMIN_TIMEOUT);
    let by_broker = client.admin().list_transactions(options).await;
    let by_broker = by_broker.map_err(|error| failed("list the transactions at", &client.servers, error))?;
    let mut transactions = Vec::new();
    for listed in by_broker.into_values() {
        let listed = listed.map_err(|error| failed("list the transactions at", &client.servers, error))?;
        transactions.extend(listed.into_iter().map(|listed| (listed.transactional_id, listed.state)));
    }
    Ok(transactions)
}

async fn warn_of_unsafe_brokers(client: &Client, policy: &LossPolicy) {
    let features =
        client.admin().describe_features(DescribeFeaturesOptions::default().timeout(ADMIN_TIMEOUT)).await;
    let mut supported = features.iter().flat_map(|features| &features.supported);
    if supported.any(|it| it.name == "metadata.version" && UNSAFE_METADATA_VERSIONS.contains(&it.max_version))
    {
        policy.possible(
            "the brokers run Kafka 4.3 or 4.4; up to 4.4.0, these hide committed rows and show aborted ones if a \
             transaction ends while a partition has no leader; use another release for `exactly-once`",
        );
    }
}

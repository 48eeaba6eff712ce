//! Commits and aborts the writers' Kafka transactions from the JobManager.
//!
//! Any process can commit a transaction by sending `EndTxn` with its transactional id, producer id and epoch.
//! A commit may be repeated after a failover, when the id is already in use for a later transaction. The
//! committer therefore describes the id first, and falls back to reading the transaction's marker from the
//! log (see `outcome`).

use std::time::Duration;

use krafka::{
    __private::{
        network::BrokerConnection,
        protocol::{ApiKey, EndTxnRequest, EndTxnResponse},
    },
    KrafkaError,
    error::ErrorCode,
};
use thalweg_connector_core::{
    committable,
    error::{Error, Result},
    guarantees::LossPolicy,
    writer::CommitOutcome,
};
use thalweg_graph::{
    Attempt, JobId,
    table::{Committable, SinkDescriptor},
};
use thalweg_net::Backoff;

use super::{
    committable::Transaction,
    coordinator::{coordinator, describe, fence},
    ids,
    outcome::{self, Outcome},
    probing::fence_job,
    transactions::{OPEN_STATES, list},
};
use crate::{
    client::{ADMIN_TIMEOUT, Client, RETRY_DELAY, failed},
    error::KafkaError,
    options::{Guarantee, KafkaOptions},
    versions::{KafkaVersion, call},
};

/// The poll interval while brokers complete a commit, which normally takes milliseconds.
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Commits the prepared transactions. One that is already committed counts as success.
pub async fn commit(sink: &SinkDescriptor, committables: &[Committable]) -> Result<CommitOutcome> {
    let mut outcome = CommitOutcome::default();
    if committables.is_empty() {
        return Ok(outcome);
    }
    let options = KafkaOptions::of(&sink.table)?;
    let client = Client::connect(&options).await?;
    let api_timeout = client.properties.api_timeout();
    let mut unresolved = Vec::new();
    let mut committed = Vec::new();
    for committable in committables {
        let transaction: Transaction = committable::decode(committable)?;
        outcome.rows += transaction.rows;
        outcome.bytes += transaction.bytes;
        committed.extend(ids::owner(&options.transactional_id_prefix, &transaction.id));
        match commit_with_retries(&client, &transaction, api_timeout).await? {
            Resolution::Committed => {}
            Resolution::Aborted => {
                report_lost(sink, &transaction)?;
                outcome.rows -= transaction.rows;
            }
            Resolution::Unknown => unresolved.push(transaction),
        }
    }
    // These may take long or fail, and Kafka's timeout runs for the open ones.
    for transaction in unresolved {
        match outcome::read(&client, &transaction, api_timeout).await? {
            Outcome::Committed => {}
            Outcome::Aborted => {
                report_lost(sink, &transaction)?;
                outcome.rows -= transaction.rows;
            }
            Outcome::Gone => settle_unknown(sink, &transaction)?,
        }
    }
    if client.has(KafkaVersion::V3_0).await.unwrap_or(false) {
        abort_superseded(&client, &options.transactional_id_prefix, &committed).await;
    }
    Ok(outcome)
}

fn report_lost(sink: &SinkDescriptor, Transaction { id, rows, .. }: &Transaction) -> Result<()> {
    let reported = LossPolicy::of(&sink.table).found(format!(
        "{rows} rows of transaction `{id}` are lost: Kafka has aborted it before it could be committed, because \
         it was open for longer than `properties.transaction.timeout.ms`, because another job has the same \
         `sink.transactional-id-prefix`, or because someone asked for that"
    ));
    reported.map_err(|error| KafkaError::LostTransaction(error.to_string()).into())
}

/// Fails, unless the operator has decided that a transaction without any trace counts as committed.
fn settle_unknown(sink: &SinkDescriptor, Transaction { id, rows, .. }: &Transaction) -> Result<()> {
    let decision = sink.table.options.get("sink.restore.unknown-transactions");
    if decision.is_some_and(|word| word.trim().eq_ignore_ascii_case("assume-committed")) {
        LossPolicy::of(&sink.table).possible(format!(
            "assuming that the {rows} rows of transaction `{id}`, which Kafka has forgotten, were committed"
        ));
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "cannot tell whether the {rows} rows of transaction `{id}` were committed: Kafka has forgotten the \
         transaction, and retention, compaction or deletion has removed its record; if the job reported the \
         checkpoint or savepoint as complete, they were: set 'sink.restore.unknown-transactions' = \
         'assume-committed' on table `{}`",
        sink.table.path.table
    )))
}

/// The outcome of a commit, as far as the transaction coordinator knows it.
enum Resolution {
    /// The rows are visible, or will be.
    Committed,
    Aborted,
    /// The id has moved on, so the sample record must decide.
    Unknown,
}

/// Aborts the job's open transactions. Other jobs may use the same prefix.
pub async fn abort(job: JobId, sink: &SinkDescriptor) -> Result<()> {
    let options = KafkaOptions::of(&sink.table)?;
    if options.guarantee != Guarantee::ExactlyOnce {
        return Ok(());
    }
    let client = Client::connect(&options).await?;
    let prefix = &options.transactional_id_prefix;
    if !client.has(KafkaVersion::V3_0).await? {
        return fence_job(&client, prefix, job).await;
    }
    abort_matching(&client, |id| ids::owner(prefix, id).is_some_and(|owner| owner.job == job)).await.map(drop)
}

/// Aborts the open transactions with this prefix, and returns their ids.
pub async fn abort_open(client: &Client, prefix: &str) -> Result<Vec<String>> {
    abort_matching(client, |id| ids::owner(prefix, id).is_some()).await
}

/// Aborts the open transactions of these subtasks' earlier attempts.
///
/// A stalled attempt may start a transaction after its successor has cleaned up. That transaction would block
/// `read_committed` consumers.
async fn abort_superseded(client: &Client, prefix: &str, committed: &[Attempt]) {
    let is_superseded = |id: &str| {
        ids::owner(prefix, id).is_some_and(|owner| {
            committed.iter().any(|attempt| {
                (attempt.job, attempt.subtask) == (owner.job, owner.subtask) && attempt.number > owner.number
            })
        })
    };
    match abort_matching(client, is_superseded).await {
        Ok(aborted) if aborted.is_empty() => {}
        Ok(aborted) => tracing::info!(?aborted, "aborted the transactions of earlier attempts"),
        // The next commit retries, and Kafka aborts them on timeout anyway.
        Err(error) => tracing::warn!(%error, "could not abort the transactions of earlier attempts"),
    }
}

async fn abort_matching(client: &Client, should_abort: impl Fn(&str) -> bool) -> Result<Vec<String>> {
    let mut aborted = Vec::new();
    for (id, state) in list(client).await? {
        if OPEN_STATES.contains(&state.as_str()) && should_abort(&id) {
            fence(client, &id).await?;
            aborted.push(id);
        }
    }
    Ok(aborted)
}

async fn commit_with_retries(
    client: &Client,
    transaction: &Transaction,
    retry_timeout: Duration,
) -> Result<Resolution> {
    let mut polls = Backoff::fixed(COMMIT_POLL_INTERVAL).with_timeout(retry_timeout);
    let mut retries = Backoff::fixed(RETRY_DELAY).with_timeout(retry_timeout);
    loop {
        match try_commit(client, transaction).await {
            Ok(CommitStatus::Committed) => return Ok(Resolution::Committed),
            Ok(CommitStatus::Committing) if !polls.is_expired() => polls.wait().await,
            // The commit is decided, and the brokers will complete it.
            Ok(CommitStatus::Committing) => return Ok(Resolution::Committed),
            Ok(CommitStatus::Aborted) => return Ok(Resolution::Aborted),
            Ok(CommitStatus::Open | CommitStatus::Unknown) => return Ok(Resolution::Unknown),
            Err(error) if error.is_retriable() && !retries.is_expired() => {
                tracing::debug!(transaction = transaction.id, %error, "retrying a commit");
                retries.wait().await;
            }
            Err(error) => return Err(failed("commit transaction", &transaction.id, error)),
        }
    }
}

#[derive(Debug, PartialEq)]
enum CommitStatus {
    Open,
    Aborted,
    Committed,
    /// The commit is decided, and the brokers are writing its markers to the partitions.
    Committing,
    /// The id has expired, was fenced, or had some transaction aborted.
    Unknown,
}

async fn try_commit(client: &Client, transaction: &Transaction) -> Result<CommitStatus, KrafkaError> {
    let broker = coordinator(&client.kafka, &transaction.id).await?;
    if !KafkaVersion::V3_0.is_on(&broker) {
        return commit_undescribed(&broker, transaction).await;
    }
    let Some(description) = describe(client, &transaction.id).await? else {
        return Ok(CommitStatus::Unknown);
    };
    if ["PrepareAbort", "PrepareEpochFence"].contains(&description.state.as_str()) {
        return Err(concurrent(&transaction.id));
    }
    match status(transaction, &description.state, (description.producer_id, description.producer_epoch)) {
        CommitStatus::Open => send_end_txn(&broker, transaction).await,
        status => Ok(status),
    }
}

/// Commits on a coordinator that cannot describe the id. Each transaction has its own epoch, so the request never
/// ends a later one.
async fn commit_undescribed(
    broker: &BrokerConnection,
    transaction: &Transaction,
) -> Result<CommitStatus, KrafkaError> {
    if send_end_txn(broker, transaction).await? == CommitStatus::Unknown {
        return Ok(CommitStatus::Unknown);
    }
    // The commit is decided. A repeat gets this answer until the markers are written and the rows are visible.
    let mut polls = Backoff::fixed(COMMIT_POLL_INTERVAL).with_timeout(ADMIN_TIMEOUT);
    while !polls.is_expired() {
        let repeated = send_end_txn(broker, transaction).await;
        if !matches!(repeated, Err(KrafkaError::Broker { code: ErrorCode::ConcurrentTransactions, .. })) {
            break;
        }
        polls.wait().await;
    }
    Ok(CommitStatus::Committed)
}

/// Deduces a transaction's status from the state, producer id and epoch of its transactional id.
fn status(transaction: &Transaction, state: &str, (producer, epoch): (i64, i16)) -> CommitStatus {
    let epochs_since =
        (producer == transaction.producer_id).then(|| epoch.wrapping_sub(transaction.producer_epoch));
    match (state, epochs_since) {
        ("Ongoing", Some(0)) => CommitStatus::Open,
        // Only one attempt writes under an id, and it starts a transaction only after the last was committed.
        ("Ongoing" | "CompleteCommit", _) => CommitStatus::Committed,
        ("PrepareCommit", _) => CommitStatus::Committing,
        // In protocol v2, the end of each transaction bumps the epoch.
        ("CompleteAbort", Some(1)) if transaction.is_v2 => CommitStatus::Aborted,
        _ => CommitStatus::Unknown,
    }
}

fn concurrent(id: &str) -> KrafkaError {
    KrafkaError::broker(ErrorCode::ConcurrentTransactions, format!("transaction {id} is being ended"))
}

async fn send_end_txn(
    broker: &BrokerConnection,
    transaction: &Transaction,
) -> Result<CommitStatus, KrafkaError> {
    // Version 5 selects transaction protocol v2.
    let versions = if transaction.is_v2 { 5..=5 } else { 0..=3 };
    let request = EndTxnRequest::commit(&transaction.id, transaction.producer_id, transaction.producer_epoch);
    let response: EndTxnResponse = call(broker, ApiKey::EndTxn, versions, &request).await?;
    match response.error_code {
        ErrorCode::None => Ok(CommitStatus::Committing),
        ErrorCode::InvalidProducerEpoch
        | ErrorCode::ProducerFenced
        | ErrorCode::InvalidTxnState
        | ErrorCode::InvalidProducerIdMapping => Ok(CommitStatus::Unknown),
        code => Err(KrafkaError::broker(code, "EndTxn was refused")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_commit_lets_the_writer_use_an_id_again() {
        let (id, sample) = (String::new(), None);
        let last = Transaction {
            id,
            producer_id: 7,
            producer_epoch: 32_766,
            is_v2: true,
            rows: 1,
            bytes: 1,
            sample,
        };
        assert_eq!(status(&last, "Ongoing", (7, 32_766)), CommitStatus::Open);
        // Kafka replaces the producer id when its epochs run out.
        assert_eq!(status(&last, "PrepareCommit", (7, 32_767)), CommitStatus::Committing);
        assert_eq!(status(&last, "CompleteCommit", (8, 0)), CommitStatus::Committed);
        assert_eq!(status(&last, "Ongoing", (8, 5)), CommitStatus::Committed);
        assert_eq!(status(&last, "CompleteAbort", (8, 6)), CommitStatus::Unknown);
        assert_eq!(status(&last, "Empty", (8, 1)), CommitStatus::Unknown);
    }
}

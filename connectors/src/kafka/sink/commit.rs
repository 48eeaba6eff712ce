//! Commits and aborts the writers' Kafka transactions from the JobManager.
//!
//! Any process can commit a transaction by sending `EndTxn` with its transactional id, producer id and epoch.
//! A commit may be repeated after a failover, when the id is already in use for a later transaction. The
//! committer therefore describes the id first, and falls back to reading a witness record. See
//! `docs/decisions/0006-kafka-client.md`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use krafka::{
    __private::{
        kafka_metadata, kafka_pool,
        network::BrokerConnection,
        protocol::{ApiKey, EndTxnRequest, EndTxnResponse, FindCoordinatorRequest, FindCoordinatorResponse},
    },
    Kafka, KrafkaError,
    admin::{DescribeTransactionsOptions, TransactionDescription},
    consumer::{AutoOffsetReset, IsolationLevel},
    error::ErrorCode,
};
use thalweg_graph::{
    Attempt, JobId,
    table::{Committable, SinkDescriptor},
};
use tokio::time::sleep;

use super::{
    super::{
        client::{ADMIN_TIMEOUT, Client, RETRY_DELAY, failed},
        options::{Guarantee, KafkaOptions},
    },
    committable::{Transaction, Witness},
    ids,
    transactions::{OPEN_STATES, fence, list},
};
use crate::{
    error::{Error, Result},
    writer::CommitOutcome,
};

/// The poll interval while brokers complete a commit, which normally takes milliseconds.
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Request versions. Version 3 is the first with compact strings, and `EndTxn` 5 selects transaction protocol
/// v2.
const FIND_COORDINATOR: i16 = 3;
const END_V1: i16 = 3;
const END_V2: i16 = 5;

/// Commits the prepared transactions. One that is already committed counts as success.
pub async fn commit(sink: &SinkDescriptor, committables: &[Committable]) -> Result<CommitOutcome> {
    let mut outcome = CommitOutcome::default();
    if committables.is_empty() {
        return Ok(outcome);
    }
    let options = KafkaOptions::of(&sink.table)?;
    let client = Client::connect(&options).await?;
    let patience = client.properties.patience();
    let (mut unresolved, mut committed) = (Vec::new(), Vec::new());
    for committable in committables {
        let transaction = Transaction::decode(committable)?;
        outcome.rows += transaction.rows;
        outcome.bytes += transaction.bytes;
        committed.extend(ids::owner(&options.transactional_id_prefix, &transaction.id));
        if let Resolution::Unknown = commit_with_retries(&client, &transaction, patience).await? {
            unresolved.push(transaction);
        }
    }
    // Check witnesses last, because any open transaction hides later records from a `read_committed`
    // consumer.
    for transaction in unresolved {
        check_witness(&client, &transaction, patience).await?;
    }
    abort_superseded(&client, &options.transactional_id_prefix, &committed).await;
    Ok(outcome)
}

/// The outcome of a commit, as far as the transaction coordinator knows it.
enum Resolution {
    /// The rows are visible, or will be.
    Committed,
    /// The id has moved on, so the witness record must decide.
    Unknown,
}

/// Aborts every open transaction that has the sink's transactional id prefix.
pub async fn abort(_job: JobId, sink: &SinkDescriptor) -> Result<()> {
    let options = KafkaOptions::of(&sink.table)?;
    if options.guarantee != Guarantee::ExactlyOnce {
        return Ok(());
    }
    abort_open(&Client::connect(&options).await?, &options.transactional_id_prefix).await.map(|_| ())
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
    let started = Instant::now();
    loop {
        match try_commit(client, transaction).await {
            Ok(CommitStatus::Committed) => return Ok(Resolution::Committed),
            Ok(CommitStatus::Committing) if started.elapsed() < retry_timeout => {
                sleep(COMMIT_POLL_INTERVAL).await
            }
            // The commit is decided, and the brokers will complete it.
            Ok(CommitStatus::Committing) => return Ok(Resolution::Committed),
            Ok(CommitStatus::Unknown) => return Ok(Resolution::Unknown),
            Err(error) if error.is_retriable() && started.elapsed() < retry_timeout => {
                tracing::debug!(transaction = transaction.id, %error, "retrying a commit");
                sleep(RETRY_DELAY).await;
            }
            Err(error) => return Err(failed("commit transaction", &transaction.id, error)),
        }
    }
}

enum CommitStatus {
    Committed,
    /// The commit is decided, and the brokers are writing its markers to the partitions.
    Committing,
    /// The id is at a later transaction, or this one was aborted.
    Unknown,
}

async fn try_commit(client: &Client, transaction: &Transaction) -> Result<CommitStatus, KrafkaError> {
    let Some(description) = describe(client, &transaction.id).await? else {
        return Ok(CommitStatus::Unknown);
    };
    let is_this = description.producer_id == transaction.producer_id
        && description.producer_epoch == transaction.producer_epoch;
    // In protocol v2 a commit bumps the epoch by one, and the writer continues in the new epoch. Fencing the
    // id skips that epoch.
    let is_next = transaction.is_v2
        && description.producer_id == transaction.producer_id
        && Some(description.producer_epoch) == transaction.producer_epoch.checked_add(1);
    match description.state.as_str() {
        "CompleteCommit" if is_this || is_next => Ok(CommitStatus::Committed),
        "PrepareCommit" if is_this || is_next => Ok(CommitStatus::Committing),
        "Ongoing" if is_this => send_end_txn(client, transaction).await,
        "Ongoing" if is_next => Ok(CommitStatus::Committed),
        "PrepareAbort" | "PrepareEpochFence" => Err(concurrent(&transaction.id)),
        _ => Ok(CommitStatus::Unknown),
    }
}

fn concurrent(id: &str) -> KrafkaError {
    KrafkaError::broker(ErrorCode::ConcurrentTransactions, format!("transaction {id} is being ended"))
}

async fn describe(client: &Client, id: &str) -> Result<Option<TransactionDescription>, KrafkaError> {
    let options = DescribeTransactionsOptions::default().timeout(ADMIN_TIMEOUT);
    match client.admin().describe_transactions([id], options).await?.remove(id) {
        Some(Ok(description)) => Ok(Some(description)),
        Some(Err(KrafkaError::Broker { code: ErrorCode::TransactionalIdNotFound, .. })) | None => Ok(None),
        Some(Err(error)) => Err(error),
    }
}

async fn send_end_txn(client: &Client, transaction: &Transaction) -> Result<CommitStatus, KrafkaError> {
    let coordinator = coordinator(&client.kafka, &transaction.id).await?;
    let version = if transaction.is_v2 { END_V2 } else { END_V1 };
    let request = EndTxnRequest::commit(&transaction.id, transaction.producer_id, transaction.producer_epoch);
    let mut response = coordinator
        .send_request(ApiKey::EndTxn, version, |buffer: &mut BytesMut| request.encode_v3(buffer))
        .await?;
    let response = match transaction.is_v2 {
        true => EndTxnResponse::decode_v5(&mut response)?,
        false => EndTxnResponse::decode_v3(&mut response)?,
    };
    match response.error_code {
        ErrorCode::None => Ok(CommitStatus::Committing),
        ErrorCode::InvalidProducerEpoch
        | ErrorCode::ProducerFenced
        | ErrorCode::InvalidTxnState
        | ErrorCode::InvalidProducerIdMapping => Ok(CommitStatus::Unknown),
        code => Err(KrafkaError::broker(code, "EndTxn was refused")),
    }
}

/// Connects to the transaction coordinator of a transactional id.
async fn coordinator(kafka: &Kafka, id: &str) -> Result<Arc<BrokerConnection>, KrafkaError> {
    let pool = kafka_pool(kafka);
    let mut failure = KrafkaError::broker(ErrorCode::CoordinatorNotAvailable, "no broker is known");
    for broker in kafka_metadata(kafka).brokers() {
        let lookup = async {
            let connection = pool.get_connection_by_id(broker.id(), broker.address()).await?;
            let request = FindCoordinatorRequest::for_transaction(id);
            let encode = |buffer: &mut BytesMut| request.encode_v3(buffer);
            let mut response: Bytes =
                connection.send_request(ApiKey::FindCoordinator, FIND_COORDINATOR, encode).await?;
            let found = FindCoordinatorResponse::decode_v3(&mut response)?;
            match found.error_code {
                ErrorCode::None => {
                    let address = format!("{}:{}", found.host, found.port);
                    pool.get_connection_by_id(found.node_id, &address).await
                }
                code => Err(KrafkaError::broker(code, "no coordinator was found")),
            }
        };
        match lookup.await {
            Ok(connection) => return Ok(connection),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Determines a transaction's outcome when the coordinator cannot, by reading its witness record. A
/// `read_committed` consumer sees that record only if the transaction was committed.
async fn check_witness(client: &Client, transaction: &Transaction, retry_timeout: Duration) -> Result<()> {
    let lost = || Error::LostTransaction { transaction: transaction.id.clone(), rows: transaction.rows };
    let Some(Witness { topic, partition, offset }) = &transaction.witness else { return Err(lost()) };
    let read_error = |error| failed("look for the rows of a transaction in", topic, error);
    let consumer = client
        .kafka
        .consumer_without_group()
        .isolation_level(IsolationLevel::ReadCommitted)
        .auto_offset_reset(AutoOffsetReset::None)
        .max_poll_records(1)
        .metrics_push(false)
        .build()
        .await
        .map_err(read_error)?;
    consumer.assign(topic, vec![*partition]).await.map_err(read_error)?;
    consumer.seek(topic, *partition, *offset).await.map_err(read_error)?;
    let started = Instant::now();
    loop {
        let outcome = match consumer.poll(RETRY_DELAY).await {
            Ok(records) => match records.first() {
                Some(record) if record.offset == *offset => Some(Ok(())),
                Some(_) => Some(Err(lost())),
                None => {
                    let position = consumer.position(topic, *partition).await.unwrap_or(*offset);
                    (position > *offset).then(|| Err(lost()))
                }
            },
            Err(error) if error.is_retriable() => None,
            Err(error) => Some(Err(read_error(error))),
        };
        match outcome {
            Some(outcome) => {
                let _ = consumer.close().await;
                return outcome;
            }
            None if started.elapsed() < retry_timeout => {}
            None => return Err(read_error(KrafkaError::timeout("read"))),
        }
    }
}

//! Finds the broker that coordinates a transactional id, and fences the id's producer there.

use std::{sync::Arc, time::Duration};

use krafka::{
    __private::{
        kafka_metadata, kafka_pool,
        network::BrokerConnection,
        protocol::{
            ApiKey, FindCoordinatorRequest, FindCoordinatorResponse, InitProducerIdRequest,
            InitProducerIdResponse,
        },
    },
    Kafka, KrafkaError,
    admin::{DescribeTransactionsOptions, TransactionDescription},
    error::ErrorCode,
};
use thalweg_connector_core::error::Result;
use thalweg_net::Backoff;

use crate::{
    client::{ADMIN_TIMEOUT, Client, RETRY_DELAY, failed},
    versions::call,
};

/// The coordinator asks for a retry while it aborts a transaction, which takes milliseconds.
const FENCE_RETRY_DELAY: Duration = Duration::from_millis(10);
/// No transaction begins in the epoch of a fence, so its timeout only has to be one that brokers allow.
const FENCE_TRANSACTION_TIMEOUT_MS: i32 = 1_000;

/// The current producer of a transactional id.
#[derive(Debug, Clone, Copy)]
pub struct ProducerEpoch {
    pub id: i64,
    pub epoch: i16,
}

/// Initializes the id, which aborts its open transaction and fences its producer. Returns the new producer.
pub async fn fence(client: &Client, id: &str) -> Result<ProducerEpoch> {
    let mut backoff =
        Backoff::new(FENCE_RETRY_DELAY, RETRY_DELAY).with_timeout(client.properties.api_timeout());
    loop {
        match initialize(&client.kafka, id).await {
            Err(error) if error.is_retriable() && backoff.has_time() => {}
            outcome => return outcome.map_err(|error| failed("initialize transactional id", id, error)),
        }
        backoff.wait().await;
    }
}

async fn initialize(kafka: &Kafka, id: &str) -> Result<ProducerEpoch, KrafkaError> {
    let broker = coordinator(kafka, id).await?;
    let request = InitProducerIdRequest::transactional(id, FENCE_TRANSACTION_TIMEOUT_MS);
    let response: InitProducerIdResponse = call(&broker, ApiKey::InitProducerId, 0..=5, &request).await?;
    match response.error_code {
        ErrorCode::None => Ok(ProducerEpoch { id: response.producer_id, epoch: response.producer_epoch }),
        code => Err(KrafkaError::broker(code, "InitProducerId was refused")),
    }
}

/// Returns the state of an id, unless Kafka has forgotten it. Needs Kafka 3.0.
pub async fn describe(client: &Client, id: &str) -> Result<Option<TransactionDescription>, KrafkaError> {
    let options = DescribeTransactionsOptions::default().timeout(ADMIN_TIMEOUT);
    match client.admin().describe_transactions([id], options).await?.remove(id) {
        Some(Ok(description)) => Ok(Some(description)),
        Some(Err(KrafkaError::Broker { code: ErrorCode::TransactionalIdNotFound, .. })) | None => Ok(None),
        Some(Err(error)) => Err(error),
    }
}

/// Connects to the transaction coordinator of a transactional id.
pub async fn coordinator(kafka: &Kafka, id: &str) -> Result<Arc<BrokerConnection>, KrafkaError> {
    let pool = kafka_pool(kafka);
    let mut failure = KrafkaError::broker(ErrorCode::CoordinatorNotAvailable, "no broker is known");
    for broker in kafka_metadata(kafka).brokers() {
        let lookup = async {
            let connection = pool.get_connection_by_id(broker.id(), broker.address()).await?;
            let request = FindCoordinatorRequest::for_transaction(id);
            let found: FindCoordinatorResponse =
                call(&connection, ApiKey::FindCoordinator, 1..=3, &request).await?;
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

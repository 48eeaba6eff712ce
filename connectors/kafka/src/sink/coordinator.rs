//! Finds the broker that coordinates a transaction.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use krafka::{
    __private::{
        kafka_metadata, kafka_pool,
        network::BrokerConnection,
        protocol::{ApiKey, FindCoordinatorRequest, FindCoordinatorResponse},
    },
    Kafka, KrafkaError,
    error::ErrorCode,
};

/// The first version of the request with compact strings.
const FIND_COORDINATOR: i16 = 3;

/// Connects to the transaction coordinator of a transactional id.
pub async fn coordinator(kafka: &Kafka, id: &str) -> Result<Arc<BrokerConnection>, KrafkaError> {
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

//! One `Produce` request: it carries a batch for each of several partitions to their leader.

use std::{ops::RangeInclusive, sync::Arc};

use bytes::{BufMut as _, Bytes, BytesMut};
use krafka::{
    __private::{
        kafka_metadata,
        protocol::{
            AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ApiKey, ProduceResponse, VersionedDecode,
        },
        util::{duration_to_millis_i32, varint},
    },
    Compression, Kafka, KrafkaError,
    error::ErrorCode,
    producer::Acks,
};
use thalweg_connector_core::lease::Lease;
use tokio::time::{Instant, timeout_at};

use super::{batch::compress, identity::Identity, settings::Settings};
use crate::{client::no_leader, sink::coordinator::coordinator, versions::call};

/// The versions of `Produce` that have the first layout. Later ones add nothing that is used here.
const PRODUCE: RangeInclusive<i16> = 3..=8;
/// The first version that takes zstd (KIP-110).
const PRODUCE_ZSTD: i16 = 7;
/// The version that selects transaction protocol v2. It has the compact layout.
const PRODUCE_V2: i16 = 12;
/// The versions of `AddPartitionsToTxn` that are meant for clients.
const ADD_PARTITIONS: RangeInclusive<i16> = 0..=3;
/// The most that a request takes for a batch besides its bytes.
pub const PARCEL_OVERHEAD: usize = 12;

/// A topic, and how to write to it.
pub struct Destination {
    pub kafka: Kafka,
    pub topic: String,
    pub settings: Settings,
    pub lease: Lease,
}

/// An encoded batch on its way to a partition.
#[derive(Debug)]
pub struct EncodedBatch {
    pub partition: i32,
    pub batch: Bytes,
    /// Whether the partition has yet to acknowledge a batch of this producer.
    pub is_first: bool,
    /// When the batch's delivery timeout ends.
    pub deadline: Instant,
}

/// A broker's answer for one batch.
#[derive(Debug, Clone, Copy)]
pub struct BatchResponse {
    pub code: ErrorCode,
    /// The offset of the batch's first record. Negative if the broker does not say.
    pub offset: i64,
    /// The first offset that the partition still has.
    pub log_start_offset: i64,
}

/// The answer for a batch, or why there is none.
pub type Outcome = Result<BatchResponse, KrafkaError>;

/// A request that is ready to be sent.
pub struct Request {
    pub destination: Arc<Destination>,
    pub identity: Identity,
    /// `None` if the partitions have no known leader.
    pub leader: Option<i32>,
    pub parcels: Vec<EncodedBatch>,
}

impl Request {
    /// Sends the request once, and returns the outcome for each partition.
    pub async fn send(mut self) -> Vec<(i32, Outcome)> {
        let partitions: Vec<i32> = self.parcels.iter().map(|parcel| parcel.partition).collect();
        let Some(deadline) = self.parcels.iter().map(|parcel| parcel.deadline).min() else {
            return Vec::new();
        };
        let response = timeout_at(deadline, self.exchange()).await;
        let response = response.unwrap_or_else(|_| Err(KrafkaError::timeout("Produce")));
        let outcome = |partition| match &response {
            Ok(Some(response)) => answer(response, partition),
            Ok(None) => Ok(BatchResponse { code: ErrorCode::None, offset: -1, log_start_offset: -1 }),
            Err(error) => Err(error.clone()),
        };
        let mut outcomes: Vec<_> =
            partitions.into_iter().map(|partition| (partition, outcome(partition))).collect();
        let may_have_moved = |outcome: &Outcome| match outcome {
            Ok(answer) => answer.code.is_retriable(),
            Err(error) => error.is_retriable(),
        };
        if outcomes.iter().any(|(_, outcome)| may_have_moved(outcome))
            && let Some(cause) = self.find_leaders(deadline).await
            && self.leader.is_none()
        {
            let error = no_leader(ErrorCode::LeaderNotAvailable, "the partition", Some(&cause));
            outcomes.iter_mut().for_each(|(_, outcome)| *outcome = Err(error.clone()));
        }
        outcomes
    }

    /// Returns `None` if `acks` is 0, which the broker does not answer.
    async fn exchange(&mut self) -> Result<Option<ProduceResponse>, KrafkaError> {
        let Some(leader) = self.leader else {
            return Err(no_leader(ErrorCode::LeaderNotAvailable, "the partition", None));
        };
        self.join_transaction().await?;
        let parcels = self.take_compressed().await?;
        let Destination { kafka, settings, .. } = &*self.destination;
        let connection = kafka_metadata(kafka).get_broker_connection(leader).await?;
        connection.await_throttle().await;
        self.destination.lease.wait().await;
        let version = match self.identity {
            Identity::Transaction { is_v2: true, .. } => Some(PRODUCE_V2),
            _ => connection.negotiate_api_version(ApiKey::Produce, *PRODUCE.end(), *PRODUCE.start()),
        };
        let version = version.ok_or_else(|| {
            KrafkaError::broker(ErrorCode::UnsupportedVersion, "the broker takes no known version of Produce")
        })?;
        if version < PRODUCE_ZSTD && self.destination.settings.compression == Compression::Zstd {
            let reason = "zstd needs Kafka 2.1; choose another `properties.compression.type`";
            return Err(KrafkaError::broker(ErrorCode::UnsupportedVersion, reason));
        }
        let encode = |buffer: &mut BytesMut| {
            self.encode(parcels, Fields { buffer, is_compact: version == PRODUCE_V2 });
            Ok(())
        };
        if settings.acks == Acks::None {
            connection.send_fire_and_forget(ApiKey::Produce, version, encode).await?;
            // The request may still wait in this process, and be lost when that ends. Any later answer shows
            // that it has left. No answer means that the broker has refused it, which `acks` = 0 ignores.
            let _ = connection.send_request(ApiKey::ApiVersions, 0, |_| Ok(())).await;
            return Ok(None);
        }
        let mut response = connection.send_request(ApiKey::Produce, version, encode).await?;
        let response = ProduceResponse::decode_versioned(version, &mut response)?;
        connection.notify_throttle(response.throttle_time_ms);
        Ok(Some(response))
    }

    /// Names new partitions to the transaction's coordinator. In protocol v2, their leader does that.
    async fn join_transaction(&self) -> Result<(), KrafkaError> {
        let Identity::Transaction { ref id, producer_id, epoch, is_v2: false } = self.identity else {
            return Ok(());
        };
        let mut request = AddPartitionsToTxnRequest::new(id, producer_id, epoch);
        for parcel in self.parcels.iter().filter(|parcel| parcel.is_first) {
            request = request.add_partition(&self.destination.topic, parcel.partition);
        }
        if request.topics.is_empty() {
            return Ok(());
        }
        let coordinator = coordinator(&self.destination.kafka, id).await?;
        let response: AddPartitionsToTxnResponse =
            call(&coordinator, ApiKey::AddPartitionsToTxn, ADD_PARTITIONS, &request).await?;
        let codes = response.results.iter().flat_map(|topic| &topic.partitions).map(|added| added.error_code);
        // If one partition is refused, the others only say that they were not attempted.
        match codes.filter(|code| !code.is_ok()).min_by_key(|code| *code == ErrorCode::OperationNotAttempted)
        {
            None => Ok(()),
            Some(code) => Err(KrafkaError::broker(code, "a partition could not join the transaction")),
        }
    }

    async fn take_compressed(&mut self) -> Result<Vec<EncodedBatch>, KrafkaError> {
        let (parcels, compression) =
            (std::mem::take(&mut self.parcels), self.destination.settings.compression);
        if compression == Compression::None {
            return Ok(parcels);
        }
        let compressed = move |parcel: EncodedBatch| {
            Ok(EncodedBatch { batch: compress(parcel.batch, compression)?, ..parcel })
        };
        let all = tokio::task::spawn_blocking(move || parcels.into_iter().map(compressed).collect());
        all.await.map_err(|error| KrafkaError::compression(error.to_string()))?
    }

    fn encode(&self, parcels: Vec<EncodedBatch>, mut out: Fields<'_>) {
        let Destination { topic, settings, .. } = &*self.destination;
        match &self.identity {
            Identity::Transaction { id, .. } => out.string(id),
            _ => out.buffer.put_i16(-1),
        }
        out.buffer.put_i16(settings.acks.to_i16());
        out.buffer.put_i32(duration_to_millis_i32(settings.request_timeout));
        out.length(1);
        out.string(topic);
        out.length(parcels.len());
        out.buffer.reserve(parcels.iter().map(|parcel| parcel.batch.len() + PARCEL_OVERHEAD).sum());
        for parcel in parcels {
            out.buffer.put_i32(parcel.partition);
            out.length(parcel.batch.len());
            out.buffer.put_slice(&parcel.batch);
            out.end_struct();
        }
        // The topic's and the request's.
        out.end_struct();
        out.end_struct();
    }

    /// Refreshes the topic's metadata, and returns the error if that fails.
    async fn find_leaders(&self, deadline: Instant) -> Option<KrafkaError> {
        let Destination { kafka, topic, .. } = &*self.destination;
        timeout_at(deadline, kafka_metadata(kafka).force_refresh(Some(&[topic]))).await.ok()?.err()
    }
}

fn answer(response: &ProduceResponse, partition: i32) -> Outcome {
    let mut answers = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let found = answers.find(|answer| answer.index == partition).ok_or_else(|| {
        KrafkaError::broker(ErrorCode::NetworkException, format!("the answer omits partition {partition}"))
    })?;
    Ok(BatchResponse {
        code: found.error_code,
        offset: found.base_offset,
        log_start_offset: found.log_start_offset,
    })
}

/// Writes the fields that differ between the two layouts.
struct Fields<'a> {
    buffer: &'a mut BytesMut,
    is_compact: bool,
}

impl Fields<'_> {
    /// Writes the length of an array or of bytes.
    fn length(&mut self, length: usize) {
        match self.is_compact {
            true => varint::encode_unsigned_varint(length as u32 + 1, self.buffer),
            false => self.buffer.put_i32(length as i32),
        }
    }

    fn string(&mut self, text: &str) {
        match self.is_compact {
            true => self.length(text.len()),
            false => self.buffer.put_i16(text.len() as i16),
        }
        self.buffer.put_slice(text.as_bytes());
    }

    /// Writes an empty list of tagged fields.
    fn end_struct(&mut self) {
        if self.is_compact {
            self.buffer.put_u8(0);
        }
    }
}

//! The committable of the Kafka sink: a prepared transaction, stored in checkpoints as JSON.

use serde::{Deserialize, Serialize};

/// Identifies a prepared transaction, so that any process can commit it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// The Kafka transactional id.
    pub id: String,
    /// The producer id that Kafka assigned to the transactional id.
    pub producer_id: i64,
    /// Kafka rejects requests from older epochs.
    pub producer_epoch: i16,
    /// Whether the producer uses transaction protocol v2, in which each transaction has its own epoch.
    pub is_v2: bool,
    pub rows: u64,
    /// The length of the records' keys and values.
    pub bytes: u64,
    /// One of the transaction's records. Its visibility reveals the outcome after the coordinator has
    /// forgotten it.
    #[serde(rename = "witness")]
    pub sample: Option<SampleRecord>,
}

/// The position of a record written in a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SampleRecord {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

//! Sends the sink's records to one topic, a batch of rows at a time.
//!
//! The client library's producer takes one record per call, with several allocations and locks for each. This
//! one builds Kafka's record batches itself, and uses only the library's connections and metadata. See
//! `docs/internals/decisions/0006-kafka-client.md`.

mod settings;
mod batch;
mod records;
mod partitioner;
mod identity;
mod request;
mod queue;
mod sender;
mod handle;

pub use self::{
    handle::Producer, identity::Identity, partitioner::Partitioner, records::ProducerRecords,
    request::Destination, settings::Settings,
};

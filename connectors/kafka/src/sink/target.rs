//! Validates a Kafka sink during planning, and opens the writer for its delivery guarantee in each task.

use std::sync::Arc;

use arrow::datatypes::Schema;
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
    lease::Lease,
    writer::SinkWriter,
};
use thalweg_graph::{Attempt, SubtaskId, table::SinkDescriptor};

use super::{
    ids::IdSpace,
    plain::PlainWriter,
    producer::{Destination, Identity, Partitioner, Producer, Settings},
    records::RecordEncoder,
    slow_start::SlowStart,
    transactional::TransactionalWriter,
    transactions::Transactions,
    written_metadata::WrittenMetadata,
};
use crate::{
    client::{Client, failed},
    columns::RecordSchemas,
    creation::ensure_topic,
    options::{Guarantee, KafkaOptions},
};

/// Checks that rows of `schema` can be written to the table.
pub fn validate(sink: &SinkDescriptor, schema: &Schema) -> Result<()> {
    let options = KafkaOptions::of(&sink.table)?;
    options.sink_topic()?;
    let schemas = RecordSchemas::of(&sink.table, &options)?;
    options.key.iter().try_for_each(|key| key.check_sink(&schemas.key))?;
    options.value.check_sink(&schemas.value)?;
    if sink.overwrite {
        return Err(Error::Unsupported(format!(
            "connector `{}` has nothing to overwrite; use INSERT INTO",
            options.connector
        )));
    }
    WrittenMetadata::of(&sink.table, schema).map(drop)
}

/// Opens an attempt's writer for one plan partition. Fails if the topic does not exist and the broker does
/// not create it.
pub async fn open(
    sink: &SinkDescriptor,
    schema: &Schema,
    attempt: Attempt,
    partition: u32,
) -> Result<Box<dyn SinkWriter>> {
    let options = KafkaOptions::of(&sink.table)?;
    let topic = options.sink_topic()?.to_owned();
    let settings = Settings::of(&options.properties)?;
    let partitioner = Partitioner::new(options.partitioner, partition, &settings);
    let has_default_buffer = options.properties.bytes("buffer.memory").is_none();
    let slow_start = (has_default_buffer && options.guarantee != Guarantee::None).then(SlowStart::default);
    let client = Client::connect(&options).await?;
    ensure_topic(&client, &topic).await?;
    let encoder = RecordEncoder::new(sink, schema, &options).await?;
    let destination =
        Arc::new(Destination { kafka: client.kafka.clone(), topic, settings, lease: Lease::current() });
    if options.guarantee == Guarantee::ExactlyOnce {
        // A batch task may write several plan partitions, so each gets ids as if it were a subtask.
        let subtask = SubtaskId { vertex: attempt.subtask.vertex, index: partition };
        let ids = IdSpace::new(&options.transactional_id_prefix, Attempt { subtask, ..attempt });
        let transactions = Transactions::open(client, ids, &LossPolicy::of(&sink.table)).await?;
        return Ok(Box::new(TransactionalWriter::new(
            transactions,
            encoder,
            partitioner,
            destination,
            slow_start,
        )));
    }
    let identity = Identity::plain(&destination.kafka, &destination.settings).await;
    let identity = identity.map_err(|error| failed("write to", &destination.topic, error))?;
    Ok(Box::new(PlainWriter {
        producer: Producer::start(destination, identity),
        encoder,
        partitioner,
        flush_on_checkpoint: options.guarantee != Guarantee::None,
        slow_start,
        bytes_written: 0,
    }))
}

//! Forwards malformed records to a dead-letter topic, adding their origin and the parse error as headers.

use krafka::{Record, producer::Producer};
use thalweg_connector_core::error::Result;

use crate::{
    client::{Client, failed},
    creation::ensure_topic,
    rows::MalformedRecord,
};

/// A producer for the dead-letter topic, with the records it has yet to send.
pub struct DeadLetters {
    producer: Producer,
    topic: String,
    waiting: Vec<MalformedRecord>,
}

impl DeadLetters {
    /// Creates the producer. Fails if the topic does not exist and the broker does not create it.
    pub async fn open(client: &Client, topic: &str) -> Result<Self> {
        ensure_topic(client, topic).await?;
        let producer = client.properties.producer(&client.kafka).build().await;
        let producer = producer.map_err(|error| failed("write dead letters to", topic, error))?;
        Ok(Self { producer, topic: topic.to_owned(), waiting: Vec::new() })
    }

    /// Queues records for the next `deliver`.
    pub fn push(&mut self, records: Vec<MalformedRecord>) {
        self.waiting.extend(records);
    }

    /// Sends the queued records and waits for acknowledgement. Cancelling it may duplicate records, but loses
    /// none.
    pub async fn deliver(&mut self) -> Result<()> {
        let send_error = |error| failed("write dead letters to", &self.topic, error);
        let mut deliveries = Vec::with_capacity(self.waiting.len());
        for record in &self.waiting {
            deliveries.push(self.producer.enqueue(letter(&self.topic, record)).await.map_err(send_error)?);
        }
        for delivery in deliveries {
            let _written = delivery.await.map_err(send_error)?;
        }
        self.waiting.clear();
        Ok(())
    }
}

fn letter(topic: &str, MalformedRecord { record, format, reason }: &MalformedRecord) -> Record {
    let mut letter = Record::new(topic, record.value.clone().unwrap_or_default());
    if record.value.is_none() {
        letter = letter.without_value();
    }
    if let Some(key) = &record.key {
        letter = letter.key(key.clone());
    }
    for (name, value) in &record.headers {
        letter = match value {
            Some(value) => letter.header(name.clone(), value.clone()),
            None => letter.null_header(name.clone()),
        };
    }
    letter
        .header("thalweg.topic", record.topic.to_string())
        .header("thalweg.partition", record.partition.to_string())
        .header("thalweg.offset", record.offset.to_string())
        .header("thalweg.reason", format!("not a valid {format} record: {reason}"))
}

//! The producer as a writer sees it.

use std::sync::{Arc, OnceLock};

use krafka::{__private::kafka_metadata, KrafkaError};
use thalweg_connector_core::error::{Error, Result};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::timeout,
};

use super::{
    identity::Identity,
    partitioner::Partitioner,
    records::ProducerRecords,
    request::Destination,
    sender::{Command, Sender},
};
use crate::{client::failed, sink::committable::SampleRecord};

/// Writes records under one identity, in order within each partition. After a record has failed, every call
/// fails. If the producer is dropped, the records that it has taken are still sent.
pub struct Producer {
    destination: Arc<Destination>,
    commands: mpsc::Sender<Command>,
    stop: oneshot::Sender<()>,
    failure: Arc<OnceLock<KrafkaError>>,
    sender: JoinHandle<()>,
}

impl Producer {
    /// Starts the task that sends the records.
    pub fn start(destination: Arc<Destination>, identity: Identity) -> Self {
        let (commands, received) = mpsc::channel(1);
        let (stop, stopped) = oneshot::channel();
        let failure = Arc::new(OnceLock::new());
        let sender = Sender::new(Arc::clone(&destination), identity);
        let sender = tokio::spawn(sender.run(received, stopped, Arc::clone(&failure)));
        Self { destination, commands, stop, failure, sender }
    }

    /// Hands records over for sending, and returns the length of their keys and values. Waits while the
    /// buffer is full.
    pub async fn send(&self, records: ProducerRecords, partitioner: &mut Partitioner) -> Result<u64> {
        let Destination { kafka, topic, settings, .. } = &*self.destination;
        settings.check_record(records.iter().map(|record| record.bytes()).max().unwrap_or(0))?;
        let bytes: usize = records.iter().map(|record| record.bytes()).sum();
        let count = kafka_metadata(kafka).ensure_partition_count(topic, settings.block_timeout).await;
        let count = count.map_err(|error| self.error(error))?;
        let partitions = records.iter().map(|record| partitioner.partition(&record, count)).collect();
        match timeout(settings.block_timeout, self.commands.send(Command::Send(records, partitions))).await {
            Ok(Ok(())) => Ok(bytes as u64),
            Ok(Err(_)) => Err(self.stopped()),
            Err(_) => Err(self.error(KrafkaError::timeout(
                "the wait for room in `properties.buffer.memory`, which `properties.max.block.ms` limits",
            ))),
        }
    }

    /// Waits until all records are acknowledged, and returns the position of one if it is known.
    /// The delivery timeout bounds the wait.
    pub async fn flush(&self) -> Result<Option<SampleRecord>> {
        let (done, flushed) = oneshot::channel();
        self.commands.send(Command::Flush(done)).await.map_err(|_| self.stopped())?;
        flushed.await.map_err(|_| self.stopped())
    }

    /// Drops the records that are not sent yet, and waits until none is in flight.
    pub async fn discard(self) {
        // Either call fails only if the sender has ended already.
        let _ = self.stop.send(());
        let _ = self.sender.await;
    }

    fn stopped(&self) -> Error {
        self.error(
            self.failure.get().cloned().unwrap_or_else(|| KrafkaError::closed("the sender has stopped")),
        )
    }

    fn error(&self, error: KrafkaError) -> Error {
        failed("write to", &self.destination.topic, error)
    }
}

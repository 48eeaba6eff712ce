//! The task behind a producer. It packs records into batches, and sends each when it is due.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use krafka::{__private::kafka_metadata, KrafkaError};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

use super::{
    batch::SendTime,
    identity::Identity,
    queue::Queue,
    records::ProducerRecords,
    request::{Destination, EncodedBatch, Outcome, PARCEL_OVERHEAD, Request},
};
use crate::sink::committable::SampleRecord;

/// What a producer asks of its sender.
pub enum Command {
    /// Records, and the partition of each.
    Send(ProducerRecords, Vec<usize>),
    /// Asks for an answer once all records are acknowledged, with the position of one of them.
    Flush(oneshot::Sender<Option<SampleRecord>>),
}

/// The batches of all partitions, and the requests that carry them.
pub struct Sender {
    destination: Arc<Destination>,
    identity: Identity,
    /// By partition.
    queues: Vec<Queue>,
    requests: FuturesUnordered<BoxFuture<'static, Vec<(i32, Outcome)>>>,
    flush: Option<oneshot::Sender<Option<SampleRecord>>>,
    /// When records last arrived.
    last_arrival: Option<Instant>,
}

impl Sender {
    /// Creates a sender without records.
    pub fn new(destination: Arc<Destination>, identity: Identity) -> Self {
        Self {
            destination,
            identity,
            queues: Vec::new(),
            requests: FuturesUnordered::new(),
            flush: None,
            last_arrival: None,
        }
    }

    /// Runs until the commands have ended and all records are written, until a record fails, or until `stop`
    /// gets a value. `failure` is set before any channel closes.
    pub async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command>,
        stop: oneshot::Receiver<()>,
        failure: Arc<OnceLock<KrafkaError>>,
    ) {
        tokio::select! {
            Ok(()) = stop => {}
            outcome = self.serve(&mut commands) => {
                if let Err(error) = outcome {
                    failure.get_or_init(|| error);
                }
            }
        }
        drop((commands, self.flush, self.queues));
        // A batch that reached the broker after the abort of its transaction would open another.
        while self.requests.next().await.is_some() {}
    }

    async fn serve(&mut self, commands: &mut mpsc::Receiver<Command>) -> Result<(), KrafkaError> {
        let (mut is_open, mut skips_linger) = (true, false);
        loop {
            let bytes: usize = self.queues.iter().map(|queue| queue.bytes).sum();
            if bytes == 0 {
                self.end_flush();
                if !is_open {
                    return Ok(());
                }
            }
            let takes_more = is_open && bytes < self.destination.settings.buffer_bytes;
            let next_due = self.send_due(mem::take(&mut skips_linger) || !takes_more || self.flush.is_some());
            tokio::select! {
                command = commands.recv(), if takes_more => match command {
                    Some(Command::Send(records, partitions)) => {
                        let pause = self.last_arrival.map_or(Duration::MAX, |last| last.elapsed());
                        skips_linger = self.destination.settings.skips_linger_after(pause);
                        self.push(&records, &partitions);
                    }
                    Some(Command::Flush(done)) => self.flush = Some(done),
                    None => is_open = false,
                },
                Some(outcomes) = self.requests.next() => {
                    let (now, settings) = (Instant::now(), &self.destination.settings);
                    for (partition, outcome) in outcomes {
                        self.queues[partition as usize].settle(outcome, now, settings)?;
                    }
                }
                () = sleep_until(next_due.unwrap_or_else(Instant::now)), if next_due.is_some() => {}
            }
        }
    }

    fn end_flush(&mut self) {
        let Some(done) = self.flush.take() else { return };
        // Retention is least likely to have removed the last record of a partition.
        let sample = (0..).zip(&self.queues).find_map(|(partition, queue)| {
            Some(SampleRecord {
                offset: queue.last_offset?,
                topic: self.destination.topic.clone(),
                partition,
            })
        });
        // The writer may have stopped waiting.
        let _ = done.send(sample);
    }

    fn push(&mut self, records: &ProducerRecords, partitions: &[usize]) {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let arrival = SendTime { epoch_ms: since_epoch.as_millis() as i64, instant: Instant::now() };
        for (record, &partition) in records.iter().zip(partitions) {
            for new in self.queues.len()..=partition {
                self.queues.push(Queue::new(
                    new as i32,
                    self.identity.first_stamp(),
                    &self.destination.settings,
                ));
            }
            let epoch_ms = record.timestamp_ms.unwrap_or(arrival.epoch_ms);
            self.queues[partition].push(&record, SendTime { epoch_ms, ..arrival });
        }
        self.last_arrival = Some(Instant::now());
    }

    /// Sends the batches that are due, together if they have the same leader. Returns when the next is due.
    fn send_due(&mut self, is_urgent: bool) -> Option<Instant> {
        let Destination { kafka, topic, settings, .. } = &*self.destination;
        let now = Instant::now();
        let mut by_leader: BTreeMap<Option<i32>, Vec<EncodedBatch>> = BTreeMap::new();
        let due = self
            .queues
            .iter_mut()
            .filter(|queue| queue.due(settings, is_urgent).is_some_and(|due| due <= now));
        for parcel in due.filter_map(|queue| queue.send(settings)) {
            let leader = kafka_metadata(kafka).leader(topic, parcel.partition).filter(|leader| *leader >= 0);
            by_leader.entry(leader).or_default().push(parcel);
        }
        for (leader, mut rest) in by_leader {
            while !rest.is_empty() {
                let parcels = rest.drain(..fitting(&rest, settings.request_bytes)).collect();
                let (destination, identity) = (Arc::clone(&self.destination), self.identity.clone());
                self.requests.push(Request { destination, identity, leader, parcels }.send().boxed());
            }
        }
        self.queues.iter().filter_map(|queue| queue.due(settings, is_urgent)).min()
    }
}

/// Returns how many of the first parcels fit into one request, but at least one.
fn fitting(parcels: &[EncodedBatch], request_bytes: usize) -> usize {
    let totals = parcels.iter().scan(0, |total, parcel| {
        *total += parcel.batch.len() + PARCEL_OVERHEAD;
        Some(*total)
    });
    totals.take_while(|total| *total <= request_bytes).count().max(1)
}

//! The background task that fetches the bytes of a Kafka reader's partitions.
//!
//! Running separately lets fetching overlap with decoding, and a cancelled read never interrupts a request.
//! The task keeps one fetch under way at each broker, retries failures and discovers new partitions.
//!
//! It opens no fetch sessions (KIP-227), so each request lists all its partitions on that broker.

mod partition;
mod requests;
mod recovery;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use krafka::{
    __private::{kafka_metadata, protocol::FetchResponse},
    KrafkaError,
    consumer::TopicPartition,
    error::ErrorCode,
};
use parking_lot::Mutex;
use thalweg_connector_core::{
    error::{Error, Result},
    source::{FetchInterval, Subtask},
};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use self::{
    partition::{NextRequest, PartitionState},
    requests::FetchSettings,
};
use crate::{
    client::{Client, no_leader},
    error::KafkaError,
    log::{self, FetchedLog},
    offsets::{self, Range},
    options::KafkaOptions,
    topics::{self, TopicId},
};

/// A message from the poller to the reader. Both number the partitions in the order of their ranges.
pub enum PollerMessage {
    /// Newly discovered partitions, whose records will follow.
    Discovered(Vec<Range>),
    /// One broker's response. `lag` is the number of offsets after it, once every partition has answered.
    Logs { logs: Vec<SplitLog>, lag: Option<u64> },
}

/// One partition's part of a fetch response.
pub struct SplitLog {
    pub split: usize,
    /// Travels with the offsets, so that a checkpoint never pairs those of one topic with the id of another.
    pub topic_id: Option<TopicId>,
    pub log: FetchedLog,
}

/// The partitions that have no more records or keep failing, by their numbers. Each has its offset, and the
/// time for which it is known to have had no records.
pub type IdleOffsets = Arc<Mutex<BTreeMap<usize, (i64, Duration)>>>;

/// Fetches from the brokers and forwards their responses over a channel.
pub struct Poller {
    client: Client,
    options: KafkaOptions,
    settings: FetchSettings,
    /// The subtask to discover partitions for. `None` disables discovery.
    subtask: Option<Subtask>,
    partitions: Vec<PartitionState>,
    numbers: HashMap<TopicPartition, usize>,
    /// Requests share connections with offset commits, so they must go on while the poller waits for the
    /// reader.
    running: JoinSet<PollerEvent>,
    /// The brokers with a fetch under way.
    fetching: BTreeSet<i32>,
    /// The broker that has just returned all its records.
    caught_up: Option<i32>,
    /// Why the last request for metadata failed.
    refresh_error: Option<KrafkaError>,
    pub interval: Option<FetchInterval>,
    pub idle_offsets: IdleOffsets,
    /// What the next message will hold.
    logs: Vec<SplitLog>,
}

/// The outcome of something that the poller has waited for.
enum PollerEvent {
    Fetch {
        broker: i32,
        numbers: Vec<usize>,
        response: Result<FetchResponse, KrafkaError>,
        received: Instant,
    },
    Recreation {
        number: usize,
        topic_id: TopicId,
    },
    Validation {
        number: usize,
        leader_epoch: i32,
        end: Result<Option<i64>, KrafkaError>,
    },
    MetadataRefresh {
        numbers: Vec<usize>,
        error: Option<KrafkaError>,
    },
    DiscoveryInterval(Subtask),
}

impl Poller {
    pub fn new(client: Client, options: KafkaOptions, subtask: Option<Subtask>, ranges: &[Range]) -> Self {
        let mut poller = Self {
            settings: FetchSettings::of(&client.properties),
            subtask: subtask.filter(|_| options.bounded.is_none()),
            client,
            options,
            partitions: Vec::new(),
            numbers: HashMap::new(),
            running: JoinSet::new(),
            fetching: BTreeSet::new(),
            caught_up: None,
            refresh_error: None,
            interval: None,
            idle_offsets: IdleOffsets::default(),
            logs: Vec::new(),
        };
        poller.add_ranges(ranges);
        poller
    }

    /// Runs until the receiver is dropped. An error is the channel's last message.
    pub fn spawn(mut self, sender: mpsc::Sender<Result<PollerMessage>>) {
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = sender.closed() => {}
                Err(error) = self.run(&sender) => drop(sender.send(Err(error)).await),
            }
        });
    }

    fn add_ranges(&mut self, ranges: &[Range]) {
        let metadata = kafka_metadata(&self.client.kafka);
        let mut unknown = Vec::new();
        for range in ranges {
            if metadata.leader(&range.partition.topic, range.partition.partition).is_none() {
                unknown.push(self.partitions.len());
            }
            self.numbers.insert(range.partition.clone(), self.partitions.len());
            self.partitions
                .push(PartitionState::new(range, topics::id(&self.client, &range.partition.topic)));
        }
        if !unknown.is_empty() {
            self.refresh_metadata(unknown);
        }
    }

    /// Returns once nothing is left to fetch or to discover.
    async fn run(&mut self, sender: &mpsc::Sender<Result<PollerMessage>>) -> Result<()> {
        self.schedule_discovery();
        let mut reported_lag = None;
        loop {
            let lag = self.partitions.iter().map(PartitionState::lag).sum();
            if !self.logs.is_empty() || lag != reported_lag {
                reported_lag = lag;
                let sending = Instant::now();
                // A send fails only if the reader was dropped, which ends this task.
                let _ =
                    sender.send(Ok(PollerMessage::Logs { logs: std::mem::take(&mut self.logs), lag })).await;
                let blocked = sending.elapsed();
                self.partitions
                    .iter_mut()
                    .for_each(|partition| partition.retries.discount_backpressure(blocked));
            }
            self.send_requests().await?;
            let Some(completed) = self.running.join_next().await else { return Ok(()) };
            match completed.map_err(|error| Error::Internal(format!("a request to Kafka failed: {error}")))? {
                PollerEvent::Fetch { broker, numbers, response, received } => {
                    self.fetching.remove(&broker);
                    self.release(&numbers);
                    match response {
                        Ok(response) => self.handle_response(broker, &numbers, response, received).await?,
                        Err(error) => self.retry_or_fail(numbers, error).await?,
                    }
                }
                PollerEvent::Validation { number, leader_epoch, end } => match end {
                    Ok(end) => self.handle_validation(number, leader_epoch, end)?,
                    Err(error) => self.retry_or_fail(vec![number], error).await?,
                },
                PollerEvent::Recreation { number, topic_id } => {
                    self.handle_recreation(number, topic_id).await?
                }
                PollerEvent::MetadataRefresh { numbers, error } => {
                    self.refresh_error = error;
                    self.release(&numbers);
                }
                PollerEvent::DiscoveryInterval(subtask) => {
                    let found = self.discover(subtask).await?;
                    if !found.is_empty() {
                        self.add_ranges(&found);
                        let _ = sender.send(Ok(PollerMessage::Discovered(found))).await;
                    }
                    self.schedule_discovery();
                }
            }
        }
    }

    fn release(&mut self, numbers: &[usize]) {
        numbers.iter().for_each(|number| self.partitions[*number].is_busy = false);
    }

    /// Starts the next request of each partition that has none.
    async fn send_requests(&mut self) -> Result<()> {
        let metadata = kafka_metadata(&self.client.kafka);
        let mut by_broker: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        let mut leaderless = Vec::new();
        for (number, partition) in self.partitions.iter_mut().enumerate() {
            if partition.is_busy || partition.is_done() {
                continue;
            }
            let index = partition.id.partition;
            let topic = metadata.topic_arc(&partition.id.topic);
            match topic.and_then(|topic| {
                Some(partition.step(topic.topic_id, topic.leader(index)?, topic.leader_epoch(index)))
            }) {
                None => leaderless.push(number),
                Some(NextRequest::Fetch { broker }) if self.fetching.contains(&broker) => continue,
                Some(NextRequest::Fetch { broker }) => by_broker.entry(broker).or_default().push(number),
                Some(NextRequest::Reset { topic_id }) => {
                    self.running.spawn(async move { PollerEvent::Recreation { number, topic_id } });
                }
                Some(NextRequest::Validate { fetched_epoch, leader_epoch }) => {
                    let kafka = self.client.kafka.clone();
                    let id = Arc::clone(&partition.id);
                    self.running.spawn(async move {
                        let end = requests::end_of_epoch(&kafka, id, fetched_epoch, leader_epoch).await;
                        PollerEvent::Validation { number, leader_epoch, end }
                    });
                }
            }
            partition.is_busy = true;
        }
        for (broker, numbers) in by_broker {
            self.fetch(broker, numbers);
        }
        self.caught_up = None;
        let Some(first) = leaderless.first() else { return Ok(()) };
        let TopicPartition { topic, partition, .. } = &*self.partitions[*first].id;
        let code =
            kafka_metadata(&self.client.kafka).topic_error(topic).unwrap_or(ErrorCode::LeaderNotAvailable);
        let error = no_leader(
            code,
            &format!("partition {partition} of topic `{topic}`"),
            self.refresh_error.as_ref(),
        );
        self.retry_or_fail(leaderless, error).await
    }

    fn fetch(&mut self, broker: i32, mut numbers: Vec<usize>) {
        // A broker fills its response in this order, and lets only the first batch exceed the limits.
        numbers.sort_by_key(|number| self.partitions[*number].served);
        let request = self.settings.request(&self.partitions, &numbers);
        let due = self.interval.filter(|_| self.caught_up == Some(broker)).map(FetchInterval::next_fetch);
        let kafka = self.client.kafka.clone();
        self.fetching.insert(broker);
        self.running.spawn(async move {
            if let Some(due) = due {
                sleep_until(due).await;
            }
            let response = requests::fetch(&kafka, broker, &request).await;
            PollerEvent::Fetch { broker, numbers, response, received: Instant::now() }
        });
    }

    /// Under backpressure, the response may have been `received` long ago.
    async fn handle_response(
        &mut self,
        broker: i32,
        asked: &[usize],
        response: FetchResponse,
        received: Instant,
    ) -> Result<()> {
        let now = Instant::now();
        let mut first_with_bytes = None;
        for topic in response.responses {
            let mut id = TopicPartition::new(topic.topic, 0);
            for answer in topic.partitions {
                id.partition = answer.partition;
                let Some(&number) = self.numbers.get(&id) else { continue };
                if answer.error_code != ErrorCode::None {
                    self.handle_refusal(number, answer.error_code).await?;
                    continue;
                }
                if answer.records.as_ref().is_some_and(|bytes| !bytes.is_empty()) {
                    first_with_bytes.get_or_insert(number);
                }
                let partition = &mut self.partitions[number];
                let log = partition.advance(answer, &self.settings, now);
                if log.is_none() && partition.is_at_end() {
                    self.idle_offsets.lock().insert(number, (partition.next, partition.empty_for(received)));
                } else {
                    self.idle_offsets.lock().remove(&number);
                }
                self.logs.extend(log.map(|log| SplitLog {
                    split: number,
                    topic_id: partition.topic_id,
                    log,
                }));
            }
        }
        if !self.logs.is_empty() {
            self.caught_up =
                asked.iter().all(|number| self.partitions[*number].lag() == Some(0)).then_some(broker);
        } else if let Some(number) = first_with_bytes {
            // A broker never cuts the first entry, so the next fetch would get no further.
            return Err(log::damaged(&self.partitions[number].id, self.partitions[number].next));
        }
        Ok(())
    }

    fn schedule_discovery(&mut self) {
        if let Some((interval, subtask)) = self.options.discovery_interval.zip(self.subtask) {
            self.running.spawn(async move {
                sleep(interval).await;
                PollerEvent::DiscoveryInterval(subtask)
            });
        }
    }

    async fn discover(&mut self, subtask: Subtask) -> Result<Vec<Range>> {
        let mut own = match topics::partitions(&self.client, &self.options.topics).await {
            Ok(own) => own,
            // Only warn. If the cluster is down, fetching fails after its own timeout.
            Err(error) if matches!(error.as_external(), Some(KafkaError::Request { .. })) => {
                tracing::warn!(error = error.chain(), "could not look for new partitions");
                return Ok(Vec::new());
            }
            Err(error) => return Err(error),
        };
        own.retain(|partition| topics::is_own(partition, subtask));
        if let Some(gone) = self.partitions.iter().find(|partition| !own.contains(&partition.id)) {
            return Err(missing_partition(&gone.id.topic, gone.id.partition));
        }
        own.retain(|own| !self.numbers.contains_key(own));
        offsets::from_earliest(&self.client, own).await
    }
}

/// Returns the error for a previously read partition that has disappeared.
pub fn missing_partition(topic: &str, partition: i32) -> Error {
    Error::Invalid(format!(
        "partition {partition} of topic `{topic}` was read before and is gone; was the topic deleted or \
         recreated? Start the job without its old state, or bring the partition back"
    ))
}

//! Runs a real single-node Kafka (KRaft) for tests, using the scripts in `integration/services/kafka`.
//!
//! Topics are created, filled and read with the client library directly, so checks do not depend on the
//! connector.

use std::{
    io::{BufRead as _, BufReader},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::OnceLock,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use krafka::{
    Kafka as KafkaClient, Record,
    admin::{CreateTopicsOptions, DeleteTopicsOptions, ListTransactionsOptions, NewTopic},
    consumer::{AutoOffsetReset, Consumer, ConsumerRecord, IsolationLevel},
};

use crate::checkout;

/// The time limit for creating or reading a topic.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The poll timeout, which is also the delay before a retry.
const POLL_TIME: Duration = Duration::from_millis(100);

const START_ATTEMPTS_MAX: u32 = 3;

/// A running Kafka broker.
///
/// `run.sh` stops it when the script's standard input closes: on drop, or when this process exits or is
/// killed.
#[derive(Debug)]
pub struct Kafka {
    /// The `host:port` of the listener without authentication.
    pub bootstrap: String,
    /// The `host:port` of the SASL PLAIN listener (user `alice`, password `alice-secret`).
    pub sasl: String,
    folder: PathBuf,
    guard: Child,
}

impl Kafka {
    /// Returns the broker shared by all tests in this process, starting it on first use.
    pub fn shared() -> &'static Kafka {
        static SHARED: OnceLock<Kafka> = OnceLock::new();
        SHARED.get_or_init(|| {
            Kafka::start(&[]).unwrap_or_else(|error| panic!("Kafka did not start: {error:#}"))
        })
    }

    /// Starts a broker with extra `key=value` properties and waits until topics can be created.
    ///
    /// Retries on failure, because another process may take a chosen port before Kafka binds it.
    pub fn start(properties: &[&str]) -> Result<Self> {
        Self::start_in_realm(None, properties)
    }

    /// Like [`Kafka::start`], for a broker whose JVM reads this `krb5.conf`.
    pub fn start_in_realm(krb5_conf: Option<&Path>, properties: &[&str]) -> Result<Self> {
        Self::start_with(&script("run.sh"), krb5_conf, properties)
    }

    /// Starts a release of `integration/services/kafka-old`. It cannot be killed or restarted.
    pub fn start_old(version: &str) -> Result<Self> {
        Self::start_with(&checkout::integration("services/kafka-old/run.sh"), None, &[version])
    }

    fn start_with(script: &Path, krb5_conf: Option<&Path>, arguments: &[&str]) -> Result<Self> {
        for _ in 1..START_ATTEMPTS_MAX {
            match Self::try_start(script, krb5_conf, arguments) {
                Ok(kafka) => return Ok(kafka),
                Err(error) => eprintln!("starting Kafka again: {error:#}"),
            }
        }
        Self::try_start(script, krb5_conf, arguments)
    }

    fn try_start(script: &Path, krb5_conf: Option<&Path>, arguments: &[&str]) -> Result<Self> {
        let java_options = krb5_conf.map(|path| format!("-Djava.security.krb5.conf={}", path.display()));
        let mut guard = Command::new(script)
            .args(arguments)
            .envs(java_options.map(|options| ("JDK_JAVA_OPTIONS", options)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // A separate process group keeps Ctrl-C from killing the script before it can clean up.
            .process_group(0)
            .spawn()
            .context("run.sh")?;
        let output = guard.stdout.take().expect("standard output is piped");
        let (mut bootstrap, mut sasl, mut folder) = (None, None, None);
        for line in BufReader::new(output).lines() {
            let line = line?;
            match line.split_once('=') {
                Some(("bootstrap", value)) => bootstrap = Some(value.to_owned()),
                Some(("sasl", value)) => sasl = Some(value.to_owned()),
                Some(("data", value)) => folder = Some(PathBuf::from(value)),
                _ if line == "ready" => break,
                _ => bail!("run.sh printed `{line}`"),
            }
        }
        match (bootstrap, sasl, folder) {
            (Some(bootstrap), Some(sasl), Some(folder)) => Ok(Self { bootstrap, sasl, folder, guard }),
            _ => bail!("Kafka exited during startup ({})", guard.wait()?),
        }
    }

    /// Kills the broker with SIGKILL.
    pub fn kill(&self) -> Result<()> {
        run(Command::new(script("stop.sh")).arg(&self.folder))
    }

    /// Restarts the broker with its original ports and data, and waits until it is ready.
    pub fn restart(&self) -> Result<()> {
        run(Command::new(script("start.sh")).arg(&self.folder))
    }

    /// Sends a signal to the broker process.
    pub fn signal(&self, signal: i32) -> Result<()> {
        let pid = std::fs::read_to_string(self.folder.join("pid"))?.trim().parse()?;
        // SAFETY: kill has no memory preconditions.
        unsafe { libc::kill(pid, signal) };
        Ok(())
    }

    /// Connects a new client to the broker.
    pub async fn topics(&self) -> Result<Topics> {
        Ok(Topics { kafka: KafkaClient::builder(&self.bootstrap).connect().await? })
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        drop(self.guard.stdin.take());
        // Wait for the cleanup, so that it does not overlap with the next test.
        let _ = self.guard.wait();
    }
}

fn script(name: &str) -> PathBuf {
    checkout::integration("services/kafka").join(name)
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// A client for preparing and inspecting topics.
#[derive(Debug)]
pub struct Topics {
    pub kafka: KafkaClient,
}

/// The partition, key and value of a record to write.
pub type TestRecord<'a> = (i32, Option<&'a str>, Option<&'a str>);

impl Topics {
    /// Creates a topic and waits until all its partitions are visible.
    pub async fn create(&self, topic: &str, partitions: i32) -> Result<()> {
        let new = NewTopic::new(topic, partitions, 1)?;
        let made =
            self.kafka.admin().create_topics([new], CreateTopicsOptions::default().timeout(TIMEOUT)).await?;
        made.into_values().collect::<Result<Vec<()>, _>>()?;
        let producer = self.kafka.producer().build().await?;
        let deadline = Instant::now() + TIMEOUT;
        // The producer alone would be satisfied by what it remembers of a deleted topic with this name.
        while !self.exists(topic).await? {
            ensure!(Instant::now() < deadline, "topic `{topic}` is not listed in time");
        }
        while producer.partitions_for(topic).await.map_or(0, |found| found.len()) < partitions as usize {
            ensure!(Instant::now() < deadline, "topic `{topic}` was not created in time");
            tokio::task::yield_now().await;
        }
        Ok(producer.close().await?)
    }

    /// Increases a topic's partition count. Returns a new client whose metadata includes the new partitions.
    pub async fn grow(&self, topic: &str, partitions: i32, kafka: &Kafka) -> Result<Topics> {
        let grown = self.kafka.admin().create_partitions([(topic, partitions)], Default::default()).await?;
        grown.into_values().collect::<Result<Vec<()>, _>>()?;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let fresh = kafka.topics().await?;
            let known = fresh.kafka.producer().build().await?.partitions_for(topic).await?.len();
            if known == partitions as usize {
                return Ok(fresh);
            }
            ensure!(Instant::now() < deadline, "topic `{topic}` did not grow");
        }
    }

    /// Deletes a topic and its records.
    pub async fn delete(&self, topic: &str) -> Result<()> {
        let options = DeleteTopicsOptions::default().timeout(TIMEOUT);
        let deleted = self.kafka.admin().delete_topics([topic], options).await?;
        deleted.into_values().collect::<Result<Vec<()>, _>>()?;
        let deadline = Instant::now() + TIMEOUT;
        while self.exists(topic).await? {
            ensure!(Instant::now() < deadline, "topic `{topic}` was not deleted in time");
        }
        Ok(())
    }

    async fn exists(&self, topic: &str) -> Result<bool> {
        Ok(self.kafka.admin().list_topics(Default::default()).await?.iter().any(|name| name == topic))
    }

    /// Writes records in order and waits until all are acknowledged.
    pub async fn write(&self, topic: &str, records: &[TestRecord<'_>]) -> Result<()> {
        let producer = self.kafka.producer().build().await?;
        let mut deliveries = Vec::new();
        for record in records {
            deliveries.push(producer.enqueue(record_of(topic, record)).await?);
        }
        for delivery in deliveries {
            let _written = delivery.await?;
        }
        Ok(producer.close().await?)
    }

    /// Writes records in one transaction, and commits or aborts it.
    pub async fn write_in_transaction(
        &self,
        topic: &str,
        transaction: &str,
        records: &[TestRecord<'_>],
        commit: bool,
    ) -> Result<()> {
        let producer = self.kafka.producer().build_transactional(transaction).await?;
        producer.begin()?;
        for record in records {
            let _written = producer.send(record_of(topic, record)).await?;
        }
        match commit {
            true => producer.commit().await?,
            false => producer.abort().await?,
        }
        Ok(producer.close().await?)
    }

    /// Reads all committed records of a topic. Fails unless there are exactly `count`.
    pub async fn read(&self, topic: &str, count: usize) -> Result<Vec<ConsumerRecord>> {
        let records = self.read_all(topic, IsolationLevel::ReadCommitted).await?;
        ensure!(records.len() == count, "{} records, and not {count}", records.len());
        Ok(records)
    }

    /// Reads a topic up to its current end. Records are sorted by partition and offset.
    pub async fn read_all(&self, topic: &str, isolation: IsolationLevel) -> Result<Vec<ConsumerRecord>> {
        let consumer = self
            .kafka
            .consumer_without_group()
            .isolation_level(isolation)
            .auto_offset_reset(AutoOffsetReset::Earliest)
            .build()
            .await?;
        let partitions = consumer.fetch_metadata(Some(topic)).await?.topics.remove(0).partitions;
        let partitions: Vec<i32> = partitions.into_values().map(|partition| partition.partition).collect();
        consumer.assign(topic, partitions.clone()).await?;
        let mut ends = Vec::new();
        for partition in partitions {
            ends.push((partition, end_offset(&consumer, topic, partition).await?));
        }
        let deadline = Instant::now() + TIMEOUT;
        let mut records = Vec::new();
        loop {
            let mut is_done = true;
            for (partition, end) in &ends {
                is_done &=
                    consumer.position(topic, *partition).await.is_some_and(|position| position >= *end);
            }
            if is_done {
                break;
            }
            ensure!(Instant::now() < deadline, "topic `{topic}` cannot be read to its end");
            match consumer.poll(POLL_TIME).await {
                Ok(more) => records.extend(more),
                Err(error) if error.is_retriable() => tokio::time::sleep(POLL_TIME).await,
                Err(error) => return Err(error.into()),
            }
        }
        consumer.close().await?;
        records.sort_by_key(|record| (record.partition, record.offset));
        Ok(records)
    }

    /// Returns the sorted values of a topic's committed records. A tombstone appears as `(none)`.
    pub async fn values(&self, topic: &str) -> Result<Vec<String>> {
        let records = self.read_all(topic, IsolationLevel::ReadCommitted).await?;
        let text = |record: &ConsumerRecord| record.value_str().unwrap_or("(none)").to_owned();
        let mut values: Vec<String> = records.iter().map(text).collect();
        values.sort();
        Ok(values)
    }

    /// Returns the transactional ids that start with `prefix` and have an open transaction.
    pub async fn open_transactions(&self, prefix: &str) -> Result<Vec<String>> {
        let listed = self.kafka.admin().list_transactions(ListTransactionsOptions::default()).await?;
        let mut open = Vec::new();
        for transactions in listed.into_values() {
            let is_open =
                |state: &str| !matches!(state, "Empty" | "CompleteCommit" | "CompleteAbort" | "Dead");
            let found = transactions?.into_iter().filter(|found| is_open(&found.state));
            open.extend(found.map(|found| found.transactional_id).filter(|id| id.starts_with(prefix)));
        }
        Ok(open)
    }
}

/// Returns a partition's end offset. Retries because a restarted broker briefly rejects the request.
async fn end_offset(consumer: &Consumer, topic: &str, partition: i32) -> Result<i64> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match consumer.fetch_watermarks(topic, partition).await {
            Ok((_, end)) => return Ok(end),
            Err(error) if error.is_retriable() && Instant::now() < deadline => {
                tokio::time::sleep(POLL_TIME).await;
            }
            Err(error) => {
                return Err(error).with_context(|| format!("no end offset for `{topic}-{partition}`"));
            }
        }
    }
}

fn record_of(topic: &str, (partition, key, value): &TestRecord<'_>) -> Record {
    let mut record = match value {
        Some(value) => Record::new(topic, value.as_bytes().to_vec()),
        None => Record::new(topic, Vec::new()).without_value(),
    };
    if let Some(key) = key {
        record = record.key(key.as_bytes().to_vec());
    }
    record.partition(*partition)
}

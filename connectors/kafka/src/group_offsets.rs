//! Commits a reader's offsets to its consumer group. Recovery from a checkpoint does not use them.

use std::{collections::HashMap, sync::Arc};

use krafka::{admin::AlterConsumerGroupOffsetsOptions, consumer::TopicPartition};
use parking_lot::Mutex;
use thalweg_connector_core::guarantees::LossPolicy;
use thalweg_graph::table::TableDescriptor;
use tokio::{sync::Notify, task::JoinSet, time::timeout};

use crate::{
    client::{ADMIN_TIMEOUT, Client},
    options::{KafkaOptions, OffsetMode},
};

type Offsets = HashMap<TopicPartition, i64>;

/// Commits the offsets, and only logs a failure.
pub async fn commit(client: &Client, group: &str, offsets: Offsets) {
    if offsets.is_empty() {
        return;
    }
    let options = AlterConsumerGroupOffsetsOptions::default().timeout(ADMIN_TIMEOUT);
    let failure = match client.admin().alter_consumer_group_offsets(group, offsets, options).await {
        Ok(results) => results.into_values().find_map(|result| result.err()),
        Err(error) => Some(error),
    };
    if let Some(error) = failure {
        tracing::warn!(group, %error, "could not commit offsets to the consumer group");
    }
}

/// `enable.auto.commit`: commits the offsets of emitted rows at an interval, until it is dropped.
pub struct AutoCommit {
    emitted: Arc<Mutex<Offsets>>,
    finished: Arc<Notify>,
    task: JoinSet<()>,
}

impl AutoCommit {
    /// Returns `None` unless the table asks for it and has a group.
    pub fn start(client: &Client, options: &KafkaOptions, table: &TableDescriptor) -> Option<Self> {
        let interval = client.properties.auto_commit_interval()?;
        let group = client.properties.text("group.id")?.to_owned();
        if matches!(options.startup, OffsetMode::Group) {
            LossPolicy::of(table).possible(
                "`properties.enable.auto.commit` commits offsets before their rows are written, so a start \
                 from the group's offsets after a failure skips rows; remove it, and enable checkpoints",
            );
        }
        let mut started = Self { emitted: Arc::default(), finished: Arc::default(), task: JoinSet::new() };
        let client = client.clone();
        let emitted = Arc::clone(&started.emitted);
        let finished = Arc::clone(&started.finished);
        started.task.spawn(async move {
            let mut is_last = false;
            while !is_last {
                is_last = timeout(interval, finished.notified()).await.is_ok();
                let offsets = emitted.lock().clone();
                commit(&client, &group, offsets).await;
            }
        });
        Some(started)
    }

    pub fn advance(&self, partition: &TopicPartition, next: i64) {
        self.emitted.lock().insert(partition.clone(), next);
    }

    /// Waits for a last commit. It is cancel safe.
    pub async fn finish(&mut self) {
        self.finished.notify_one();
        self.task.join_next().await;
    }
}

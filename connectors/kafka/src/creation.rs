//! Makes sure that a topic exists before a job writes to it.
//!
//! Like Kafka's own producer, it asks for the metadata of a missing topic. A broker with
//! `auto.create.topics.enable` then creates the topic with its default settings.

use krafka::{
    __private::kafka_metadata,
    admin::{ConfigResource, DescribeConfigsOptions},
};
use thalweg_connector_core::error::{Error, Result};

use crate::{
    client::{ADMIN_TIMEOUT, Client, failed, is_missing},
    options::Topics,
    topics,
};

const BROKER_SETTING: &str = "auto.create.topics.enable";

/// Returns once the topic exists, or fails if the broker does not create it.
pub async fn ensure_topic(client: &Client, topic: &str) -> Result<()> {
    let absence = match topics::partitions(client, &Topics::Listed(vec![topic.to_owned()])).await {
        Err(Error::Invalid(absence)) if client.properties.may_create_topics() => absence,
        outcome => return outcome.map(drop),
    };
    // A broker answers alike whether it has begun to create a topic or never will. Without its setting, only
    // the timeout tells.
    if creates_topics(client).await == Some(false) {
        return Err(Error::Invalid(format!("{absence} (the broker's `{BROKER_SETTING}` is `false`)")));
    }
    // A connection of its own, so that no other request of the client creates a topic.
    let kafka = client.topic_creator().await?.kafka;
    let create = async {
        let producer = kafka.producer().metrics_push(false).max_block(client.properties.api_timeout());
        producer.build().await?.partitions_for(topic).await
    };
    match create.await {
        Ok(partitions) => {
            tracing::info!(topic, partitions = partitions.len(), "the broker has created the topic");
            Ok(())
        }
        Err(error) if is_missing(&error) => Err(Error::Invalid(format!(
            "{absence} (the broker did not create it when asked; see its `{BROKER_SETTING}`)"
        ))),
        Err(error) => Err(failed("create", topic, error)),
    }
}

/// Reads a broker's setting. Returns `None` if it cannot, for example because the user lacks the permission.
async fn creates_topics(client: &Client) -> Option<bool> {
    let admin = client.admin();
    let broker = ConfigResource::broker(kafka_metadata(&client.kafka).brokers().first()?.id());
    let options = DescribeConfigsOptions::default().timeout(ADMIN_TIMEOUT);
    let settings = admin.describe_configs([broker], options).await.ok()?.into_values().next()?.ok()?;
    settings.into_iter().find(|setting| setting.name == BROKER_SETTING)?.value?.parse().ok()
}

//! Connects to a Kafka cluster with retries, and converts client errors into messages for users.

use std::time::{Duration, Instant};

use krafka::{Kafka, KrafkaError, admin::AdminClient, error::ErrorCode};
use thalweg_connector_core::{
    error::{Error, Result},
    outage,
};
use tokio::time::sleep;

use crate::{error::KafkaError, options::KafkaOptions, properties::Properties};

/// The delay between retries of a failed request.
pub const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The timeout of auxiliary requests, which neither fetch nor produce the table's rows.
pub const ADMIN_TIMEOUT: Duration = Duration::from_secs(30);

/// A connected Kafka client and its settings.
#[derive(Debug, Clone)]
pub struct Client {
    pub kafka: Kafka,
    pub properties: Properties,
    /// The value of `properties.bootstrap.servers`.
    pub servers: String,
}

impl Client {
    /// Connects, retrying for up to `properties.default.api.timeout.ms`.
    pub async fn connect(options: &KafkaOptions) -> Result<Self> {
        Self::connect_to(&options.servers, &options.properties).await
    }

    /// Connects like `connect`, for callers that have no table options.
    pub async fn connect_to(servers: &str, properties: &Properties) -> Result<Self> {
        let api_timeout = properties.api_timeout();
        let started = Instant::now();
        loop {
            let connecting = properties.connection(servers)?.connect();
            let error = match tokio::time::timeout(api_timeout, connecting).await {
                Ok(Ok(kafka)) => {
                    return Ok(Self { kafka, properties: properties.clone(), servers: servers.to_owned() });
                }
                Ok(Err(error)) => error,
                Err(_) => KrafkaError::timeout("connect"),
            };
            if !error.is_retriable() {
                return Err(failed("connect to", servers, error));
            }
            if started.elapsed() + RETRY_DELAY >= api_timeout {
                let seconds = api_timeout.as_secs();
                return Err(KafkaError::NoBroker {
                    servers: servers.to_owned(),
                    seconds,
                    source: Box::new(error),
                }
                .into());
            }
            outage::warn(
                format!("Kafka at `{servers}`"),
                &error,
                api_timeout.saturating_sub(started.elapsed()),
            );
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns an admin client. Its calls retry by themselves until they time out.
    pub fn admin(&self) -> AdminClient {
        self.kafka.admin()
    }
}

/// Converts a client error, distinguishing authorization and configuration errors from other failures.
pub fn failed(action: &'static str, subject: &str, error: KrafkaError) -> Error {
    let subject = subject.to_owned();
    let is_denied = match &error {
        KrafkaError::Auth { .. } => true,
        KrafkaError::Broker { code, .. } => matches!(
            code,
            ErrorCode::TopicAuthorizationFailed
                | ErrorCode::GroupAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
                | ErrorCode::TransactionalIdAuthorizationFailed
                | ErrorCode::SaslAuthenticationFailed
        ),
        KrafkaError::Config { .. } => {
            return Error::InvalidOption(format!("cannot {action} `{subject}`: {error}"));
        }
        _ => false,
    };
    match is_denied {
        true => Error::PermissionDenied {
            user: "the user of `properties.sasl.*`".to_owned(),
            action,
            path: subject,
            advice: "check the login, and what the cluster's ACLs allow",
            source: Box::new(error),
        },
        false => KafkaError::Request { action, subject, source: Box::new(error) }.into(),
    }
}

/// Returns whether the error means that the topic or partition does not exist.
pub fn is_missing(error: &KrafkaError) -> bool {
    match error {
        KrafkaError::UnknownTopic { .. } => true,
        KrafkaError::Broker { code, .. } => *code == ErrorCode::UnknownTopicOrPartition,
        _ => false,
    }
}

//! Connects to a Kafka cluster with retries, and converts client errors into messages for users.

use std::time::Duration;

use krafka::{Kafka, KrafkaError, admin::AdminClient, error::ErrorCode};
use thalweg_connector_core::{
    error::{Error, Result},
    outage,
};
use thalweg_net::Backoff;

use crate::{
    error::KafkaError,
    kerberos::{self, Failure, Relay},
    options::KafkaOptions,
    properties::Properties,
};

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
        Self::open(servers, properties, false).await
    }

    /// Connects a second client, whose requests for metadata have the broker create a missing topic.
    pub async fn topic_creator(&self) -> Result<Self> {
        Self::open(&self.servers, &self.properties, true).await
    }

    async fn open(servers: &str, properties: &Properties, creates_topics: bool) -> Result<Self> {
        let api_timeout = properties.api_timeout();
        let mut backoff = Backoff::fixed(RETRY_DELAY).with_timeout(api_timeout);
        let relay = start_relay(servers, properties).await?;
        let mut cause = None;
        loop {
            let builder =
                properties.connection(servers, relay.as_ref())?.allow_auto_create_topics(creates_topics);
            let error = match tokio::time::timeout(api_timeout, builder.connect()).await {
                Ok(Ok(kafka)) => {
                    if let Some(relay) = relay {
                        relay.keep_for(&kafka);
                    }
                    return Ok(Self { kafka, properties: properties.clone(), servers: servers.to_owned() });
                }
                Ok(Err(error)) => error,
                Err(_) => KrafkaError::timeout("connect"),
            };
            if !error.is_retriable() {
                return Err(failed("connect to", servers, error));
            }
            cause = relay.as_ref().and_then(Relay::take_failure).or(cause);
            if !backoff.has_time() {
                let (servers, seconds) = (servers.to_owned(), api_timeout.as_secs());
                return Err(Error::from(match cause {
                    Some(Failure::Kerberos(error)) => {
                        KafkaError::NoKdc { servers, seconds, source: error.into() }
                    }
                    Some(failure) => KafkaError::NoBroker { servers, seconds, source: failure.into() },
                    None => KafkaError::NoBroker { servers, seconds, source: error.into() },
                }));
            }
            outage::warn(
                format!("Kafka at `{servers}`"),
                &cause.as_ref().map_or_else(|| error.to_string(), Failure::to_string),
                backoff.time_left(),
            );
            backoff.wait().await;
        }
    }

    /// Returns an admin client. Its calls retry by themselves until they time out.
    pub fn admin(&self) -> AdminClient {
        self.kafka.admin()
    }
}

/// Starts a relay if the table authenticates with Kerberos.
async fn start_relay(servers: &str, properties: &Properties) -> Result<Option<Relay>> {
    let Some(settings) = properties.kerberos()? else { return Ok(None) };
    let relay = Relay::start(settings, properties.tls()).await.map_err(|error| KafkaError::Request {
        action: "open a loopback port to authenticate with Kerberos to",
        subject: servers.to_owned(),
        source: error.into(),
    })?;
    Ok(Some(relay))
}

/// Converts a client error, distinguishing authorization and configuration errors from other failures.
pub fn failed(action: &'static str, subject: &str, error: KrafkaError) -> Error {
    if let Some(refusal) = kerberos::refusal(&error) {
        return KafkaError::Kerberos(refusal).into();
    }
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

//! Connects to a Kafka cluster with retries, and converts client errors into messages for users.

use std::time::Duration;

use krafka::{Kafka, KrafkaError, ProtocolErrorKind, admin::AdminClient, error::ErrorCode};
use thalweg_connector_core::{
    error::{Error, Result},
    outage,
};
use thalweg_net::Backoff;

use crate::{
    error::KafkaError,
    options::KafkaOptions,
    properties::{Properties, without_listener_names},
    relay::{self, Failure, Relay},
    tls,
    versions::KafkaVersion,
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
        Self::open(&without_listener_names(servers), properties, false).await
    }

    /// Connects a second client, whose requests for metadata have the broker create a missing topic.
    pub async fn topic_creator(&self) -> Result<Self> {
        Self::open(&self.servers, &self.properties, true).await
    }

    async fn open(servers: &str, properties: &Properties, creates_topics: bool) -> Result<Self> {
        let api_timeout = properties.api_timeout();
        let mut backoff = Backoff::fixed(RETRY_DELAY).with_timeout(api_timeout);
        let mut relay = None;
        let mut security = None;
        if properties.kerberos()?.is_some() || tls::needs_relay(properties) {
            relay = Some(start_relay(servers, properties).await?);
        } else {
            security = properties
                .security(properties.has_tls().then(|| tls::for_library(properties)).transpose()?)?;
        }
        let mut cause = None;
        let mut answers = false;
        loop {
            let builder = properties.connection(servers).allow_auto_create_topics(creates_topics);
            let builder = match (&relay, &security) {
                (Some(relay), _) => relay.configure(builder),
                (None, Some(security)) => builder.security(security.clone()),
                (None, None) => builder,
            };
            let error = match tokio::time::timeout(api_timeout, builder.connect()).await {
                Ok(Ok(kafka)) => {
                    if let Some(relay) = relay {
                        relay.keep_for(&kafka);
                    }
                    // Such brokers hang up at each fetch, which the library would retry without end.
                    if KafkaVersion::V0_11.is_on_none(&kafka).await {
                        return Err(Error::Unsupported(format!(
                            "Kafka at `{servers}` is older than 0.11; upgrade its brokers to 2.0 or later"
                        )));
                    }
                    return Ok(Self { kafka, properties: properties.clone(), servers: servers.to_owned() });
                }
                Ok(Err(error)) => error,
                Err(_) => KrafkaError::timeout("connect"),
            };
            if !error.is_retriable() {
                return Err(failed("connect to", servers, error));
            }
            // A broker gives no reason when it closes the connection of a client that fails to log in.
            if relay.is_none()
                && let Ok(Some(broker)) =
                    tokio::time::timeout(backoff.time_left(), relay::probe(servers, properties)).await
            {
                answers = true;
                if broker.sasl_version < Some(1) && properties.login()?.is_some() {
                    relay = Some(start_relay(servers, properties).await?);
                    continue;
                }
            }
            cause = relay.as_ref().and_then(Relay::take_failure).or(cause);
            if !backoff.has_time() {
                let (servers, seconds) = (servers.to_owned(), api_timeout.as_secs());
                return Err(Error::from(match cause {
                    Some(Failure::Kerberos(error)) => {
                        KafkaError::NoKdc { servers, seconds, source: error.into() }
                    }
                    Some(failure) => KafkaError::NoBroker { servers, seconds, source: failure.into() },
                    None if answers => KafkaError::NoSession { servers, seconds, source: error.into() },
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

    /// Returns whether the brokers have this release or a later one.
    pub async fn has(&self, release: KafkaVersion) -> Result<bool> {
        release.is_on_all(&self.kafka).await.map_err(|error| failed("connect to", &self.servers, error))
    }

    /// Returns an admin client. Its calls retry by themselves until they time out.
    pub fn admin(&self) -> AdminClient {
        self.kafka.admin()
    }

    /// Returns the delays between attempts, which end at the API timeout.
    pub fn backoff(&self) -> Backoff {
        Backoff::fixed(RETRY_DELAY).with_timeout(self.properties.api_timeout())
    }
}

async fn start_relay(servers: &str, properties: &Properties) -> Result<Relay> {
    let login = properties.login()?;
    let started = Relay::start(properties.clone(), login).await;
    let action = "open a loopback port to connect to";
    started.map_err(|error| {
        KafkaError::Request { action, subject: servers.to_owned(), source: error.into() }.into()
    })
}

/// Converts a client error, distinguishing authorization and configuration errors from other failures.
pub fn failed(action: &'static str, subject: &str, error: KrafkaError) -> Error {
    if let Some(refusal) = relay::refusal(&error) {
        return KafkaError::Login(refusal).into();
    }
    if let Some(reason) = too_old(&error) {
        return Error::Unsupported(format!("cannot {action} `{subject}`: {reason}"));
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

/// Returns the error for a partition without a leader. A client that can connect to no broker forgets all
/// leaders, so the real cause, such as an expired login, is in the last `refresh_error`.
pub fn no_leader(code: ErrorCode, partition: &str, refresh_error: Option<&KrafkaError>) -> KrafkaError {
    let message = match refresh_error {
        Some(cause) => format!("the leader of {partition} cannot be looked up: {cause}"),
        None => format!("{partition} has no leader"),
    };
    KrafkaError::broker(code, message)
}

/// Explains an error that comes from an old broker or an old message format.
fn too_old(error: &KrafkaError) -> Option<String> {
    match error {
        KrafkaError::Protocol { kind: ProtocolErrorKind::UnknownApiVersion, .. }
        | KrafkaError::Broker { code: ErrorCode::UnsupportedVersion, .. } => {
            Some(format!("the broker is too old ({error}); Kafka 2.0 or later is needed"))
        }
        KrafkaError::Broker { code: ErrorCode::UnsupportedForMessageFormat, .. } => Some(
            "the topic has the message format of Kafka 0.10 or earlier, which has no idempotence, transactions \
             or timestamp search; set its `message.format.version` to 0.11 or later, or write with \
             `properties.enable.idempotence` set to `false`"
                .to_owned(),
        ),
        _ => None,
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::{TcpListener, TcpStream},
    };

    use super::*;

    /// Answers `ApiVersions` 0 and `Metadata` 1 as the only broker of a cluster without topics.
    async fn serve(mut socket: TcpStream, fetch_version: u8) -> std::io::Result<()> {
        let port = u32::from(socket.local_addr()?.port()).to_be_bytes();
        loop {
            let mut request = vec![0; socket.read_u32().await? as usize];
            socket.read_exact(&mut request).await?;
            let body = match request[..4] {
                [0, 18, 0, 0] => vec![0, 0, 0, 0, 0, 2, 0, 1, 0, 0, 0, fetch_version, 0, 3, 0, 0, 0, 1],
                // `UNSUPPORTED_VERSION`.
                [0, 18, ..] => vec![0, 35, 0, 0, 0, 0],
                _ => [&[0_u8, 0, 0, 1, 0, 0, 0, 0, 0, 9][..], b"127.0.0.1", &port, &[0xff; 2], &[0; 8]]
                    .concat(),
            };
            socket.write_u32(4 + body.len() as u32).await?;
            socket.write_all(&[&request[4..8], &body[..]].concat()).await?;
        }
    }

    async fn connect(fetch_version: u8) -> Result<Client> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(serve(socket, fetch_version));
            }
        });
        Client::connect_to(&address, &Properties::of(&BTreeMap::new())?).await
    }

    #[tokio::test]
    async fn only_brokers_without_record_batches_are_refused() {
        let error = connect(3).await.unwrap_err().to_string();
        assert!(error.contains("older than 0.11"), "{error}");
        connect(5).await.unwrap();
    }
}

//! Maps the `properties.*` options, which use Kafka's standard setting names, to the `krafka` client.

use std::{collections::BTreeMap, time::Duration};

use krafka::{
    Compression, Kafka, KafkaBuilder,
    auth::{AuthConfig, TlsConfig},
    consumer::{AutoOffsetReset, ConsumerBuilder, IsolationLevel},
    producer::{Acks, ProducerBuilder},
};

use thalweg_graph::secret::is_sealed;

use crate::{
    error::{Error, Result},
    options::{Known, Takes, known},
};

/// The default value of `properties.default.api.timeout.ms`.
const API_TIMEOUT_MS: u64 = 60_000;
/// The default `properties.transaction.timeout.ms`, equal to the brokers' default
/// `transaction.max.timeout.ms`. A job must recover and commit its checkpoint's transactions within this
/// time.
const TRANSACTION_TIMEOUT_MS: u64 = 15 * 60_000;

const JVM: Takes = Takes::Refused("it belongs to Kafka's client for the JVM; remove it");
const GROUPS: Takes = Takes::Refused(
    "readers own their partitions and join no consumer group; `properties.group.id` names where offsets are committed",
);
const STORES: Takes = Takes::Refused(
    "Java key stores are not read; set PEM files with `properties.ssl.ca.location` and the related options",
);

/// The recognized `properties.*` options. Any other is an error.
pub const KNOWN: &[Known] = &[
    known("properties.bootstrap.servers", Takes::Text),
    known("properties.client.id", Takes::Text),
    known("properties.client.rack", Takes::Text),
    known("properties.group.id", Takes::Text),
    known("properties.request.timeout.ms", Takes::Number),
    known("properties.default.api.timeout.ms", Takes::Number),
    known("properties.metadata.max.age.ms", Takes::Number),
    known("properties.connections.max.idle.ms", Takes::Number),
    // Security.
    known("properties.security.protocol", Takes::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"])),
    known("properties.sasl.mechanism", Takes::OneOf(&["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])),
    known("properties.sasl.jaas.config", Takes::Text),
    known("properties.sasl.username", Takes::Text),
    known("properties.sasl.password", Takes::Text),
    known("properties.ssl.ca.location", Takes::Text),
    known("properties.ssl.certificate.location", Takes::Text),
    known("properties.ssl.key.location", Takes::Text),
    known(
        "properties.ssl.key.password",
        Takes::Refused(
            "encrypted keys are not supported; use an unencrypted key that only this user can read",
        ),
    ),
    known("properties.ssl.truststore.location", STORES),
    known("properties.ssl.truststore.password", STORES),
    known("properties.ssl.keystore.location", STORES),
    known("properties.ssl.keystore.password", STORES),
    // Consumer.
    known("properties.isolation.level", Takes::OneOf(&["read_committed", "read_uncommitted"])),
    known("properties.auto.offset.reset", Takes::OneOf(&["earliest", "latest", "none"])),
    known("properties.fetch.min.bytes", Takes::Number),
    known("properties.fetch.max.bytes", Takes::Number),
    known("properties.fetch.max.wait.ms", Takes::Number),
    known("properties.max.partition.fetch.bytes", Takes::Number),
    known("properties.max.poll.records", Takes::Number),
    known("properties.key.deserializer", JVM),
    known("properties.value.deserializer", JVM),
    known("properties.enable.auto.commit", GROUPS),
    known("properties.auto.commit.interval.ms", GROUPS),
    known("properties.session.timeout.ms", GROUPS),
    known("properties.heartbeat.interval.ms", GROUPS),
    known("properties.partition.assignment.strategy", GROUPS),
    // Producer.
    known("properties.allow.auto.create.topics", Takes::Bool),
    known("properties.acks", Takes::OneOf(&["all", "-1", "1", "0"])),
    known("properties.enable.idempotence", Takes::Bool),
    known("properties.batch.size", Takes::Number),
    known("properties.linger.ms", Takes::Number),
    known("properties.compression.type", Takes::OneOf(&["none", "gzip", "snappy", "lz4"])),
    known("properties.buffer.memory", Takes::Number),
    known("properties.max.request.size", Takes::Number),
    known("properties.max.block.ms", Takes::Number),
    known("properties.delivery.timeout.ms", Takes::Number),
    known("properties.retry.backoff.ms", Takes::Number),
    known("properties.transaction.timeout.ms", Takes::Number),
    known(
        "properties.transactional.id",
        Takes::Refused("transactional ids are made from `sink.transactional-id-prefix`"),
    ),
    known("properties.key.serializer", JVM),
    known("properties.value.serializer", JVM),
];

/// A table's validated client settings, without the `properties.` prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Properties(BTreeMap<String, String>);

impl Properties {
    /// Extracts the settings from table options. Fails if SASL is enabled without credentials.
    pub fn of(options: &BTreeMap<String, String>) -> Result<Self> {
        let own = |(name, value): (&String, &String)| {
            name.strip_prefix("properties.").map(|name| (name.to_owned(), value.clone()))
        };
        let properties = Self(options.iter().filter_map(own).collect());
        properties.security()?;
        Ok(properties)
    }

    /// Returns a setting's raw value. `name` has no prefix.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.text(name).and_then(|text| text.trim().parse().ok())
    }

    /// Returns a setting that is a number of bytes.
    pub fn bytes(&self, name: &str) -> Option<usize> {
        self.number(name).and_then(|number| usize::try_from(number).ok())
    }

    fn size(&self, name: &str) -> Option<i32> {
        self.number(name).map(|number| i32::try_from(number).unwrap_or(i32::MAX))
    }

    /// Returns a setting that is a number of milliseconds.
    pub fn duration(&self, name: &str) -> Option<Duration> {
        self.number(name).map(Duration::from_millis)
    }

    /// Returns how long to retry unavailable brokers (`default.api.timeout.ms`).
    pub fn patience(&self) -> Duration {
        self.duration("default.api.timeout.ms").unwrap_or(Duration::from_millis(API_TIMEOUT_MS))
    }

    /// Returns how long a transaction may stay open before Kafka aborts it.
    pub fn transaction_timeout(&self) -> Duration {
        self.duration("transaction.timeout.ms").unwrap_or(Duration::from_millis(TRANSACTION_TIMEOUT_MS))
    }

    /// Returns whether the isolation level is `read_committed`, which is the default.
    pub fn reads_committed(&self) -> bool {
        !self.text("isolation.level").is_some_and(|level| level.eq_ignore_ascii_case("read_uncommitted"))
    }

    /// Returns whether a writer may have the broker create a missing topic, which is the default.
    pub fn may_create_topics(&self) -> bool {
        !self
            .text("allow.auto.create.topics")
            .is_some_and(|allows| allows.trim().eq_ignore_ascii_case("false"))
    }

    /// Returns the `auto.offset.reset` policy. `None` means that a missing offset is an error.
    pub fn offset_reset(&self) -> Option<AutoOffsetReset> {
        match self.text("auto.offset.reset")?.to_ascii_lowercase().as_str() {
            "earliest" => Some(AutoOffsetReset::Earliest),
            "latest" => Some(AutoOffsetReset::Latest),
            _ => None,
        }
    }

    /// Returns a connection builder with the security and timeout settings applied.
    pub fn connection(&self, servers: &str) -> Result<KafkaBuilder> {
        let mut builder = Kafka::builder(servers).client_id(self.text("client.id").unwrap_or("thalweg"));
        if let Some(security) = self.security()? {
            builder = builder.security(security);
        }
        if let Some(timeout) = self.duration("request.timeout.ms") {
            builder = builder.request_timeout(timeout).connect_timeout(timeout.min(Duration::from_secs(10)));
        }
        if let Some(age) = self.duration("metadata.max.age.ms") {
            builder = builder.metadata_max_age(age);
        }
        if let Some(idle) = self.duration("connections.max.idle.ms") {
            builder = builder.connections_max_idle(Some(idle));
        }
        Ok(builder)
    }

    fn security(&self) -> Result<Option<AuthConfig>> {
        let protocol = self.text("security.protocol").unwrap_or("PLAINTEXT").to_ascii_uppercase();
        let base = match protocol.as_str() {
            "SSL" => return Ok(Some(AuthConfig::ssl(self.tls()))),
            "SASL_SSL" | "SASL_PLAINTEXT" => self.sasl()?,
            _ => return Ok(None),
        };
        Ok(Some(match protocol.as_str() {
            "SASL_SSL" => base.with_tls(self.tls()),
            _ => base,
        }))
    }

    fn sasl(&self) -> Result<AuthConfig> {
        let jaas = self.text("sasl.jaas.config").unwrap_or_default();
        let given = |name: &str, in_jaas: &str| {
            let text = self.text(name).map(str::to_owned).or_else(|| quoted(jaas, in_jaas));
            // A table is checked with its secrets still encrypted.
            let text = text.or_else(|| is_sealed(jaas).then(String::new));
            text.ok_or_else(|| {
                Error::InvalidOption(format!(
                    "`properties.security.protocol` requires credentials: set \
                     `properties.sasl.jaas.config`, or `properties.{name}`"
                ))
            })
        };
        let (username, password) = (given("sasl.username", "username")?, given("sasl.password", "password")?);
        let mechanism = self.text("sasl.mechanism").unwrap_or("PLAIN").to_ascii_uppercase();
        Ok(match mechanism.as_str() {
            "SCRAM-SHA-256" => AuthConfig::sasl_scram_sha256(username, password),
            "SCRAM-SHA-512" => AuthConfig::sasl_scram_sha512(username, password),
            _ => AuthConfig::sasl_plain(username, password),
        })
    }

    fn tls(&self) -> TlsConfig {
        let mut tls = TlsConfig::new();
        if let Some(authorities) = self.text("ssl.ca.location") {
            tls = tls.with_ca_cert(authorities);
        }
        if let (Some(certificate), Some(key)) =
            (self.text("ssl.certificate.location"), self.text("ssl.key.location"))
        {
            tls = tls.with_client_cert(certificate, key);
        }
        tls
    }

    /// Returns a builder for a consumer that joins no group. The caller assigns its partitions.
    pub fn consumer(&self, kafka: &Kafka, batch_rows: usize) -> ConsumerBuilder {
        let rows = self.size("max.poll.records").unwrap_or(i32::MAX).min(batch_rows.max(1) as i32);
        let isolation = match self.reads_committed() {
            true => IsolationLevel::ReadCommitted,
            false => IsolationLevel::ReadUncommitted,
        };
        let mut builder = kafka
            .consumer_without_group()
            .isolation_level(isolation)
            .auto_offset_reset(self.offset_reset().unwrap_or(AutoOffsetReset::None))
            .max_poll_records(rows)
            .max_buffered_records(rows.saturating_mul(2))
            .metrics_push(false);
        if let Some(rack) = self.text("client.rack") {
            builder = builder.client_rack(rack);
        }
        if let Some(bytes) = self.size("fetch.min.bytes") {
            builder = builder.fetch_min_bytes(bytes);
        }
        if let Some(bytes) = self.size("fetch.max.bytes") {
            builder = builder.fetch_max_bytes(bytes);
        }
        if let Some(bytes) = self.size("max.partition.fetch.bytes") {
            builder = builder.max_partition_fetch_bytes(bytes);
        }
        if let Some(wait) = self.duration("fetch.max.wait.ms") {
            builder = builder.fetch_max_wait(wait);
        }
        builder
    }

    /// Returns which replicas must have a record before it is acknowledged. The default is all.
    pub fn acks(&self) -> Acks {
        match self.text("acks") {
            Some("0") => Acks::None,
            Some("1") => Acks::Leader,
            _ => Acks::All,
        }
    }

    /// Returns whether brokers drop repeated batches, which is the default if all replicas acknowledge.
    pub fn is_idempotent(&self) -> bool {
        self.text("enable.idempotence").map_or(self.acks() == Acks::All, |is| is.eq_ignore_ascii_case("true"))
    }

    /// Returns the codec for written batches.
    pub fn compression(&self) -> Compression {
        match self.text("compression.type").unwrap_or_default().to_ascii_lowercase().as_str() {
            "gzip" => Compression::Gzip,
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4,
            _ => Compression::None,
        }
    }

    /// Returns a builder of the client library's producer with these settings applied.
    pub fn producer(&self, kafka: &Kafka) -> ProducerBuilder {
        let builder = kafka.producer().metrics_push(false).compression(self.compression());
        let mut builder = builder.acks(self.acks()).idempotent(self.is_idempotent());
        if let Some(bytes) = self.bytes("batch.size") {
            builder = builder.batch_size(bytes);
        }
        if let Some(linger) = self.duration("linger.ms") {
            builder = builder.linger(linger);
        }
        if let Some(bytes) = self.bytes("buffer.memory") {
            builder = builder.buffer_memory(bytes);
        }
        if let Some(bytes) = self.bytes("max.request.size") {
            builder = builder.max_request_size(bytes);
        }
        if let Some(time) = self.duration("max.block.ms") {
            builder = builder.max_block(time);
        }
        if let Some(time) = self.duration("delivery.timeout.ms") {
            builder = builder.delivery_timeout(time);
        }
        if let Some(time) = self.duration("retry.backoff.ms") {
            builder = builder.retry_backoff(time);
        }
        builder
    }
}

/// Extracts the value of `name="value"` from a JAAS configuration.
fn quoted(jaas: &str, name: &str) -> Option<String> {
    let (_, rest) = jaas.split_once(&format!("{name}="))?;
    let quote = rest.chars().next().filter(|quote| matches!(quote, '"' | '\''))?;
    rest[1..].split(quote).next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(options: &[(&str, &str)]) -> Result<Properties> {
        Properties::of(&options.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect())
    }

    #[test]
    fn a_login_is_read_from_jaas() {
        let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password='a b';";
        assert_eq!(quoted(jaas, "username").as_deref(), Some("alice"));
        assert_eq!(quoted(jaas, "password").as_deref(), Some("a b"));
        let protocol = ("properties.security.protocol", "SASL_PLAINTEXT");
        let security = properties(&[protocol, ("properties.sasl.jaas.config", jaas)]).unwrap().security();
        assert!(security.unwrap().unwrap().requires_sasl());
        let error = properties(&[protocol]).unwrap_err().to_string();
        assert!(error.contains("`properties.sasl.jaas.config`"), "{error}");
    }

    #[test]
    fn rows_of_open_transactions_are_not_read_unless_asked_for() {
        assert!(properties(&[]).unwrap().reads_committed());
        assert!(
            !properties(&[("properties.isolation.level", "read_uncommitted")]).unwrap().reads_committed()
        );
    }
}

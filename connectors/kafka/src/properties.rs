//! Maps the `properties.*` options, which use Kafka's standard setting names, to the `krafka` client.

use std::{collections::BTreeMap, time::Duration};

use krafka::{
    Compression, Kafka, KafkaBuilder,
    auth::{AuthConfig, TlsConfig},
    consumer::{AutoOffsetReset, ConsumerBuilder, IsolationLevel},
    producer::{Acks, ProducerBuilder},
};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::secret::is_sealed;

use crate::{jaas, kerberos, oauth};

const MAX_IDLE: &str = "connections.max.idle.ms";
/// The default value of `properties.default.api.timeout.ms`.
const API_TIMEOUT_MS: u64 = 60_000;
/// The default `properties.transaction.timeout.ms`, equal to the brokers' default
/// `transaction.max.timeout.ms`. A job must recover and commit its checkpoint's transactions within this
/// time.
const TRANSACTION_TIMEOUT_MS: u64 = 15 * 60_000;

/// Removes prefixes such as `SASL_SSL://` from bootstrap servers. Java's client ignores them too.
pub fn without_listener_names(servers: &str) -> String {
    let addresses =
        servers.split(',').map(|server| server.rsplit_once("://").map_or(server, |(_, address)| address));
    Vec::from_iter(addresses).join(",")
}

/// A table's SASL login. It has no `Debug`, because it holds a secret.
pub enum Login {
    Kerberos(kerberos::Settings),
    OAuth(oauth::ClientCredentials),
    Password { username: String, password: String },
}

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
        properties.text("sasl.login.callback.handler.class").map_or(Ok(()), oauth::check_handler)?;
        properties.login()?;
        if let Some(idle) = properties.text(MAX_IDLE)
            && idle.trim() != "-1"
            && properties.number(MAX_IDLE).is_none()
        {
            return Err(Error::InvalidOption(format!(
                "option `properties.{MAX_IDLE}` cannot be `{idle}`: expected milliseconds, or -1 for no limit"
            )));
        }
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

    /// Returns a number, limited to what a request can hold.
    pub fn size(&self, name: &str) -> Option<i32> {
        self.number(name).map(|number| i32::try_from(number).unwrap_or(i32::MAX))
    }

    /// Returns a setting that is a number of milliseconds.
    pub fn duration(&self, name: &str) -> Option<Duration> {
        self.number(name).map(Duration::from_millis)
    }

    /// Returns how long to retry unavailable brokers (`default.api.timeout.ms`).
    pub fn api_timeout(&self) -> Duration {
        self.duration("default.api.timeout.ms").unwrap_or(Duration::from_millis(API_TIMEOUT_MS))
    }

    /// Returns `batch.size`. Kafka's 0 gives each record its own batch, and so does a limit of one byte.
    pub fn batch_size(&self) -> Option<usize> {
        self.bytes("batch.size").map(|bytes| bytes.max(1))
    }

    /// Returns the discovery interval of Flink's older consumer, for which 0 does not disable discovery.
    pub fn legacy_discovery_interval(&self) -> Option<Duration> {
        self.duration("flink.partition-discovery.interval-millis").filter(|interval| !interval.is_zero())
    }

    /// Returns how long to wait for one response.
    pub fn request_timeout(&self) -> Duration {
        self.duration("request.timeout.ms").unwrap_or(Duration::from_secs(30))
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
        !self.is_off("allow.auto.create.topics")
    }

    /// Returns the consumer group to which a reader commits its offsets.
    pub fn commit_group(&self) -> Option<&str> {
        self.text("group.id").filter(|_| !self.is_off("commit.offsets.on.checkpoint"))
    }

    /// Returns how often to commit offsets regardless of checkpoints. As in Flink, the default is never.
    pub fn auto_commit_interval(&self) -> Option<Duration> {
        let is_on = self.text("enable.auto.commit")?.trim().eq_ignore_ascii_case("true");
        is_on.then(|| self.duration("auto.commit.interval.ms").unwrap_or(Duration::from_secs(5)))
    }

    fn is_off(&self, name: &str) -> bool {
        self.text(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
    }

    /// Returns the `auto.offset.reset` policy. `None` means that a missing offset is an error.
    pub fn offset_reset(&self) -> Option<AutoOffsetReset> {
        match self.text("auto.offset.reset")?.to_ascii_lowercase().as_str() {
            "earliest" => Some(AutoOffsetReset::Earliest),
            "latest" => Some(AutoOffsetReset::Latest),
            _ => None,
        }
    }

    /// Returns a connection builder with the timeouts applied, and without security.
    pub fn connection(&self, servers: &str) -> KafkaBuilder {
        let request_timeout = self.request_timeout();
        let connect_timeout =
            self.duration("socket.connection.setup.timeout.ms").unwrap_or(Duration::from_secs(10));
        let mut builder = Kafka::builder(servers)
            .client_id(self.text("client.id").or(self.text("client.id.prefix")).unwrap_or("thalweg"))
            .request_timeout(request_timeout)
            .connect_timeout(connect_timeout.min(request_timeout))
            .socket_send_buffer(self.bytes("send.buffer.bytes"))
            .socket_receive_buffer(self.bytes("receive.buffer.bytes"));
        if let Some(age) = self.duration("metadata.max.age.ms") {
            builder = builder.metadata_max_age(age);
        }
        if self.text(MAX_IDLE).is_some() {
            builder = builder.connections_max_idle(self.duration(MAX_IDLE));
        }
        builder
    }

    /// Returns the client library's own security settings. Kerberos needs the relay instead.
    pub fn security(&self, tls: Option<TlsConfig>) -> Result<Option<AuthConfig>> {
        let sasl = match self.login()? {
            None | Some(Login::Kerberos(_)) => return Ok(tls.map(AuthConfig::ssl)),
            Some(Login::OAuth(credentials)) => AuthConfig::sasl_oauthbearer_provider(credentials),
            Some(Login::Password { username, password }) => match self.mechanism().as_str() {
                "SCRAM-SHA-256" => AuthConfig::sasl_scram_sha256(username, password),
                "SCRAM-SHA-512" => AuthConfig::sasl_scram_sha512(username, password),
                _ => AuthConfig::sasl_plain(username, password),
            },
        };
        Ok(Some(match tls {
            Some(tls) => sasl.with_tls(tls),
            None => sasl,
        }))
    }

    /// Returns the login, if the protocol has SASL.
    pub fn login(&self) -> Result<Option<Login>> {
        match self.kerberos()? {
            Some(settings) => Ok(Some(Login::Kerberos(settings))),
            None => self.protocol().starts_with("SASL_").then(|| self.secret_login()).transpose(),
        }
    }

    fn protocol(&self) -> String {
        self.text("security.protocol").unwrap_or("PLAINTEXT").trim().to_ascii_uppercase()
    }

    /// Returns the SASL mechanism. Kafka's default is GSSAPI, but earlier releases of Thalweg had PLAIN.
    pub fn mechanism(&self) -> String {
        let names_kerberos = self.text("sasl.kerberos.service.name").is_some()
            || self.text("sasl.jaas.config").is_some_and(jaas::is_kerberos);
        let default = if names_kerberos { "GSSAPI" } else { "PLAIN" };
        self.text("sasl.mechanism")
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .unwrap_or(default)
            .to_ascii_uppercase()
    }

    /// Returns the Kerberos settings, if the table authenticates with GSSAPI.
    pub fn kerberos(&self) -> Result<Option<kerberos::Settings>> {
        if !self.protocol().starts_with("SASL_") || self.mechanism() != "GSSAPI" {
            return Ok(None);
        }
        let jaas = self.text("sasl.jaas.config").unwrap_or_default();
        kerberos::Settings::new(jaas, self.text("sasl.kerberos.service.name")).map(Some)
    }

    /// Returns the login with a password or with OAuth's client secret.
    fn secret_login(&self) -> Result<Login> {
        let jaas = self.text("sasl.jaas.config").unwrap_or_default();
        if self.mechanism() == "OAUTHBEARER" && !is_sealed(jaas) {
            let endpoint = self.text("sasl.oauthbearer.token.endpoint.url");
            return oauth::ClientCredentials::new(jaas, endpoint).map(Login::OAuth);
        }
        let given = |name: &str, in_jaas: &str| {
            let text = self.text(name).or_else(|| jaas::option(jaas, in_jaas));
            // A table is checked with its secrets still encrypted.
            text.or(is_sealed(jaas).then_some("")).ok_or_else(|| {
                Error::InvalidOption(format!(
                    "`properties.security.protocol` requires credentials: set \
                     `properties.sasl.jaas.config` or `properties.{name}`, or for Kerberos set \
                     `properties.sasl.mechanism` to `GSSAPI`"
                ))
            })
        };
        let username = given("sasl.username", "username")?.to_owned();
        Ok(Login::Password { username, password: given("sasl.password", "password")?.to_owned() })
    }

    pub fn has_tls(&self) -> bool {
        self.protocol().ends_with("SSL")
    }

    /// Returns a builder for a consumer that only looks up offsets.
    pub fn consumer(&self, kafka: &Kafka) -> ConsumerBuilder {
        let isolation = match self.reads_committed() {
            true => IsolationLevel::ReadCommitted,
            false => IsolationLevel::ReadUncommitted,
        };
        kafka.consumer_without_group().isolation_level(isolation).metrics_push(false)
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
            "zstd" => Compression::Zstd,
            _ => Compression::None,
        }
    }

    /// Returns a builder of the client library's producer with these settings applied.
    pub fn producer(&self, kafka: &Kafka) -> ProducerBuilder {
        // The library is built without a zstd encoder. The only records that it writes are dead letters.
        let compression = match self.compression() {
            Compression::Zstd => Compression::None,
            other => other,
        };
        let builder = kafka.producer().metrics_push(false).compression(compression);
        let mut builder = builder.acks(self.acks()).idempotent(self.is_idempotent());
        if let Some(bytes) = self.batch_size() {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(options: &[(&str, &str)]) -> Result<Properties> {
        Properties::of(&options.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect())
    }

    #[test]
    fn bootstrap_servers_may_name_their_listeners() {
        assert_eq!(without_listener_names("PLAINTEXT://a:1, SASL_SSL://[::1]:2,b:3"), "a:1,[::1]:2,b:3");
    }

    #[test]
    fn a_login_is_read_from_jaas() {
        let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password='a b';";
        let protocol = ("properties.security.protocol", "SASL_PLAINTEXT");
        let security = properties(&[protocol, ("properties.sasl.jaas.config", jaas)]).unwrap().security(None);
        assert!(security.unwrap().unwrap().requires_sasl());
        let error = properties(&[protocol]).unwrap_err().to_string();
        assert!(error.contains("`properties.sasl.jaas.config`"), "{error}");
    }

    #[test]
    fn without_a_mechanism_only_an_option_of_kerberos_selects_gssapi() {
        let uses_kerberos = |option| {
            let options = [("properties.security.protocol", "SASL_SSL"), option];
            properties(&options).unwrap().kerberos().unwrap().is_some()
        };
        assert!(uses_kerberos(("properties.sasl.mechanism", "gssapi")));
        assert!(uses_kerberos(("properties.sasl.kerberos.service.name", "kafka")));
        let jaas = "properties.sasl.jaas.config";
        assert!(uses_kerberos((jaas, "Krb5LoginModule required useTicketCache=true;")));
        assert!(!uses_kerberos((jaas, "PlainLoginModule required username='a' password='b';")));
    }

    #[test]
    fn rows_of_open_transactions_are_not_read_unless_asked_for() {
        assert!(properties(&[]).unwrap().reads_committed());
        assert!(
            !properties(&[("properties.isolation.level", "read_uncommitted")]).unwrap().reads_committed()
        );
    }
}

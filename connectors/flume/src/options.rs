//! Validates and parses the options of `flume` tables. Flink has no such connector, so the options have the names
//! that Flume's Avro source and sink give them.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::PathBuf,
    time::Duration,
};

use arrow::datatypes::SchemaRef;
use thalweg_connector_core::{
    error::{Error, Result},
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_formats::{
    options::SESSION_ZONE,
    record::{self, RecordFormat},
};
use thalweg_graph::{options::MemorySize, table::TableDescriptor};
use thalweg_net::tls::Trust;
use thalweg_plan::sql_type;

use crate::network::Network;

const CONNECTOR: &str = "flume";
/// Flume's default for both of its timeouts.
pub const FLUME_TIMEOUT: Duration = Duration::from_secs(20);

pub const OPTIONS: &[OptionSpec] = &[
    SESSION_ZONE,
    option("connector", ValueType::Text, "The name of the connector"),
    option("format", ValueType::Text, "The format of an event's body"),
    option(
        "port",
        ValueType::Text,
        "The port to listen on or to send to. A source may have several, separated by `;`, with one subtask \
         each. Required",
    ),
    option("ssl", ValueType::Bool, "Whether a source or a sink uses TLS. Default: `false`"),
    option("bind", ValueType::Text, "The IP address to listen on. Default: `127.0.0.1`"),
    option(
        "keystore",
        ValueType::Text,
        "The certificate and its key: JKS, PKCS12 or PEM, with `keystore-password`",
    ),
    option(
        "scan.allowed-peers",
        ValueType::Text,
        "Networks such as `10.1.0.0/16`, separated by `;`. Required unless `bind` is loopback",
    ),
    option(
        "scan.acknowledge",
        ValueType::OneOf(&["checkpoint", "receipt"]),
        "When an agent may delete events. Default: `checkpoint`",
    ),
    option(
        "scan.max-request-size",
        ValueType::Size,
        "The largest decompressed batch, of at most a million events. Default: `64mb`",
    ),
    option(
        "scan.malformed-records",
        ValueType::OneOf(&["fail", "skip"]),
        "What to do with bad input. Default: `fail`, or `skip` with `ignore-parse-errors`",
    ),
    option("hostname", ValueType::Text, "The agent, whose Avro source listens on `port`. Required"),
    option(
        "batch-size",
        ValueType::Number,
        "Events per request, at most the channel's `transactionCapacity`. Default: `100`",
    ),
    option("connect-timeout", ValueType::Duration, "As in Flume. Default: `20 s`"),
    option("request-timeout", ValueType::Duration, "As in Flume. Default: `20 s`"),
    option(
        "sink.retry-timeout",
        ValueType::Duration,
        "How long to retry while the agent is down or its channel full. Default: `2 min`",
    ),
    option(
        "compression-type",
        ValueType::OneOf(&["none", "deflate"]),
        "It must match the agent's source. Default: `none`",
    ),
    option("compression-level", ValueType::Number, "From 0 to 9. Default: `6`"),
    option(
        "truststore",
        ValueType::Text,
        "The trusted authorities: JKS, PKCS12 or PEM, with `truststore-password`. Default: the system's",
    ),
    option(
        "verify-hostname",
        ValueType::Bool,
        "Whether the certificate must name `hostname`, which Flume never checks. Default: `true`",
    ),
    option(
        "trust-all-certs",
        ValueType::Bool,
        "With `ssl`, accepts any certificate, as in Flume. Default: `false`",
    ),
    option("keystore-password", ValueType::Text, "The password of `keystore`"),
    option("keystore-type", ValueType::Text, NO_EFFECT),
    option("truststore-password", ValueType::Text, "The password of `truststore`"),
    option("truststore-type", ValueType::Text, NO_EFFECT),
    refused("ipFilterRules", "list the agents' networks in `scan.allowed-peers`"),
    refused("scan.parallelism", "a source has one subtask for each port; list several in `port`"),
];

/// The options that name local files.
pub const FILE_OPTIONS: [&str; 2] = ["keystore", "truststore"];

/// The options that a source and a sink share.
#[derive(Debug, Clone)]
pub struct FlumeOptions {
    pub format: RecordFormat,
    /// Never empty.
    pub ports: Vec<u16>,
}

/// When a source answers an agent, which then deletes the events from its channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledge {
    /// Once a completed checkpoint holds the events.
    Checkpoint,
    /// As soon as the events are decoded.
    Receipt,
}

/// The options of a table that is read. It has no `Debug`, because it holds a secret.
#[derive(Clone)]
pub struct SourceOptions {
    pub bind: IpAddr,
    /// `None` allows all peers, which only a loopback address does.
    pub allowed_peers: Option<Vec<Network>>,
    /// `None` without TLS.
    pub keystore: Option<PathBuf>,
    pub keystore_password: Option<String>,
    pub acknowledge: Acknowledge,
    pub request_bytes_max: usize,
    pub skips_malformed: bool,
}

/// The options of a table that is written. It has no `Debug`, because it holds a secret.
#[derive(Clone)]
pub struct SinkOptions {
    pub hostname: String,
    pub port: u16,
    pub batch_size: usize,
    pub connect_timeout: Duration,
    pub request_timeout: Duration,
    pub retry_timeout: Duration,
    /// `None` without compression.
    pub compression_level: Option<u32>,
    /// `None` without TLS.
    pub trust: Option<Trust>,
    pub truststore: Option<PathBuf>,
    pub truststore_password: Option<String>,
}

impl FlumeOptions {
    /// Validates the names and types of all options, and parses the shared ones.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let given = TableOptions(&table.options);
        let format = RecordFormat::parse(given.required(CONNECTOR, "format")?)?;
        options::check(CONNECTOR, given.0, &[OPTIONS, record::options_of(format)].concat())?;
        let text = given.required(CONNECTOR, "port")?;
        let mut ports = Vec::new();
        for port in text.split(';') {
            match port.trim().parse() {
                Ok(port @ 1..) if !ports.contains(&port) => ports.push(port),
                _ => {
                    return invalid(format!(
                        "option `port` cannot be `{text}`: expected different numbers from 1 to 65535, separated \
                         by `;`"
                    ));
                }
            }
        }
        let mut of_tls = ["keystore", "truststore", "verify-hostname", "trust-all-certs"].into_iter();
        match of_tls.find(|name| given.contains_key(*name)) {
            Some(name) if !given.is_set("ssl") => invalid(format!("option `{name}` needs `ssl` = `true`")),
            _ => Ok(Self { format, ports }),
        }
    }
}

impl SourceOptions {
    /// Parses the options of a table that [`FlumeOptions::of`] has accepted.
    pub fn of(table: &TableDescriptor, format: RecordFormat) -> Result<Self> {
        let given = TableOptions(&table.options);
        let bind = match given.text("bind").map(|text| (text, text.trim().parse::<IpAddr>())) {
            None | Some(("localhost", _)) => Ipv4Addr::LOCALHOST.into(),
            Some((_, Ok(address))) => address,
            Some((text, Err(_))) => {
                return invalid(format!(
                    "option `bind` cannot be `{text}`: expected an IP address, such as `0.0.0.0`"
                ));
            }
        };
        let allowed_peers = given.text("scan.allowed-peers").map(networks).transpose()?;
        if allowed_peers.is_none() && !bind.is_loopback() {
            return invalid(format!(
                "`bind` = `{bind}` needs `scan.allowed-peers`, because Flume's protocol has no login: list the \
                 agents' networks, such as `10.1.0.0/16`"
            ));
        }
        let keystore = given.text("keystore").map(PathBuf::from);
        if given.is_set("ssl") && keystore.is_none() {
            return invalid(
                "a source with `ssl` = `true` needs `keystore`: a file with its certificate and key",
            );
        }
        let is = |name: &str, value: &str| given.text(name).map(|text| text.eq_ignore_ascii_case(value));
        let MemorySize(request_bytes_max) =
            given.value("scan.max-request-size").unwrap_or(MemorySize(64 << 20));
        let ignores_errors = given.is_set(&format!("{}.ignore-parse-errors", format.name()));
        Ok(Self {
            bind,
            allowed_peers,
            keystore,
            keystore_password: given.get("keystore-password").cloned(),
            acknowledge: match is("scan.acknowledge", "receipt") {
                Some(true) => Acknowledge::Receipt,
                _ => Acknowledge::Checkpoint,
            },
            // The offsets of an Arrow array end at 2 GB.
            request_bytes_max: request_bytes_max.min(1 << 30) as usize,
            skips_malformed: is("scan.malformed-records", "skip").unwrap_or(ignores_errors),
        })
    }
}

impl SinkOptions {
    /// Parses the options of a table that [`FlumeOptions::of`] has accepted.
    pub fn of(table: &TableDescriptor, ports: &[u16]) -> Result<Self> {
        let given = TableOptions(&table.options);
        let [port] = *ports else { return invalid("a sink sends to one agent; give one number in `port`") };
        let batch_size = match given.value::<u64>("batch-size").unwrap_or(100) {
            size @ 1..=1_000_000 => size as usize,
            size => return invalid(format!("option `batch-size` cannot be `{size}`: expected 1 to 1000000")),
        };
        let level = match given.value::<u64>("compression-level").unwrap_or(6) {
            level @ 0..=9 => level as u32,
            level => {
                return invalid(format!("option `compression-level` cannot be `{level}`: expected 0 to 9"));
            }
        };
        let timeout = |name: &str| match given.value(name).unwrap_or(FLUME_TIMEOUT) {
            Duration::ZERO => invalid(format!("option `{name}` cannot be 0: expected a time such as `20 s`")),
            timeout => Ok(timeout),
        };
        let trust = match given.value("verify-hostname").unwrap_or(true) {
            _ if given.is_set("trust-all-certs") => Trust::Any,
            true => Trust::AuthorityAndHost,
            false => Trust::Authority,
        };
        let deflates =
            given.text("compression-type").is_some_and(|name| name.eq_ignore_ascii_case("deflate"));
        Ok(Self {
            hostname: given.required(CONNECTOR, "hostname")?.trim().to_owned(),
            port,
            batch_size,
            connect_timeout: timeout("connect-timeout")?,
            request_timeout: timeout("request-timeout")?,
            retry_timeout: given.value("sink.retry-timeout").unwrap_or(Duration::from_secs(120)),
            compression_level: deflates.then_some(level),
            trust: given.is_set("ssl").then_some(trust),
            truststore: given.text("truststore").map(PathBuf::from),
            truststore_password: given.get("truststore-password").cloned(),
        })
    }

    /// Returns the agent's address, for a message.
    pub fn address(&self) -> String {
        format!("{}:{}", self.hostname, self.port)
    }
}

/// Returns the columns that an event's body holds.
pub fn body_schema(table: &TableDescriptor) -> Result<SchemaRef> {
    sql_type::schema(&table.columns).map(SchemaRef::new).map_err(|error| Error::Invalid(error.message))
}

fn networks(text: &str) -> Result<Vec<Network>> {
    match text.split(';').map(|network| Network::parse(network.trim())).collect() {
        Some(networks) => Ok(networks),
        None => invalid(format!(
            "option `scan.allowed-peers` cannot be `{text}`: expected addresses or networks such as \
             `10.1.0.0/16`, separated by `;`"
        )),
    }
}

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::InvalidOption(message.into()))
}

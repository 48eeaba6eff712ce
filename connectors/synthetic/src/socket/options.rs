//! The options of `socket` tables, with the names of Flink's example connector.

use thalweg_connector_core::{
    error::{Error, Result},
    options::{self, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_formats::{
    options::SESSION_ZONE,
    record::{self, RecordFormat},
};
use thalweg_graph::table::TableDescriptor;

const CONNECTOR: &str = "socket";

pub const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option(
        "hostname",
        ValueType::Text,
        "An [allowed](../operations/security.md#hosts-that-jobs-may-name) server. Required",
    ),
    option(
        "port",
        ValueType::Number,
        "An [allowed](../operations/security.md#hosts-that-jobs-may-name) server. Required",
    ),
    option("byte-delimiter", ValueType::Number, "The byte that ends a record. Default: 10"),
    option("format", ValueType::Text, "`csv`, `json`, `raw`, `avro` or `debezium-json`. Required"),
    option(
        "scan.malformed-records",
        ValueType::OneOf(&["fail", "skip"]),
        "What to do with bad input. Default: `fail`, or `skip` with `ignore-parse-errors`",
    ),
    SESSION_ZONE,
];

/// The parsed options of a `socket` table.
#[derive(Debug)]
pub struct SocketOptions {
    /// `host:port`.
    pub address: String,
    pub delimiter: u8,
    pub format: RecordFormat,
    pub skips_malformed: bool,
}

impl SocketOptions {
    /// Validates and parses the table's options.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let given = TableOptions(&table.options);
        let format = RecordFormat::parse(given.required(CONNECTOR, "format")?)?;
        options::check(CONNECTOR, &given, &[OPTIONS, record::options_of(format)].concat())?;
        let invalid = |name: &str, expected: &str| {
            let value = given.text(name).unwrap_or_default();
            Error::InvalidOption(format!("option `{name}` cannot be `{value}`: expected {expected}"))
        };
        let host = given.required(CONNECTOR, "hostname")?.trim();
        let host = match host.trim_matches(['[', ']']).parse::<std::net::Ipv6Addr>() {
            Ok(ip) => format!("[{ip}]"),
            Err(_) if host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte)) => {
                host.to_owned()
            }
            Err(_) => return Err(invalid("hostname", "one host name or IP address, without a port")),
        };
        let port = given.required(CONNECTOR, "port")?.trim().parse::<std::num::NonZeroU16>();
        let port = port.map_err(|_| invalid("port", "a number from 1 to 65535"))?;
        let delimiter = given.value::<u64>("byte-delimiter").map_or(Ok(b'\n'), u8::try_from);
        let ignores_errors = given.is_set(&format!("{}.ignore-parse-errors", format.name()));
        let policy = given.text("scan.malformed-records");
        Ok(Self {
            address: format!("{host}:{port}"),
            delimiter: delimiter.map_err(|_| invalid("byte-delimiter", "a number from 0 to 255"))?,
            format,
            skips_malformed: policy.map_or(ignores_errors, |policy| policy.eq_ignore_ascii_case("skip")),
        })
    }
}

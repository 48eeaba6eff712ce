//! Declares and reads the options of Flink's connectors for Elasticsearch and OpenSearch.

use std::time::Duration;

use reqwest::Url;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    hosts::Credentials,
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_database::buffer::FlushOptions;
use thalweg_formats::record::{RecordFormat, options_of};
use thalweg_graph::{options::MemorySize, table::TableDescriptor};
use thalweg_net::Backoff;
use thalweg_plan::sql_type;

use crate::{
    document_id::check_key_column, fingerprint::CertificateFingerprint, index_pattern::IndexPattern,
};

pub const KEY_DELIMITER: &str = "document-id.key-delimiter";
pub const FINGERPRINT: &str = "ssl.certificate-fingerprint";
pub const MAX_RETRIES: &str = "sink.bulk-flush.backoff.max-retries";

const SUFFIX_ADVICE: &str = "name the column in `index`, as in `orders-{region}`";
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);

const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The connector's name"),
    option(
        "hosts",
        ValueType::Text,
        "[Allowed](../operations/security.md#hosts-that-jobs-may-name) URLs, separated by `;`. Required",
    ),
    option("index", ValueType::Text, "An index, an alias or a [dynamic index](#dynamic-indexes). Required"),
    option(KEY_DELIMITER, ValueType::Text, "Joins the key's columns. Default: `_`"),
    option("username", ValueType::Text, "For basic authentication"),
    option("password", ValueType::Text, "For basic authentication"),
    option(
        FINGERPRINT,
        ValueType::Text,
        "SHA-256 of the server's certificate, or of an authority that it sends",
    ),
    option(
        "allow-insecure",
        ValueType::Bool,
        "Accepts any certificate, unless there is a fingerprint. Default: `false`",
    ),
    option("format", ValueType::OneOf(&["json"]), "The format of documents"),
    option(
        "failure-handler",
        ValueType::OneOf(&["fail", "ignore", "retry-rejected", "retry_rejected"]),
        "`ignore` skips rejected documents with a warning. `retry-rejected` and `retry_rejected` mean the \
         default. Default: `fail`",
    ),
    option("sink.bulk-flush.max-actions", ValueType::Number, "`0` is no limit. Default: `1000`"),
    option("sink.bulk-flush.max-size", ValueType::Size, "`0` means 16 MB. Default: `2mb`"),
    option("sink.bulk-flush.interval", ValueType::Duration, "`0 s` disables the timer. Default: `1 s`"),
    option(
        "sink.bulk-flush.backoff.strategy",
        ValueType::OneOf(&["exponential", "constant", "disabled", "none"]),
        "`none` means `disabled`, which is Flink's default. Default: `exponential`",
    ),
    option(MAX_RETRIES, ValueType::Number, "Consecutive retries that write nothing. Default: `12`"),
    option("sink.bulk-flush.backoff.delay", ValueType::Duration, "Doubles up to 10 s. Default: `100 ms`"),
    option("sink.retry-on-conflicts", ValueType::Text, "How often the server repeats a conflicting update"),
    option("connection.path-prefix", ValueType::Text, "Precedes each request's path"),
    option("connection.timeout", ValueType::Duration, "For connecting. Default: `10 s`"),
    option("socket.timeout", ValueType::Duration, "For a request. Default: `5 min`"),
    option(
        "sink.delivery-guarantee",
        ValueType::OneOf(&["at-least-once", "at_least_once", "none"]),
        "The sink is always at least once",
    ),
    option("sink.flush-on-checkpoint", ValueType::Bool, NO_EFFECT),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
    option("sink.bulk-flush.max-buffered-actions", ValueType::Number, NO_EFFECT),
    option("sink.bulk-flush.max-in-flight-actions", ValueType::Number, NO_EFFECT),
    option("connection.request-timeout", ValueType::Duration, NO_EFFECT),
    option("connection.max-retry-timeout", ValueType::Duration, NO_EFFECT),
    refused("index.suffix.field.name", SUFFIX_ADVICE),
    refused("index.suffix.field.length", SUFFIX_ADVICE),
];

/// Returns the options that a table of this connector may have.
pub fn declared(connector: &str) -> Vec<OptionSpec> {
    let json = options_of(RecordFormat::Json).iter().filter(|option| option.name != "json.compression");
    let document_type = option("document-type", ValueType::Text, "Required by Elasticsearch 6 only");
    OPTIONS.iter().chain(json).copied().chain(has_types(connector).then_some(document_type)).collect()
}

fn has_types(connector: &str) -> bool {
    connector == "elasticsearch-6"
}

/// A table's checked options. It has no `Debug`, because it holds the password.
pub struct SinkOptions {
    /// The URL of the bulk API on each node.
    pub endpoints: Vec<Url>,
    pub document_type: Option<String>,
    pub key_delimiter: String,
    /// The user and the password.
    pub login: Option<(String, String)>,
    pub fingerprint: Option<CertificateFingerprint>,
    pub allows_insecure: bool,
    pub ignores_rejections: bool,
    pub retries_on_conflict: Option<u32>,
    pub backoff: Backoff,
    pub max_retries: u64,
    pub connect_timeout: Duration,
    pub request_timeout: Duration,
}

impl SinkOptions {
    /// Checks the options and the primary key, and that jobs may connect to the hosts.
    pub fn of(env: &Environment, table: &TableDescriptor) -> Result<Self> {
        let connector = table.connector();
        options::check(connector, &table.options, &declared(connector))?;
        let given = TableOptions(&table.options);
        let prefix = given.text("connection.path-prefix").unwrap_or_default();
        let hosts = given.required(connector, "hosts")?.trim().trim_end_matches(';').split(';');
        let endpoints = hosts.map(|host| endpoint(host.trim(), prefix)).collect::<Result<Vec<_>>>()?;
        for endpoint in &endpoints {
            env.file_systems.hosts().check_url(endpoint, Credentials::Script)?;
        }
        let document_type = has_types(connector).then(|| given.required(connector, "document-type"));
        let (backoff, max_retries) = backoff(given);
        let timeout = |name: &str, default_s| {
            given
                .value::<Duration>(name)
                .filter(|time| !time.is_zero())
                .unwrap_or(Duration::from_secs(default_s))
        };
        index(table)?;
        Ok(Self {
            endpoints,
            document_type: document_type.transpose()?.map(str::to_owned),
            key_delimiter: given.text(KEY_DELIMITER).unwrap_or("_").to_owned(),
            login: login(connector, given)?,
            fingerprint: parsed(given, FINGERPRINT, "64 hexadecimal digits", CertificateFingerprint::parse)?,
            allows_insecure: given.is_set("allow-insecure"),
            ignores_rejections: given
                .text("failure-handler")
                .is_some_and(|name| name.eq_ignore_ascii_case("ignore")),
            // Flink's default is -1.
            retries_on_conflict: parsed(given, "sink.retry-on-conflicts", "an integer", |text| {
                text.parse::<i32>().ok()
            })?
            .and_then(|retries| u32::try_from(retries).ok()),
            backoff,
            max_retries,
            connect_timeout: timeout("connection.timeout", 10),
            // The server itself waits a minute for a shard, and a timeout fails a job with a key.
            request_timeout: timeout("socket.timeout", 300),
        })
    }
}

/// Parses the option `index`, and checks the types of the primary key.
pub fn index(table: &TableDescriptor) -> Result<IndexPattern> {
    let columns = sql_type::schema(&table.columns).map_err(|error| Error::Invalid(error.message))?;
    for field in columns.fields().iter().filter(|field| table.primary_key.contains(field.name())) {
        check_key_column(field)?;
    }
    IndexPattern::parse(TableOptions(&table.options).required(table.connector(), "index")?, &columns)
}

/// As in Flink, zero turns a limit off. The buffer's default size still holds then, so that memory is bounded.
pub fn flush(table: &TableDescriptor) -> FlushOptions {
    let given = TableOptions(&table.options);
    let default = FlushOptions::default();
    let actions = given.value::<u64>("sink.bulk-flush.max-actions").unwrap_or(1_000);
    let bytes = given.value("sink.bulk-flush.max-size").map_or(2 << 20, |MemorySize(bytes)| bytes);
    FlushOptions {
        max_rows: if actions == 0 { usize::MAX } else { actions as usize },
        max_bytes: if bytes == 0 { default.max_bytes } else { bytes as usize },
        interval: given.value("sink.bulk-flush.interval").or(default.interval).filter(|time| !time.is_zero()),
        // Only the failed actions are retried, since a repeated insert without an id adds a document.
        max_retries: 0,
        ..default
    }
}

fn endpoint(host: &str, path_prefix: &str) -> Result<Url> {
    // The error must not quote a password.
    if host.contains('@') {
        return Err(Error::InvalidOption(
            "option `hosts` cannot have a login: use the options `username` and `password`".to_owned(),
        ));
    }
    let url = if host.contains("://") { Url::parse(host) } else { Url::parse(&format!("http://{host}")) };
    let is_node = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && url.path() == "/"
            && url.query().is_none()
            && !host.contains(',')
    };
    let mut url = url.ok().filter(is_node).ok_or_else(|| {
        Error::InvalidOption(format!(
            "option `hosts` cannot have `{host}`: expected `http://host:port` or `https://host:port`, with `;` \
             between nodes; a path belongs in `connection.path-prefix`"
        ))
    })?;
    url.set_path(&format!("{}/_bulk", path_prefix.trim_end_matches('/')));
    url.set_query(Some("filter_path=items.*.status,items.*.error"));
    Ok(url)
}

fn login(connector: &str, given: TableOptions<'_>) -> Result<Option<(String, String)>> {
    if ["username", "password"].iter().all(|name| given.text(name).is_none_or(str::is_empty)) {
        return Ok(None);
    }
    Ok(Some((
        given.required(connector, "username")?.to_owned(),
        given.required(connector, "password")?.to_owned(),
    )))
}

/// Returns the delays and the number of retries, which by default last a minute.
fn backoff(given: TableOptions<'_>) -> (Backoff, u64) {
    let delay = given.value("sink.bulk-flush.backoff.delay").unwrap_or(Duration::from_millis(100));
    let retries = given.value(MAX_RETRIES).unwrap_or(12);
    match given.text("sink.bulk-flush.backoff.strategy").map(str::to_lowercase).as_deref() {
        Some("disabled" | "none") => (Backoff::fixed(delay), 0),
        Some("constant") => (Backoff::fixed(delay), retries),
        _ => (Backoff::new(delay, RETRY_DELAY_MAX.max(delay)), retries),
    }
}

fn parsed<T>(
    given: TableOptions<'_>,
    name: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>> {
    let invalid =
        |text: &str| Error::InvalidOption(format!("option `{name}` cannot be `{text}`: expected {expected}"));
    given.text(name).map(|text| parse(text).ok_or_else(|| invalid(text))).transpose()
}

//! Validates and parses the options of `mysql-cdc` and `postgres-cdc` tables, which are Flink CDC's.

use std::collections::BTreeMap;

use fancy_regex::Regex;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_graph::{JobId, secret::is_secret, table::TableDescriptor};
use thalweg_plan::{connect::ChangeLogId, functions::zone::Zone, stream::watermark::ALIGNMENT_GROUP};
use url::form_urlencoded;

use crate::{
    driver::change_log::{LogSettings, LogStart},
    options::{SYNCED_SCHEMA, SYNCED_TABLE},
    schema::TableName,
    session::Database,
};

const POSTGRES: &str = "postgres-cdc";
const URL_PREFIX: &str = "jdbc.properties.";
const MODE: &str = "scan.startup.mode";
const FILE: &str = "scan.startup.specific-offset.file";
const OFFSET: &str = "scan.startup.specific-offset.pos";
const GTIDS: &str = "scan.startup.specific-offset.gtid-set";
const TIMESTAMP: &str = "scan.startup.timestamp-millis";
const CHUNK_SIZE: &str = "scan.incremental.snapshot.chunk.size";
const PUBLICATION: &str = "debezium.publication.name";
const AUTOCREATE: &str = "debezium.publication.autocreate.mode";
const WITHOUT_TRIGGERS: &str = "tables-without-triggers";
const CHUNK_ROWS: u64 = 8096;

/// Makes the texts of values in PostgreSQL's log exact, and the same as in a query. A query fails if row security
/// would hide rows from it.
const POSTGRES_SETTINGS: &str =
    "-c DateStyle=ISO -c extra_float_digits=3 -c bytea_output=hex -c row_security=off";

const NAME_DOC: &str = "Names, or regular expressions, except for PostgreSQL's database. Required";
const MODE_DOC: &str = "`latest-offset` starts without a snapshot. MySQL also has `earliest-offset`, \
    `specific-offset` and `timestamp`, and PostgreSQL `committed-offset`. Default: `initial`";

const SHARED_OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("hostname", ValueType::Text, "The server and the login. Required"),
    option("port", ValueType::Number, "The server's port. Default: 3306 or 5432"),
    option("username", ValueType::Text, "The server and the login. Required"),
    option("password", ValueType::Text, "The user's password"),
    option("table-name", ValueType::Text, NAME_DOC),
    option(CHUNK_SIZE, ValueType::Number, "The most rows in a chunk. Default: `8096`"),
    option(
        "connection.max-retry-timeout",
        ValueType::Duration,
        "How long to wait for the server, or for a slot that is in use. Default: `60 s`",
    ),
    option(
        "debezium.snapshot.mode",
        ValueType::OneOf(&["initial", "never", "schema_only", "no_data"]),
        "Without `scan.startup.mode`, all values but `initial` mean `latest-offset`",
    ),
    option("connect.timeout", ValueType::Duration, NO_EFFECT),
    option("connect.max-retries", ValueType::Number, NO_EFFECT),
    option("connection.pool.size", ValueType::Number, NO_EFFECT),
    option("heartbeat.interval.ms", ValueType::Text, NO_EFFECT),
    option("heartbeat.interval", ValueType::Duration, NO_EFFECT),
    option("scan.snapshot.fetch.size", ValueType::Number, NO_EFFECT),
    option("scan.newly-added-table.enabled", ValueType::Bool, NO_EFFECT),
    option("scan.incremental.close-idle-reader.enabled", ValueType::Bool, NO_EFFECT),
    option("scan.incremental.snapshot.enabled", ValueType::Bool, NO_EFFECT),
    option("scan.incremental.snapshot.backfill.skip", ValueType::Bool, NO_EFFECT),
    option("scan.incremental.snapshot.chunk.key-column", ValueType::Text, NO_EFFECT),
    option("chunk-meta.group.size", ValueType::Number, NO_EFFECT),
    option("chunk-key.even-distribution.factor.lower-bound", ValueType::Text, NO_EFFECT),
    option("chunk-key.even-distribution.factor.upper-bound", ValueType::Text, NO_EFFECT),
    option("debezium.snapshot.locking.mode", ValueType::Text, NO_EFFECT),
    option("debezium.min.row.count.to.stream.results", ValueType::Number, NO_EFFECT),
    option("debezium.decimal.handling.mode", ValueType::Text, NO_EFFECT),
    option("debezium.bigint.unsigned.handling.mode", ValueType::Text, NO_EFFECT),
    option("debezium.heartbeat.interval.ms", ValueType::Number, NO_EFFECT),
    option("debezium.max.batch.size", ValueType::Number, NO_EFFECT),
    option("debezium.max.queue.size", ValueType::Number, NO_EFFECT),
    option("debezium.poll.interval.ms", ValueType::Number, NO_EFFECT),
    option("debezium.snapshot.fetch.size", ValueType::Number, NO_EFFECT),
    option("scan.incremental.snapshot.unbounded-chunk-first.enabled", ValueType::Bool, NO_EFFECT),
    refused("scan.read-changelog-as-append-only.enabled", "a table of this connector is always a changelog"),
];

const MYSQL_OPTIONS: &[OptionSpec] = &[
    option("database-name", ValueType::Text, NAME_DOC),
    option(
        MODE,
        ValueType::OneOf(&["initial", "latest-offset", "earliest-offset", "specific-offset", "timestamp"]),
        MODE_DOC,
    ),
    option(FILE, ValueType::Text, "MySQL: the place in the binlog to start at"),
    option(OFFSET, ValueType::Number, "MySQL: the place in the binlog to start at"),
    option(GTIDS, ValueType::Text, "MySQL: the transactions to start after"),
    option(TIMESTAMP, ValueType::Number, "MySQL: the job starts with the first transaction of that second"),
    option("server-id", ValueType::Text, "MySQL: the id as a replica. Default: random"),
    option(
        "server-time-zone",
        ValueType::Text,
        "MySQL: the zone of a `timestamp` that is declared as a local time. It is needed if the system's \
         zone has daylight saving time. Default: the server's",
    ),
    option(
        WITHOUT_TRIGGERS,
        ValueType::Text,
        "MySQL: other tables for which sessions may log statements, such as `percona.checksums`, with \
         commas between them",
    ),
];

const POSTGRES_OPTIONS: &[OptionSpec] = &[
    option("database-name", ValueType::Text, NAME_DOC),
    option("schema-name", ValueType::Text, "PostgreSQL: a name or a regular expression. Default: `public`"),
    option(MODE, ValueType::OneOf(&["initial", "latest-offset", "committed-offset"]), MODE_DOC),
    option(
        "slot.name",
        ValueType::Text,
        "PostgreSQL: the replication slot, whose plugin is always `pgoutput`. `debezium.slot.name` is \
         another name. Default: by the job's id",
    ),
    option("debezium.slot.name", ValueType::Text, "The same as `slot.name`"),
    option(
        PUBLICATION,
        ValueType::Text,
        "PostgreSQL: it is created or extended if needed, unless `debezium.publication.autocreate.mode` is \
         `disabled`. Default: `thalweg`",
    ),
    option(
        "changelog-mode",
        ValueType::OneOf(&["all", "upsert"]),
        "`upsert` is for PostgreSQL's default replica identity. The job then stores each row. It takes one \
         table, whose key is neither deferrable nor rounded by its declared type. Default: `all`",
    ),
    option(
        AUTOCREATE,
        ValueType::OneOf(&["all_tables", "filtered", "disabled"]),
        "With `disabled`, the publication is neither created nor extended",
    ),
    option("debezium.slot.drop.on.stop", ValueType::Bool, NO_EFFECT),
    option("decoding.plugin.name", ValueType::Text, NO_EFFECT),
    option("debezium.plugin.name", ValueType::Text, NO_EFFECT),
    option("server-time-zone", ValueType::Text, NO_EFFECT),
    option("scan.lsn-commit.checkpoints-num-delay", ValueType::Number, NO_EFFECT),
    option("scan.include-partitioned-tables.enabled", ValueType::Bool, NO_EFFECT),
];

/// The parsed options of one table.
#[derive(Clone)]
pub struct CdcOptions {
    pub database: Database,
    pub is_postgres: bool,
    pub id: ChangeLogId,
    /// The secrets, which tables that share a connection must have in common.
    pub secrets: BTreeMap<String, String>,
    /// MySQL's database, or PostgreSQL's schema.
    pub schema: NamePattern,
    pub table: NamePattern,
    /// In a job of `sync_database`, the only table of those patterns that this one reads.
    pub synced: Option<TableName>,
    pub has_snapshot: bool,
    pub chunk_rows: usize,
    pub is_upsert: bool,
    pub zone: Option<Zone>,
    start: LogStart,
    slot: Option<String>,
    publication: String,
    may_publish: bool,
    server_id: Option<u32>,
    without_triggers: Vec<TableName>,
}

/// A name, or a regular expression for whole names.
#[derive(Clone)]
pub struct NamePattern {
    pub text: String,
    regex: Option<Regex>,
}

impl NamePattern {
    fn new(option: &str, text: &str) -> Result<Self> {
        let is_name = text.chars().all(|character| character.is_alphanumeric() || "_$- ".contains(character));
        let regex = (!is_name).then(|| Regex::new(&format!("^(?:{text})$"))).transpose();
        let regex = regex.map_err(|_| invalid(option, text, "a name or a regular expression"))?;
        Ok(Self { text: text.to_owned(), regex })
    }

    pub fn is_name(&self) -> bool {
        self.regex.is_none()
    }

    fn matches(&self, name: &str) -> bool {
        self.text == name || self.regex.as_ref().is_some_and(|regex| regex.is_match(name).unwrap_or(false))
    }
}

/// Returns the options of `postgres-cdc`, or else those of `mysql-cdc`.
pub fn declared(is_postgres: bool) -> Vec<OptionSpec> {
    [SHARED_OPTIONS, if is_postgres { POSTGRES_OPTIONS } else { MYSQL_OPTIONS }].concat()
}

impl CdcOptions {
    /// Validates and parses the table's options. Secrets stay as they are.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let connector = table.connector();
        let is_postgres = connector == POSTGRES;
        let mut own = table.options.clone();
        own.retain(|name, _| !name.starts_with(URL_PREFIX) && !name.starts_with('$'));
        options::check(connector, &own, &declared(is_postgres))?;
        let given = TableOptions(&table.options);
        if given.contains_key(ALIGNMENT_GROUP) {
            return Err(Error::Unsupported(format!(
                "option `{ALIGNMENT_GROUP}` is not supported: one reader serves all tables of the log"
            )));
        }
        let name = given.required(connector, "database-name")?;
        let schema = match is_postgres {
            true => NamePattern::new("schema-name", given.text("schema-name").unwrap_or("public"))?,
            false => NamePattern::new("database-name", name)?,
        };
        let mode = given.text(MODE).map(str::to_ascii_lowercase).unwrap_or_else(|| {
            let skips = given
                .text("debezium.snapshot.mode")
                .is_some_and(|mode| !mode.eq_ignore_ascii_case("initial"));
            if skips { "latest-offset" } else { "initial" }.to_owned()
        });
        let start = start(&mode, given)?;
        let publication = given.text(PUBLICATION).unwrap_or("thalweg").to_owned();
        let mut secrets = table.options.clone();
        secrets.retain(|name, _| is_secret(name));
        let user = given.required(connector, "username")?;
        let connection = format!("{:?}", (url(given, connector, false)?, user, &start, &publication));
        Ok(Self {
            database: Database::of(&url(given, connector, true)?, &table.options)?,
            is_postgres,
            id: ChangeLogId { name: name.to_owned(), connection },
            secrets,
            schema,
            table: NamePattern::new("table-name", given.required(connector, "table-name")?)?,
            synced: given.text(SYNCED_TABLE).map(|name| TableName {
                schema: given.text(SYNCED_SCHEMA).map(str::to_owned),
                name: name.to_owned(),
            }),
            has_snapshot: mode == "initial",
            chunk_rows: given.value(CHUNK_SIZE).unwrap_or(CHUNK_ROWS).clamp(1, 1 << 20) as usize,
            is_upsert: given.text("changelog-mode").is_some_and(|mode| mode.eq_ignore_ascii_case("upsert")),
            zone: parsed(given, "server-time-zone", "a zone such as `Europe/Berlin`", Zone::named)?,
            start,
            slot: parsed(given, "slot.name", SLOT_NAME, slot)?.or(parsed(
                given,
                "debezium.slot.name",
                SLOT_NAME,
                slot,
            )?),
            publication,
            may_publish: !given.text(AUTOCREATE).is_some_and(|mode| mode.eq_ignore_ascii_case("disabled")),
            server_id: parsed(
                given,
                "server-id",
                "a number above 0, or a range such as `5400-5404`",
                |text| text.split('-').next()?.trim().parse().ok().filter(|id| *id > 0),
            )?,
            without_triggers: parsed(given, WITHOUT_TRIGGERS, TABLE_NAMES, table_names)?.unwrap_or_default(),
        })
    }

    /// Parses the options to connect with them: decrypts the secrets, and checks the allowlists.
    pub fn revealed(env: &Environment, table: &TableDescriptor) -> Result<Self> {
        let table = env.keyring.revealed(table)?;
        let options = Self::of(&table)?;
        options.database.check_access(env).map(|()| options)
    }

    pub fn matches(&self, table: &TableName) -> bool {
        table.schema.as_ref().is_some_and(|schema| self.schema.matches(schema))
            && self.table.matches(&table.name)
    }

    /// Returns the settings of the log that this table shares with `all`, in which the first slot and server id
    /// count.
    pub fn log_settings(&self, all: &[&Self], job: JobId, takes_checkpoints: bool) -> LogSettings {
        let number = xxhash_rust::xxh3::xxh3_64(self.id.connection.as_bytes()) as u32;
        LogSettings {
            start: self.start.clone(),
            slot: all.iter().find_map(|options| options.slot.clone()),
            default_slot: format!("thalweg_{job}_{number:08x}"),
            publication: self.publication.clone(),
            may_publish: all.iter().all(|options| options.may_publish),
            server_id: all.iter().find_map(|options| options.server_id),
            without_triggers: all.iter().flat_map(|options| options.without_triggers.clone()).collect(),
            takes_checkpoints,
            timeout: self.database.retry_timeout,
        }
    }
}

const TABLE_NAMES: &str = "names such as `percona.checksums`, with commas between them";

fn table_names(text: &str) -> Option<Vec<TableName>> {
    let table = |text: &str| {
        let (database, name) = text.trim().split_once('.')?;
        Some(TableName { schema: Some(database.to_owned()), name: name.to_owned() })
    };
    text.split(',').map(table).collect()
}

const SLOT_NAME: &str = "up to 63 lower-case letters, digits and `_`";

fn slot(text: &str) -> Option<String> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    ((1..=63).contains(&text.len()) && text.bytes().all(is_allowed)).then(|| text.to_owned())
}

fn start(mode: &str, given: TableOptions<'_>) -> Result<LogStart> {
    Ok(match (mode, given.text(GTIDS), given.text(FILE).zip(given.value(OFFSET))) {
        ("earliest-offset", ..) => LogStart::Earliest,
        ("timestamp", ..) => {
            let missing = || Error::InvalidOption(format!("`timestamp` needs the option `{TIMESTAMP}`"));
            LogStart::Timestamp(given.value(TIMESTAMP).ok_or_else(missing)?)
        }
        ("committed-offset", ..) => LogStart::Committed,
        ("specific-offset", Some(gtids), _) => LogStart::AfterGtids(gtids.to_owned()),
        ("specific-offset", None, Some((file, offset))) => LogStart::Offset { file: file.to_owned(), offset },
        ("specific-offset", None, None) => {
            let message = format!("`specific-offset` needs the option `{GTIDS}`, or `{FILE}` and `{OFFSET}`");
            return Err(Error::InvalidOption(message));
        }
        _ => LogStart::Latest,
    })
}

/// Returns the URL by which the `jdbc` connector would reach the database.
fn url(given: TableOptions<'_>, connector: &str, has_secrets: bool) -> Result<String> {
    let host = given.required(connector, "hostname")?;
    if !host.chars().all(|character| character.is_alphanumeric() || ".-_:[]".contains(character)) {
        return Err(invalid("hostname", host, "one name or address"));
    }
    let host =
        if host.contains(':') && !host.starts_with('[') { format!("[{host}]") } else { host.to_owned() };
    let mut parameters = BTreeMap::new();
    for (name, value) in given.iter().filter(|(name, _)| has_secrets || !is_secret(name)) {
        parameters.extend(name.strip_prefix(URL_PREFIX).map(|name| (name, value.clone())));
    }
    let address = if connector == POSTGRES {
        let settings = parameters.entry("options").or_default();
        *settings = format!("{settings} {POSTGRES_SETTINGS}").trim().to_owned();
        let database =
            form_urlencoded::byte_serialize(given.required(connector, "database-name")?.as_bytes());
        let database = String::from_iter(database).replace('+', "%20");
        format!("postgresql://{host}:{}/{database}", given.text("port").unwrap_or("5432"))
    } else {
        parameters.entry("zeroDateTimeBehavior").or_insert_with(|| "CONVERT_TO_NULL".to_owned());
        format!("mysql://{host}:{}/", given.text("port").unwrap_or("3306"))
    };
    Ok(format!(
        "jdbc:{address}?{}",
        form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish()
    ))
}

fn parsed<T>(
    given: TableOptions<'_>,
    name: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>> {
    given.text(name).map(|text| parse(text).ok_or_else(|| invalid(name, text, expected))).transpose()
}

fn invalid(name: &str, value: &str, expected: &str) -> Error {
    Error::InvalidOption(format!("option `{name}` cannot be `{value}`: expected {expected}"))
}

//! Validates and parses the options of `kafka` and `upsert-kafka` tables.

use std::{collections::BTreeMap, time::Duration};

use fancy_regex::Regex;
use thalweg_connector_core::{
    error::{Error, Result},
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_formats::options::SESSION_ZONE;
use thalweg_graph::table::{TableDescriptor, nearest};

use crate::{
    format::{Format, Side, SideFormat},
    known_properties,
    properties::Properties,
};

/// The default value of `scan.topic-partition-discovery.interval`.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(5 * 60);

const GUARANTEES: &[&str] = &["none", "at-least-once", "exactly-once"];
const STARTUP_MODES: &[&str] =
    &["earliest-offset", "latest-offset", "group-offsets", "timestamp", "specific-offsets"];
const BOUNDED_MODES: &[&str] =
    &["unbounded", "latest-offset", "group-offsets", "timestamp", "specific-offsets"];

const COMMON: &[OptionSpec] = &[
    SESSION_ZONE,
    option("connector", ValueType::Text, "The name of the connector"),
    option("topic", ValueType::Text, "Names, separated by `;`"),
    option("key.format", ValueType::Text, "The format of the key"),
    option(
        "key.fields-prefix",
        ValueType::Text,
        "A prefix that key columns have and the key's fields do not",
    ),
    option("value.format", ValueType::Text, "The format of the value"),
    option(
        "value.fields-include",
        ValueType::OneOf(&["ALL", "EXCEPT_KEY"]),
        "Whether the value has the key columns",
    ),
    option("scan.bounded.mode", ValueType::OneOf(BOUNDED_MODES), "Where to stop. Default: `unbounded`"),
    option(
        "scan.bounded.specific-offsets",
        ValueType::Text,
        "Such as `partition:0,offset:42;partition:1,offset:300`",
    ),
    option("scan.bounded.timestamp-millis", ValueType::Number, "For the mode `timestamp`"),
    option(
        "scan.topic-partition-discovery.interval",
        ValueType::Duration,
        "`0 ms` disables discovery. Default: `5 min`",
    ),
    option(
        "scan.malformed-records",
        ValueType::OneOf(&["fail", "skip", "dead-letter"]),
        "What to do with bad input",
    ),
    option("scan.dead-letter.topic", ValueType::Text, "The topic for dead letters"),
    option("scan.parallelism", ValueType::Number, NO_EFFECT),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
    option(
        "sink.delivery-guarantee",
        ValueType::OneOf(GUARANTEES),
        "The older `sink.semantic` overrides it. Default: `at-least-once`",
    ),
    option("sink.transactional-id-prefix", ValueType::Text, "Required for `exactly-once`"),
    option(
        "sink.restore.unknown-transactions",
        ValueType::OneOf(&["fail", "assume-committed"]),
        "`assume-committed` is for [old savepoints](#old-savepoints). Default: `fail`",
    ),
];

const KAFKA: &[OptionSpec] = &[
    option("format", ValueType::Text, "Another name for `value.format`"),
    option("topic-pattern", ValueType::Text, "Instead of `topic`: a regex that matches whole names"),
    option("key.fields", ValueType::Text, "The key columns, separated by `;`"),
    option("scan.startup.mode", ValueType::OneOf(STARTUP_MODES), "Where to start. Default: `group-offsets`"),
    option(
        "scan.startup.specific-offsets",
        ValueType::Text,
        "Such as `partition:0,offset:42;partition:1,offset:300`",
    ),
    option("scan.startup.timestamp-millis", ValueType::Number, "For the mode `timestamp`"),
    option(
        "sink.partitioner",
        ValueType::OneOf(&["default", "fixed", "round-robin"]),
        "The default hashes keys as the Java client does. Default: `default`",
    ),
    option("sink.semantic", ValueType::OneOf(GUARANTEES), "The older name of `sink.delivery-guarantee`"),
];

const UPSERT: &[OptionSpec] = &[
    option("sink.buffer-flush.max-rows", ValueType::Number, NO_EFFECT),
    option("sink.buffer-flush.interval", ValueType::Duration, NO_EFFECT),
];

/// The topics that make up a table.
#[derive(Debug, Clone)]
pub enum Topics {
    /// The names in the `topic` option.
    Listed(Vec<String>),
    /// Every topic whose whole name matches `topic-pattern`.
    Matching(Regex),
}

/// Selects the offset at which reading a partition starts or stops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OffsetMode {
    /// The first retained record.
    Earliest,
    /// Just past the last record.
    Latest,
    /// The consumer group's committed offset.
    Group,
    /// The first record at or after this time, in epoch milliseconds.
    Timestamp(i64),
    /// Explicit offsets by partition id.
    Specific(BTreeMap<i32, i64>),
}

/// The `scan.malformed-records` policy for records that fail to decode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Malformed {
    /// Fails the job at the first malformed record.
    Fail,
    /// Skips the record and counts it.
    Skip,
    /// Forwards the record to this topic, with its origin in the headers.
    DeadLetter(String),
}

/// The `sink.delivery-guarantee` of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guarantee {
    /// Checkpoints do not wait for acknowledgements, so a failure may lose rows.
    None,
    /// A failure may duplicate rows.
    AtLeastOnce,
    /// `read_committed` consumers see each row exactly once.
    ExactlyOnce,
}

/// The `sink.partitioner`, which chooses each record's partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SinkPartitioner {
    /// Hashes the key. Records without a key rotate over the partitions in batches.
    Default,
    /// Each subtask writes to one partition.
    Fixed,
    /// Rotates over the partitions record by record.
    RoundRobin,
}

/// The parsed options of a Kafka table.
#[derive(Debug, Clone)]
pub struct KafkaOptions {
    /// Either `kafka` or `upsert-kafka`.
    pub connector: &'static str,
    /// The bootstrap servers, as `host:port,...`.
    pub servers: String,
    pub properties: Properties,
    pub topics: Topics,
    /// `None` if the table ignores record keys.
    pub key: Option<SideFormat>,
    /// The names of the columns stored in the record key.
    pub key_fields: Vec<String>,
    /// `key.fields-prefix`: stripped from a column's name to get the key field's name.
    pub key_prefix: String,
    pub value: SideFormat,
    /// Whether the key columns are also stored in the value (`value.fields-include` = `ALL`).
    pub value_has_key: bool,
    /// The start offsets of a job that is not restored.
    pub startup: OffsetMode,
    /// The stop offsets. `None` means unbounded.
    pub bounded: Option<OffsetMode>,
    /// How often to look for new partitions. `None` disables discovery.
    pub discovery_interval: Option<Duration>,
    pub malformed: Malformed,
    pub guarantee: Guarantee,
    /// Never empty if the guarantee is exactly-once.
    pub transactional_id_prefix: String,
    pub partitioner: SinkPartitioner,
}

impl KafkaOptions {
    /// Returns whether the connector is `upsert-kafka`.
    pub fn is_upsert(&self) -> bool {
        self.connector == "upsert-kafka"
    }

    /// Validates and parses the table's options.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let connector = if table.connector() == "upsert-kafka" { "upsert-kafka" } else { "kafka" };
        let all = &table.options;
        let options = TableOptions(all);
        let is_upsert = connector == "upsert-kafka";
        let value_format = match options.text("value.format").or(options.text("format")) {
            Some(name) => Format::parse(name)?,
            None => {
                return Err(Error::InvalidOption(format!(
                    "connector `{connector}` needs the option `{}`",
                    if is_upsert { "value.format" } else { "format" }
                )));
            }
        };
        let key_format = options.text("key.format").map(Format::parse).transpose()?;
        check_names(connector, all, key_format, value_format)?;
        if is_upsert && table.primary_key.is_empty() {
            return Err(Error::Invalid(format!(
                "connector `upsert-kafka` needs `PRIMARY KEY (...) NOT ENFORCED` on table {}: its columns are the records' keys",
                table.path
            )));
        }
        if is_upsert && value_format.is_changelog() {
            return Err(Error::InvalidOption(format!(
                "`{}` is a changelog format, but connector `upsert-kafka` derives changes from the record \
                 keys; use `json`, or connector `kafka`",
                value_format.name()
            )));
        }
        let properties = Properties::of(all)?;
        let key_fields = key_fields(table, options, key_format, is_upsert)?;
        let malformed = malformed(options, key_format, value_format)?;
        // The older name wins, as in Flink.
        let guarantee = options.text("sink.semantic").or(options.text("sink.delivery-guarantee"));
        let parsed = Self {
            connector,
            servers: options.required(connector, "properties.bootstrap.servers")?.to_owned(),
            topics: topics(connector, options)?,
            key: key_format.map(|format| SideFormat::new(Side::Key, format, all)),
            key_fields,
            key_prefix: options.text("key.fields-prefix").unwrap_or_default().to_owned(),
            value: SideFormat::new(Side::Value, value_format, all),
            value_has_key: !options
                .text("value.fields-include")
                .is_some_and(|include| include.eq_ignore_ascii_case("EXCEPT_KEY")),
            startup: match is_upsert {
                true => OffsetMode::Earliest,
                false => offset_mode(options, "startup", "group-offsets")?,
            },
            bounded: match options.text("scan.bounded.mode").unwrap_or("unbounded") {
                mode if mode.eq_ignore_ascii_case("unbounded") => None,
                _ => Some(offset_mode(options, "bounded", "unbounded")?),
            },
            discovery_interval: Some(
                options
                    .value("scan.topic-partition-discovery.interval")
                    .or(properties.duration("partition.discovery.interval.ms"))
                    .or(properties.legacy_discovery_interval())
                    .unwrap_or(DISCOVERY_INTERVAL),
            )
            .filter(|interval| !interval.is_zero()),
            malformed,
            guarantee: match guarantee.unwrap_or_default() {
                text if text.eq_ignore_ascii_case("none") => Guarantee::None,
                text if text.eq_ignore_ascii_case("exactly-once") => Guarantee::ExactlyOnce,
                _ => Guarantee::AtLeastOnce,
            },
            transactional_id_prefix: options
                .text("sink.transactional-id-prefix")
                .unwrap_or_default()
                .to_owned(),
            partitioner: match options.text("sink.partitioner").unwrap_or_default() {
                text if text.eq_ignore_ascii_case("fixed") => SinkPartitioner::Fixed,
                text if text.eq_ignore_ascii_case("round-robin") => SinkPartitioner::RoundRobin,
                _ => SinkPartitioner::Default,
            },
            properties,
        };
        parsed.check()?;
        Ok(parsed)
    }

    fn check(&self) -> Result<()> {
        let invalid = |text: &str| Err(Error::InvalidOption(text.to_owned()));
        if self.guarantee == Guarantee::ExactlyOnce && self.transactional_id_prefix.trim().is_empty() {
            return invalid(
                "`sink.delivery-guarantee` = `exactly-once` needs `sink.transactional-id-prefix`: the start \
                 of the job's transactional ids, such as its name",
            );
        }
        Ok(())
    }

    /// Runs the checks that apply only when the table is read.
    pub fn check_source(&self) -> Result<()> {
        let invalid = |text: &str| Err(Error::InvalidOption(text.to_owned()));
        if self.properties.text("group.id").is_some() {
            return Ok(());
        }
        if self.startup == OffsetMode::Group {
            return invalid(
                "`scan.startup.mode` = `group-offsets` (the default) needs `properties.group.id`; set it, or another mode \
                 such as `earliest-offset`",
            );
        }
        if self.bounded == Some(OffsetMode::Group) {
            return invalid("`scan.bounded.mode` = `group-offsets` needs `properties.group.id`");
        }
        Ok(())
    }

    /// Returns the topic to write to. Fails unless the table names exactly one.
    pub fn sink_topic(&self) -> Result<&str> {
        match &self.topics {
            Topics::Listed(topics) if topics.len() == 1 => Ok(&topics[0]),
            _ => Err(Error::Unsupported(
                "rows are written to one topic; give the table one name in `topic`".to_owned(),
            )),
        }
    }
}

/// Returns the connector's options without those of its formats.
pub fn general(connector: &str) -> Vec<OptionSpec> {
    let special = if connector == "kafka" { KAFKA } else { UPSERT };
    [COMMON, special, known_properties::KNOWN].concat()
}

fn check_names(
    connector: &str,
    all: &BTreeMap<String, String>,
    key: Option<Format>,
    value: Format,
) -> Result<()> {
    let general = general(connector);
    let mut rest = all.clone();
    // Format options may have a `key.` or `value.` prefix.
    for (prefix, format) in [("key.", key), ("value.", Some(value)), ("", Some(value))] {
        let Some(format) = format else { continue };
        let is_of_format = |name: &str| {
            name.strip_prefix(prefix).is_some_and(|name| name.starts_with(&format!("{}.", format.name())))
        };
        let own: BTreeMap<String, String> = rest
            .iter()
            .filter(|(name, _)| {
                is_of_format(name) && !general.iter().any(|option| option.name == name.as_str())
            })
            .map(|(name, value)| (name[prefix.len()..].to_owned(), value.clone()))
            .collect();
        options::check(connector, &own, format.options())?;
        rest.retain(|name, _| {
            !is_of_format(name) || general.iter().any(|option| option.name == name.as_str())
        });
    }
    options::check(connector, &rest, &general)
}

fn topics(connector: &str, options: TableOptions<'_>) -> Result<Topics> {
    match (options.text("topic"), options.text("topic-pattern")) {
        (Some(_), Some(_)) => {
            Err(Error::InvalidOption("set one of `topic` and `topic-pattern`, not both".to_owned()))
        }
        (None, Some(pattern)) => match Regex::new(&format!("^(?:{pattern})$")) {
            Ok(regex) => Ok(Topics::Matching(regex)),
            Err(error) => Err(Error::InvalidOption(format!(
                "option `topic-pattern` cannot be `{pattern}`: not a regular expression: {error}"
            ))),
        },
        _ => {
            let list = options.required(connector, "topic")?.split(';').map(str::trim);
            let list: Vec<String> = list.filter(|topic| !topic.is_empty()).map(str::to_owned).collect();
            match list.iter().find(|topic| !is_topic_name(topic)) {
                Some(topic) => Err(Error::InvalidOption(format!(
                    "option `topic`: `{topic}` is not the name of a topic: letters, digits, `.`, `_` and `-`; several are \
                     separated by `;`"
                ))),
                None => Ok(Topics::Listed(list)),
            }
        }
    }
}

fn is_topic_name(name: &str) -> bool {
    name.len() <= 249 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn key_fields(
    table: &TableDescriptor,
    options: TableOptions<'_>,
    key: Option<Format>,
    is_upsert: bool,
) -> Result<Vec<String>> {
    if is_upsert {
        return match key {
            Some(_) => Ok(table.primary_key.clone()),
            None => {
                Err(Error::InvalidOption("connector `upsert-kafka` needs the option `key.format`".to_owned()))
            }
        };
    }
    let list = options.text("key.fields").unwrap_or_default().split(';').map(str::trim);
    let fields: Vec<String> = list.filter(|field| !field.is_empty()).map(str::to_owned).collect();
    match (key, fields.is_empty()) {
        (Some(_), true) => Err(Error::InvalidOption(
            "`key.format` needs `key.fields`: the key columns, separated by `;`".to_owned(),
        )),
        (None, false) => {
            Err(Error::InvalidOption("`key.fields` needs `key.format`: how the key is written".to_owned()))
        }
        _ => {
            let names: Vec<&str> = table.columns.iter().map(|column| column.name.as_str()).collect();
            match fields.iter().find(|field| !names.contains(&field.as_str())) {
                None => Ok(fields),
                Some(field) => {
                    let near = nearest(field, names.iter().copied());
                    let hint = near.map(|near| format!("; did you mean `{near}`?")).unwrap_or_default();
                    Err(Error::InvalidOption(format!(
                        "option `key.fields`: the table has no column `{field}`{hint}"
                    )))
                }
            }
        }
    }
}

fn malformed(options: TableOptions<'_>, key: Option<Format>, value: Format) -> Result<Malformed> {
    let topic = options.text("scan.dead-letter.topic");
    // Flink's `ignore-parse-errors` format option changes the default to `skip`.
    let ignored = |prefix: &str, format: Format| {
        options.is_set(&format!("{prefix}{}.ignore-parse-errors", format.name()))
    };
    let ignores =
        ignored("", value) || ignored("value.", value) || key.is_some_and(|key| ignored("key.", key));
    let default = if ignores { "skip" } else { "fail" };
    let mode = options.text("scan.malformed-records").unwrap_or(default).to_ascii_lowercase();
    match (mode.as_str(), topic) {
        ("dead-letter", Some(topic)) if is_topic_name(topic) => Ok(Malformed::DeadLetter(topic.to_owned())),
        ("dead-letter", _) => Err(Error::InvalidOption(
            "`scan.malformed-records` = `dead-letter` needs `scan.dead-letter.topic`: the topic they are written to"
                .to_owned(),
        )),
        (_, Some(_)) => Err(Error::InvalidOption(
            "`scan.dead-letter.topic` needs `scan.malformed-records` = `dead-letter`".to_owned(),
        )),
        ("skip", None) => Ok(Malformed::Skip),
        _ => Ok(Malformed::Fail),
    }
}

fn offset_mode(options: TableOptions<'_>, side: &str, default: &str) -> Result<OffsetMode> {
    let mode = options.text(&format!("scan.{side}.mode")).unwrap_or(default).to_ascii_lowercase();
    let needed = |name: String| {
        options.text(&name).map(str::to_owned).ok_or_else(|| {
            Error::InvalidOption(format!("`scan.{side}.mode` = `{mode}` needs the option `{name}`"))
        })
    };
    Ok(match mode.as_str() {
        "earliest-offset" => OffsetMode::Earliest,
        "latest-offset" => OffsetMode::Latest,
        "timestamp" => {
            let text = needed(format!("scan.{side}.timestamp-millis"))?;
            OffsetMode::Timestamp(text.trim().parse().unwrap_or_default())
        }
        "specific-offsets" => {
            let name = format!("scan.{side}.specific-offsets");
            let text = needed(name.clone())?;
            OffsetMode::Specific(specific_offsets(&text).ok_or_else(|| {
                Error::InvalidOption(format!(
                    "option `{name}` cannot be `{text}`: expected `partition:0,offset:42;partition:1,offset:300`"
                ))
            })?)
        }
        _ => OffsetMode::Group,
    })
}

/// Parses Flink's syntax, such as `partition:0,offset:42;partition:1,offset:300`.
fn specific_offsets(text: &str) -> Option<BTreeMap<i32, i64>> {
    let mut offsets = BTreeMap::new();
    for pair in text.split(';').map(str::trim).filter(|pair| !pair.is_empty()) {
        let (partition, offset) = pair.split_once(',')?;
        let partition = partition.trim().strip_prefix("partition:")?.trim().parse().ok()?;
        let offset =
            offset.trim().strip_prefix("offset:")?.trim().parse().ok().filter(|offset| *offset >= 0)?;
        offsets.insert(partition, offset);
    }
    Some(offsets).filter(|offsets| !offsets.is_empty())
}

#[cfg(test)]
mod tests {
    use thalweg_graph::table::{Column, TablePath};

    use super::*;

    fn of(connector: &str, options: &[(&str, &str)]) -> std::result::Result<KafkaOptions, String> {
        let text = |text: &str| text.to_owned();
        let column = |name: &str| Column { name: text(name), data_type: text("BIGINT"), nullable: true };
        let mut all = BTreeMap::from([
            (text("connector"), text(connector)),
            (text("topic"), text("t")),
            (text("properties.bootstrap.servers"), text("localhost:9092")),
            (text("value.format"), text("json")),
        ]);
        if connector == "kafka" {
            all.insert(text("scan.startup.mode"), text("earliest-offset"));
        }
        for (name, value) in options {
            match value.is_empty() {
                true => all.remove(*name),
                false => all.insert(text(name), text(value)),
            };
        }
        KafkaOptions::of(&TableDescriptor {
            path: TablePath { catalog: text("c"), database: text("d"), table: text("t") },
            columns: vec![column("id"), column("n")],
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: if connector == "kafka" { Vec::new() } else { vec![text("id")] },
            options: all,
        })
        .and_then(|options| options.check_source().map(|()| options))
        .map_err(|error| error.to_string())
    }

    #[track_caller]
    fn refused(options: &[(&str, &str)], expected: &str) {
        let error = of("kafka", options).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }

    #[test]
    fn format_options_may_have_a_key_or_value_prefix() {
        let options = of(
            "kafka",
            &[
                ("key.format", "json"),
                ("key.fields", "id"),
                ("key.json.timestamp-format.standard", "ISO-8601"),
                ("json.fail-on-missing-field", "true"),
                ("value.json.encode.ignore-null-fields", "true"),
            ],
        )
        .unwrap();
        let key = options.key.unwrap();
        assert_eq!(key.options["json.timestamp-format.standard"], "ISO-8601");
        assert!(!key.options.contains_key("json.fail-on-missing-field"));
        assert_eq!(options.value.options["json.fail-on-missing-field"], "true");
        assert_eq!(options.value.options["json.encode.ignore-null-fields"], "true");
    }

    #[test]
    fn option_errors_suggest_a_fix() {
        refused(&[("properties.bootstap.servers", "x")], "did you mean `properties.bootstrap.servers`");
        refused(&[("json.ignore-parse-error", "true")], "did you mean `json.ignore-parse-errors`");
        refused(&[("scan.startup.mode", "")], "needs `properties.group.id`");
        refused(&[("scan.startup.mode", "timestamp")], "`scan.startup.timestamp-millis`");
        refused(&[("value.format", "jsn")], "did you mean `json`");
        refused(&[("key.format", "raw")], "needs `key.fields`");
        refused(&[("key.format", "raw"), ("key.fields", "idd")], "did you mean `id`");
        refused(&[("sink.delivery-guarantee", "exactly-once")], "`sink.transactional-id-prefix`");
        refused(&[("scan.malformed-records", "dead-letter")], "`scan.dead-letter.topic`");
        refused(&[("topic", "a b")], "not the name of a topic");
        refused(&[("topic", ""), ("topic-pattern", "(")], "not a regular expression");
        refused(&[("properties.compression.type", "xz")], "expected one of");
        refused(&[("properties.connections.max.idle.ms", "never")], "or -1");
        let offsets = [("scan.startup.mode", "specific-offsets"), ("scan.startup.specific-offsets", "0:1")];
        refused(&offsets, "partition:0,offset:42");
    }

    #[test]
    fn options_that_change_no_result_are_accepted() {
        let java_client = [
            ("properties.max.poll.interval.ms", "1000"),
            ("properties.session.timeout.ms", "30000"),
            ("properties.retries", "3"),
            ("properties.connections.max.idle.ms", "-1"),
        ];
        of("kafka", &java_client).unwrap();
        let buffer = [
            ("key.format", "json"),
            ("sink.buffer-flush.max-rows", "10"),
            ("sink.buffer-flush.interval", "1 s"),
        ];
        of("upsert-kafka", &buffer).unwrap();
    }

    #[test]
    fn older_names_are_honoured() {
        let older =
            [("sink.semantic", "none"), ("properties.flink.partition-discovery.interval-millis", "7")];
        let options = of("kafka", &older).unwrap();
        assert_eq!(options.guarantee, Guarantee::None);
        assert_eq!(options.discovery_interval, Some(Duration::from_millis(7)));
    }

    #[test]
    fn an_upsert_table_is_keyed_and_starts_at_the_beginning() {
        assert!(of("upsert-kafka", &[]).unwrap_err().contains("`key.format`"));
        let options = of("upsert-kafka", &[("key.format", "json")]).unwrap();
        assert_eq!((options.key_fields, options.startup), (vec!["id".to_owned()], OffsetMode::Earliest));
    }

    #[test]
    fn specific_offsets_are_flinks() {
        let offsets = specific_offsets("partition:0,offset:42;partition:1,offset:300").unwrap();
        assert_eq!(offsets, BTreeMap::from([(0, 42), (1, 300)]));
        assert_eq!(specific_offsets("partition:0,offset:-1"), None);
        assert_eq!(specific_offsets(""), None);
    }
}

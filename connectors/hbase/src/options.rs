//! The options of Flink's `hbase-2.2` and `hbase-2.6` connectors, and the configuration of HBase's client that
//! follows from them.

use std::{path::Path, time::Duration};

use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    lookup::KEYED_OPTIONS,
    options::{self, DeclaredOptions, NO_EFFECT, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_database::buffer::FlushOptions;
use thalweg_graph::{options::MemorySize, table::TableDescriptor};
use thalweg_hadoop::conf::Conf;
use thalweg_hbase_client::{
    Table,
    settings::{FILE_PROPERTIES, QUORUM, ZNODE_PARENT, is_secure},
};
use thalweg_plan::{
    connect::INFERRED_COLUMNS,
    inferred_columns::{COPIES_CELLS, IS_COPIED, UNLISTED},
};

const PROPERTIES: &str = "properties.";

const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The connector's name"),
    option("table-name", ValueType::Text, "`table` or `namespace:table`. Required"),
    option(
        "zookeeper.quorum",
        ValueType::Text,
        "`host:port`, separated by commas. Default: from the site file",
    ),
    option("zookeeper.znode.parent", ValueType::Text, "The site file may name another. Default: `/hbase`"),
    option(INFERRED_COLUMNS, ValueType::Bool, "An INSERT writes only the families that it lists"),
    option("null-string-literal", ValueType::Text, "Stands for a NULL string. Default: `null`"),
    option(
        "sink.buffer-flush.max-rows",
        ValueType::Number,
        "Rows per flush (Flink: 1000); 0 is no limit. Default: 5000",
    ),
    option("sink.buffer-flush.max-size", ValueType::Size, "Memory per flush (Flink: 2 MB). Default: `16mb`"),
    option("sink.buffer-flush.interval", ValueType::Duration, "`0 s` disables the timer. Default: `1 s`"),
    option(
        "sink.ignore-null-value",
        ValueType::Bool,
        "Leaves a cell as it is instead of writing NULL. Default: `false`",
    ),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
    option("lookup.async", ValueType::Bool, NO_EFFECT),
    // Those of `hbase-2.6`.
    option("sink.batch.max-size", ValueType::Number, "Another name of `sink.buffer-flush.max-rows`"),
    option("sink.flush-buffer.size", ValueType::Number, "`sink.buffer-flush.max-size` in bytes"),
    option("sink.flush-buffer.timeout", ValueType::Number, "`sink.buffer-flush.interval` in milliseconds"),
    option("sink.requests.max-inflight", ValueType::Number, NO_EFFECT),
    option("sink.requests.max-buffered", ValueType::Number, NO_EFFECT),
    option("sink.max-record-size", ValueType::Number, NO_EFFECT),
    option("sink.request-timeout", ValueType::Duration, NO_EFFECT),
    option("sink.fail-on-timeout", ValueType::Bool, NO_EFFECT),
    option("sink.max-request-write-attempts", ValueType::Number, NO_EFFECT),
];

/// As in Flink, any property of HBase's client is accepted.
pub fn declared(given: TableOptions<'_>) -> DeclaredOptions {
    let mut declared = DeclaredOptions::of(&[OPTIONS, KEYED_OPTIONS]);
    for name in given.keys().filter(|name| name.starts_with(PROPERTIES)) {
        declared.add(name, &[option("", ValueType::Text, "A property of HBase's client")]);
    }
    declared
}

/// Checks all options, and returns the name of the table in HBase.
pub fn checked_name(table: &TableDescriptor) -> Result<String> {
    let mut given = table.options.clone();
    given.retain(|name, _| {
        !name.starts_with(PROPERTIES) && ![COPIES_CELLS, IS_COPIED, UNLISTED].contains(&name.as_str())
    });
    options::check(table.connector(), &given, &[OPTIONS, KEYED_OPTIONS].concat())?;
    let name = TableOptions(&table.options).required(table.connector(), "table-name")?.to_owned();
    if !Table::is_valid_name(&name) {
        return Err(Error::InvalidOption(format!(
            "option `table-name` cannot be `{name}`: expected `name` or `namespace:name`, of letters, digits, `_`, \
             `-` and `.`"
        )));
    }
    Ok(name)
}

/// Returns the site's properties with the table's, and checks the files that the table's name.
pub fn conf(env: &Environment, table: &TableDescriptor, site: &Conf) -> Result<Conf> {
    let given = TableOptions(&table.options);
    let named = [("zookeeper.quorum", QUORUM), ("zookeeper.znode.parent", ZNODE_PARENT)];
    let prefixed = given.keys().filter_map(|name| Some((name.as_str(), name.strip_prefix(PROPERTIES)?)));
    let mut conf = site.clone();
    for (name, property) in named.into_iter().chain(prefixed) {
        let Some(value) = given.text(name) else { continue };
        // A variable would show the environment of the process in an error.
        if value.contains("${") {
            return Err(Error::InvalidOption(format!(
                "option `{name}` cannot have a variable; give its value"
            )));
        }
        conf.set(property, value);
    }
    for property in FILE_PROPERTIES {
        if let Some(path) = conf.get(property).filter(|path| site.get(property).as_ref() != Some(path)) {
            env.file_systems.check_file(&path)?;
        }
    }
    Ok(conf)
}

/// Fails if a table would send the Kerberos identity of the process or the site to servers of its choice.
pub fn check_servers(conf: &Conf, site: &Conf) -> Result<()> {
    const KEYTAB: &str = "hbase.client.keytab.file";
    const SERVERS: [&str; 4] = [
        QUORUM,
        "hbase.zookeeper.property.clientPort",
        ZNODE_PARENT,
        "hbase.regionserver.kerberos.principal",
    ];
    let is_own = |property: &str| conf.get(property).is_some_and(|value| site.get(property) != Some(value));
    // In place of a keytab that is missing, the client uses the process's delegation token.
    let has_keytab = is_own(KEYTAB) && conf.get(KEYTAB).is_some_and(|path| Path::new(&path).exists());
    match SERVERS.into_iter().find(|property| is_own(property)) {
        Some(property) if is_secure(conf) && !has_keytab => Err(Error::InvalidOption(format!(
            "under `security.paths.allow`, a table with Kerberos needs a keytab of its own to change `{property}`: \
             leave that property to `hbase-site.xml`, or set `{PROPERTIES}{KEYTAB}` to a file that exists"
        ))),
        _ => Ok(()),
    }
}

/// As in Flink, zero turns a limit off. The default size still holds then, so that memory stays bounded.
pub fn flush(table: &TableDescriptor) -> FlushOptions {
    let (given, default) = (TableOptions(&table.options), FlushOptions::default());
    let rows =
        given.value::<u64>("sink.batch.max-size").or_else(|| given.value("sink.buffer-flush.max-rows"));
    let size = given.value("sink.buffer-flush.max-size").map(|MemorySize(bytes)| bytes);
    let bytes = given.value::<u64>("sink.flush-buffer.size").or(size);
    let timeout = given.value("sink.flush-buffer.timeout").map(Duration::from_millis);
    let interval = timeout.or_else(|| given.value("sink.buffer-flush.interval")).or(default.interval);
    FlushOptions {
        max_rows: rows.map_or(default.max_rows, |rows| if rows == 0 { usize::MAX } else { rows as usize }),
        max_bytes: bytes.filter(|bytes| *bytes > 0).map_or(default.max_bytes, |bytes| bytes as usize),
        interval: interval.filter(|interval| !interval.is_zero()),
        // The client retries each action.
        max_retries: 0,
        ..default
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_table_with_its_own_keytab_chooses_its_kerberos_servers() {
        let mut site = Conf::default();
        site.set("hbase.security.authentication", "kerberos");
        site.set(QUORUM, "zk1");
        let mut conf = site.clone();
        assert!(check_servers(&conf, &site).is_ok());
        conf.set(QUORUM, "zk2");
        assert!(check_servers(&conf, &site).unwrap_err().to_string().contains(QUORUM));
        conf.set("hbase.client.keytab.file", "/missing/keytab");
        assert!(check_servers(&conf, &site).is_err());
        conf.set("hbase.client.keytab.file", std::env::current_exe().unwrap().to_str().unwrap());
        assert!(check_servers(&conf, &site).is_ok());
    }
}

//! Checks that the table in `docs/connectors/guarantees.md` matches what the connectors declare.

use std::{collections::BTreeMap, env, fs};

use thalweg_connectors::Connector;
use thalweg_graph::table::{Column, SinkDescriptor, TableDescriptor, TablePath};

use crate::thalweg::in_package;

const START: &str = "| Connector | Source | Sink | Sink with `exactly-once` |\n| --- | --- | --- | --- |\n";

/// To regenerate the table, run `THALWEG_UPDATE_DOCS=1 cargo test --workspace guarantees_page`.
#[test]
fn the_page_lists_what_every_connector_declares() {
    let path = in_package("../docs/connectors/guarantees.md");
    let page = fs::read_to_string(&path).unwrap();
    let (head, _) = page.split_once(START).expect("the page has the table's head");
    let rows: String =
        thalweg_connectors::list().included().map(|(name, connector)| row(name, connector)).collect();
    let current = [head, START, &rows].concat();
    if env::var_os("THALWEG_UPDATE_DOCS").is_some() {
        fs::write(&path, &current).unwrap();
    } else {
        assert_eq!(page, current, "set THALWEG_UPDATE_DOCS=1 and run this test");
    }
}

fn row(name: &str, connector: &dyn Connector) -> String {
    let capabilities = connector.capabilities();
    let source = capabilities.source.map(|source| source.source_guarantees(&table(name, "")).to_string());
    // That connector's sink only drops slots, and refuses an INSERT.
    let user_sink = capabilities.sink.filter(|_| name != "postgres-cdc");
    let sink = |table| {
        let descriptor = SinkDescriptor { table, overwrite: false, static_partition: BTreeMap::new() };
        user_sink.map(|sink| sink.effective_guarantees(&descriptor).to_string())
    };
    let default = sink(table(name, ""));
    let prefix = if name.ends_with("kafka") { "sink.transactional-id-prefix=p" } else { "" };
    let mut exactly_once = table(name, &format!("sink.delivery-guarantee=exactly-once {prefix}"));
    exactly_once.primary_key.retain(|_| name != "mongodb");
    let exactly_once = sink(exactly_once).filter(|text| Some(text) != default.as_ref());
    format!("| `{name}` | {} |\n", [source, default, exactly_once].map(Option::unwrap_or_default).join(" | "))
}

/// Returns a table with the options that its connector requires, and `more`.
fn table(connector: &str, more: &str) -> TableDescriptor {
    let required = match connector {
        "kafka" => "topic=t properties.bootstrap.servers=host:9092 properties.group.id=g format=json",
        "upsert-kafka" => "topic=t properties.bootstrap.servers=host:9092 key.format=json value.format=json",
        "jdbc" => "url=jdbc:postgresql://host/d table-name=t",
        "mongodb" => "uri=mongodb://host database=d collection=t",
        "filesystem" => "path=/t format=parquet",
        _ if connector.contains("search") => "hosts=host:9200 index=t",
        _ => "",
    };
    let options = format!("connector={connector} {required} {more}");
    let options = options.split(' ').filter_map(|option| option.split_once('='));
    TableDescriptor {
        path: TablePath::of_files("t"),
        columns: vec![Column { name: "id".to_owned(), data_type: "BIGINT".to_owned(), nullable: false }],
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::from_iter((connector != "kafka").then(|| "id".to_owned())),
        options: options.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
    }
}

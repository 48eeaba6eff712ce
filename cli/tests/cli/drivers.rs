//! The tests that need the connectors `kafka` and `jdbc`, but no server. The suite `drivers` runs them.

use std::fs;

use thalweg_client::completion::{Names, suggestions};
use thalweg_connectors::vocabulary::{Vocabulary, table_options};
use thalweg_formats::options::SESSION_ZONE;

use crate::{
    messages::{assert_says, sql},
    site::{Site, free_port},
};

#[test]
fn no_password_reaches_a_job_a_log_or_an_error() {
    let site = Site::for_cluster();
    let job_manager = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let config = fs::read_to_string(site.path("conf/config.yaml")).unwrap();
    let address =
        format!("127.0.0.1:{}", config.lines().find_map(|line| line.strip_prefix("rest.port: ")).unwrap());
    let url = format!("jdbc:postgresql://127.0.0.1:{}/shop", free_port());
    let rest = "'connector' = 'jdbc', 'table-name' = 't', 'connection.max-retry-timeout' = '1 s'";
    let mut shown = String::new();
    for statement in [
        "INSERT INTO t /*+ OPTIONS('password' = 'hunter2', 'username' = 'u') */ VALUES (1)".to_owned(),
        "INSERT INTO t /*+ OPTIONS('password' = @db_password, 'username' = 'u') */ VALUES (1)".to_owned(),
        format!("CREATE TABLE c WITH ('url' = '{url}?user=u&password=hunter2', {rest}) AS SELECT 1 AS id"),
        format!("INSERT INTO t /*+ OPTIONS('url' = '{}') */ VALUES (1)", url.replace("//", "//u:hunter2@")),
        "SELECT * FROM 'ftp://u:hunter2@127.0.0.1/a.csv'".to_owned(),
    ] {
        site.write("a.sql", &format!("CREATE TABLE t (id INT) WITH ('url' = '{url}', {rest}); {statement}"));
        let failed =
            site.run(&["run", "a.sql", "-P", "db_password=hunter2", "-D", "restart-strategy.type=none"]);
        assert_eq!(failed.code, 1, "{statement}");
        shown.extend([failed.stdout, failed.stderr]);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let rest =
        runtime.block_on(async { thalweg::remote::AdminClient::new(&address, &Default::default()) }).unwrap();
    let get = |path: &str| runtime.block_on(rest.get(path)).unwrap();
    let jobs = get("/jobs/overview")["jobs"].as_array().unwrap().clone();
    assert_eq!(jobs.len(), 5);
    for job in jobs {
        for route in ["", "/config", "/exceptions"] {
            shown += &get(&format!("/jobs/{}{route}", job["jid"].as_str().unwrap())).to_string();
        }
    }
    shown += &job_manager.output();
    assert!(shown.contains("'password' = '******'") && !shown.contains("hunter2"), "{shown}");
}

#[test]
fn a_service_that_is_down_is_named_while_the_query_waits_for_it() {
    let address = format!("127.0.0.1:{}", free_port());
    let hdfs = format!("'connector' = 'filesystem', 'path' = 'hdfs://{address}/t', 'format' = 'csv'");
    let kafka = format!(
        "'connector' = 'kafka', 'topic' = 't', 'properties.bootstrap.servers' = '{address}', 'format' = 'csv',
         'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset',
         'properties.default.api.timeout.ms' = '2000'"
    );
    let jdbc = format!(
        "'connector' = 'jdbc', 'url' = 'jdbc:postgresql://{address}/d', 'table-name' = 't', 'username' = 'u',
         'connection.max-retry-timeout' = '2 s'"
    );
    for (service, options, option) in [
        ("HDFS", hdfs, "fs.hdfs.retry-timeout"),
        ("Kafka", kafka, "properties.default.api.timeout.ms"),
        ("PostgreSQL", jdbc, "connection.max-retry-timeout"),
    ] {
        let script = format!(
            "SET 'restart-strategy.type' = 'none'; CREATE TABLE t (n INT) WITH ({options}); SELECT * FROM t;"
        );
        let (_, said) = sql(&Site::new(), &script);
        let waiting = format!("waiting for {service} at `");
        assert_says(
            &said,
            &[&waiting, &address, "trying again", "cannot reach", &address, "is running", option],
        );
    }
}

#[test]
fn a_versioned_view_of_a_changelog_has_no_random_filter() {
    let script = "SET 'execution.runtime-mode' = 'STREAMING';
        CREATE TABLE orders (id INT, currency STRING, at TIMESTAMP(3), WATERMARK FOR at AS at)
        WITH ('connector' = 'filesystem', 'path' = '$SITE/orders', 'format' = 'csv');
        CREATE TABLE changes (currency STRING, rate INT, since TIMESTAMP(3), WATERMARK FOR since AS since)
        WITH ('connector' = 'kafka', 'topic' = 'rates', 'properties.bootstrap.servers' = '127.0.0.1:1',
          'scan.startup.mode' = 'earliest-offset', 'format' = 'debezium-json');
        EXPLAIN WITH versions AS (SELECT * FROM (
          SELECT *, ROW_NUMBER() OVER (PARTITION BY currency ORDER BY since DESC) AS n
          FROM changes WHERE rate > RAND()) WHERE n = 1)
        SELECT id, rate FROM orders AS o
        JOIN versions FOR SYSTEM_TIME AS OF o.at AS r ON o.currency = r.currency;";
    let site = Site::new();
    site.write("orders", "1,EUR,2024-01-01 00:00:00\n");
    let (_, said) = sql(&site, script);
    assert_says(&said, &["the filter of a versioned view calls a function such as `RAND()`"]);
}

#[test]
fn the_options_of_kafka_are_completed() {
    let with = |list: &str| {
        suggestions(&format!("CREATE TABLE t (a INT) WITH ({list}"), &Names::default(), |_| Vec::new()).1
    };
    assert_eq!(with("'connector' = 'k"), ["kafka'"]);
    assert_eq!(with("'connector' = 'kafka', 'top"), ["topic'", "topic-pattern'"]);
    assert_eq!(with("'connector' = 'kafka', 'topic' = 't', 'top"), ["topic-pattern'"]);
    assert_eq!(with("'connector' = 'kafka', 'scan.startup.mode' = 'e"), ["earliest-offset'"]);
}

fn vocabulary(given: &[(&str, &str)]) -> Vocabulary {
    table_options(&given.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect(), &["id".to_owned()])
}

#[test]
fn every_connector_has_options() {
    assert_eq!(vocabulary(&[]).into_keys().collect::<Vec<_>>(), ["connector"]);
    for (connector, _) in thalweg_connectors::list().included() {
        assert!(vocabulary(&[("connector", connector)]).len() > 1, "{connector}");
    }
    assert_eq!(vocabulary(&[("connector", "datagen")])["fields.id.kind"], ["random", "sequence"]);
}

#[test]
fn the_options_of_a_format_follow_its_prefix() {
    let upsert =
        vocabulary(&[("connector", "upsert-kafka"), ("key.format", "raw"), ("value.format", "json")]);
    assert_eq!(upsert["value.json.ignore-parse-errors"], ["true", "false"]);
    assert!(upsert.contains_key("key.raw.endianness") && upsert["key.format"].contains(&"debezium-json"));
    for absent in ["format", "key.json.compression", "properties.transactional.id", SESSION_ZONE.name] {
        assert!(!upsert.contains_key(absent), "{absent}");
    }
}

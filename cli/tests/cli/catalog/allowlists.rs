//! The allowlists of paths and hosts apply to catalogs, tables and models.

use std::{
    io::ErrorKind,
    net::{SocketAddr, TcpListener},
    os::unix::fs::symlink,
};

use serde_json::json;

use super::{Shell, serve};
use crate::site::Site;

fn catalog(options: &str) -> String {
    format!("CREATE CATALOG k WITH ({options}); SELECT * FROM k.d.t")
}

fn sink(options: &str) -> String {
    format!("CREATE TABLE t (a INT) WITH ({options}); INSERT INTO t VALUES (1)")
}

/// Asserts that each script is refused before it connects to the server whose address it gets.
fn assert_no_connection(site: &Site, reason: &str, scripts: impl FnOnce(SocketAddr) -> Vec<String>) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    let shell = Shell { site, flags: Vec::new() };
    for script in scripts(address) {
        shell.refuses(&script, &format!("{reason} to `{address}`"));
    }
    server.set_nonblocking(true).unwrap();
    assert_eq!(server.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_script_names_only_listed_hosts() {
    let site = Site::new();
    site.configure("security.hosts.allow: listed.invalid");
    assert_no_connection(&site, "may not connect", |address| {
        let jdbc =
            |url: String| sink(&format!("'connector' = 'jdbc', 'table-name' = 't', 'url' = 'jdbc:{url}'"));
        let mut scripts = vec![
            catalog(&format!("'type' = 'hive', 'uri' = 'thrift://{address}'")),
            catalog(&format!("'type' = 'iceberg', 'catalog-type' = 'rest', 'uri' = 'http://{address}'")),
            sink(&format!("'connector' = 'filesystem', 'format' = 'csv', 'path' = 'hdfs://{address}/t'")),
            sink(&format!(
                "'connector' = 'flume', 'format' = 'csv', 'hostname' = '127.0.0.1', 'port' = '{}'",
                address.port()
            )),
            format!(
                "CREATE TABLE t (k INT, f ROW<v INT>)
                 WITH ('connector' = 'hbase-2.6', 'table-name' = 't', 'zookeeper.quorum' = '{address}');
                 SELECT * FROM t"
            ),
            format!(
                "CREATE MODEL m INPUT (x STRING) OUTPUT (y STRING)
                 WITH ('provider' = 'openai', 'model' = 'm', 'endpoint' = 'http://{address}/chat/completions');
                 CREATE VIEW v AS SELECT 'a' AS x; SELECT * FROM ML_PREDICT(TABLE v, MODEL m, DESCRIPTOR(x))"
            ),
        ];
        if cfg!(feature = "jdbc") {
            scripts.extend(["postgresql", "mysql"].map(|kind| jdbc(format!("{kind}://{address}/d"))));
        }
        if cfg!(feature = "oracle") {
            scripts.push(jdbc(format!("oracle:thin:u/p@//{address}/d")));
        }
        if cfg!(feature = "elasticsearch") {
            scripts.push(sink(&format!(
                "'connector' = 'opensearch', 'index' = 't', 'hosts' = 'http://{address}'"
            )));
        }
        if cfg!(feature = "mongodb") {
            scripts.push(sink(&format!(
                "'connector' = 'mongodb', 'database' = 'd', 'collection' = 'c', 'uri' = 'mongodb://{address}'"
            )));
        }
        scripts
    });
}

#[test]
fn the_credentials_of_a_confined_cluster_go_to_no_unlisted_server() {
    let site = Site::new();
    site.configure("security.paths.allow: $SITE/open, hdfs://\ns3.access-key: id\ns3.secret-key: key");
    site.configure("flink.hadoop.hadoop.security.authentication: kerberos");
    site.write(
        "open/hive-site.xml",
        "<configuration><property name='hive.metastore.sasl.enabled' value='true'/>
         <property name='hive.metastore.kerberos.principal' value='hive/_HOST'/></configuration>",
    );
    assert_no_connection(&site, "the cluster's credentials", |address| {
        let metastore =
            format!("'uri' = 'thrift://{address}', 'hive-conf-dir' = '{}'", site.path("open").display());
        let mut scripts = vec![
            catalog(&format!("'type' = 'hive', {metastore}")),
            catalog(&format!("'type' = 'iceberg', {metastore}")),
            catalog(&format!(
                "'type' = 'iceberg', 'catalog-type' = 'rest', 'uri' = 'http://{address}',
                 'rest.sigv4-enabled' = 'true', 'rest.signing-region' = 'eu-west-1'"
            )),
            sink(&format!("'connector' = 'filesystem', 'format' = 'csv', 'path' = 'hdfs://{address}/t'")),
        ];
        if cfg!(feature = "kafka") {
            scripts.push(sink(&format!(
                "'connector' = 'kafka', 'topic' = 't', 'format' = 'csv', 'properties.bootstrap.servers' = '{address}',
                 'properties.security.protocol' = 'SASL_PLAINTEXT', 'properties.sasl.mechanism' = 'GSSAPI'"
            )));
        }
        scripts
    });
}

#[test]
fn a_site_file_of_a_confined_script_reads_nothing_else() {
    let site = Site::new();
    // The error for this property shows its value.
    let file = |value: &str| format!("<property name='hive.metastore.use.SSL' value='{value}'/>");
    site.write("closed/hive-site.xml", &file("hidden"));
    site.write("open/include/hive-site.xml", "<include href='$SITE/closed/hive-site.xml'/>");
    site.write("open/variable/hive-site.xml", &file("${env.NEVER_SET:-hidden}"));
    site.write("open/plain/hive-site.xml", "<configuration/>");
    symlink(site.path("closed/hive-site.xml"), site.path("open/metastore-site.xml")).unwrap();
    let cases = [
        ("closed", "", "security.paths.allow"),
        ("open", "", "security.paths.allow"),
        ("open/include", "", "cannot include"),
        ("open/variable", "", "cannot read the environment"),
        ("open/plain", ", 'uri' = '${env.NEVER_SET:-hidden}'", "cannot have a variable"),
    ];
    let allow = format!("-Dsecurity.paths.allow={}", site.path("open").display());
    let unconfined = Shell { site: &site, flags: Vec::new() };
    let confined = Shell { site: &site, flags: vec![allow.as_str()] };
    for (folder, more, reason) in cases {
        for kind in ["hive", "iceberg"] {
            let script = catalog(&format!(
                "'type' = '{kind}', 'hive-conf-dir' = '{}'{more}",
                site.path(folder).display()
            ));
            unconfined.refuses(&script, "`hidden`");
            confined.refuses(&script, reason);
        }
    }
}

#[test]
fn a_flume_source_listens_only_on_a_listed_address() {
    let site = Site::new();
    site.configure("security.hosts.allow: listed.invalid");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let script = format!(
        "CREATE TABLE t (a INT) WITH ('connector' = 'flume', 'format' = 'csv', 'port' = '{}'); SELECT * FROM t",
        address.port()
    );
    Shell { site: &site, flags: Vec::new() }.refuses(&script, &format!("may not listen on `{address}`"));
}

#[test]
fn a_listed_catalog_cannot_refer_to_an_unlisted_server() {
    let unlisted = TcpListener::bind("127.0.0.1:0").unwrap();
    let other = unlisted.local_addr().unwrap();
    // This serves as the catalog's configuration, as a namespace and as a table.
    let answer = json!({
        "overrides": { "uri": format!("http://{other}") },
        "namespace": ["d"],
        "metadata-location": format!("hdfs://{other}/t/metadata/1.metadata.json"),
        "metadata": {
            "format-version": 2, "table-uuid": "00000000-0000-4000-8000-000000000000",
            "location": format!("hdfs://{other}/t"),
            "last-sequence-number": 1, "last-updated-ms": 1, "last-column-id": 1, "last-partition-id": 999,
            "current-schema-id": 0, "default-spec-id": 0, "default-sort-order-id": 0, "current-snapshot-id": 1,
            "schemas": [{
                "type": "struct", "schema-id": 0,
                "fields": [{ "id": 1, "name": "a", "required": false, "type": "int" }],
            }],
            "partition-specs": [{ "spec-id": 0, "fields": [] }],
            "sort-orders": [{ "order-id": 0, "fields": [] }],
            "snapshots": [{
                "snapshot-id": 1, "sequence-number": 1, "timestamp-ms": 1, "summary": { "operation": "append" },
                "manifest-list": format!("hdfs://{other}/t/metadata/list.avro"),
            }],
        },
    });
    for (status, reason) in [
        (format!("307 Temporary Redirect\r\nlocation: http://{other}/v1/config"), "with 307".to_owned()),
        ("200 OK".to_owned(), format!("may not connect to `{other}`")),
    ] {
        let listed = serve(status, answer.to_string(), |_| ());
        let site = Site::new();
        site.configure(&format!("security.hosts.allow: {listed}\ns3.access-key: id\ns3.secret-key: key"));
        site.configure("s3.aws.credentials.provider: keys");
        let script = catalog(&format!(
            "'type' = 'iceberg', 'catalog-type' = 'rest', 'uri' = 'http://{listed}',
             'rest.sigv4-enabled' = 'true', 'rest.signing-region' = 'eu-west-1'"
        ));
        Shell { site: &site, flags: Vec::new() }.refuses(&script, &reason);
    }
    unlisted.set_nonblocking(true).unwrap();
    assert_eq!(unlisted.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

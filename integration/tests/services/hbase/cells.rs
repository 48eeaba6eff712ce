//! Tests which cells are read and written, against those of HBase's Java client.

use std::{collections::BTreeSet, sync::Arc};

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch, StringViewArray, StructArray},
    datatypes::{DataType, Field},
};
use datafusion::prelude::{Expr, SessionContext, col, lit};
use thalweg_connectors::{ConnectorsConfig, registry, sink};
use thalweg_graph::{
    Attempt, JobId, SubtaskId, VertexId,
    table::{Column, SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_integration::{expect::assert_contains, hbase::HBase};
use thalweg_plan::{
    connect::Connectors as _, exec::ConnectorSourceExec, sql_type, stream::changelog::with_weight,
};

use super::{STREAMING, numbers, rows, session, table};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_type_has_the_bytes_of_the_java_client() {
    let hbase = HBase::shared().await;
    for command in ["create typed f", "put-types typed", "create copies:typed f"] {
        hbase.run(command).await.unwrap();
    }
    let columns = "k INT, f ROW<c0 BOOLEAN, c1 TINYINT, c2 SMALLINT, c3 INT, c4 BIGINT, c5 FLOAT, c6 DOUBLE,
        c7 DECIMAL(30, 2), c8 STRING, c9 BYTES, c10 DATE, c11 TIME(3), c12 TIMESTAMP(3)>";
    let copy = format!("CREATE TABLE copied ({columns}) WITH ({});", hbase.options("copies:typed"));
    let mut client = session(&(table(&hbase, "typed", columns, "") + &copy)).await;
    let read = "SELECT k, f.c0, f.c1, f.c2, f.c3, f.c4, f.c5, f.c6, f.c7, f.c8, f.c9, f.c10, f.c11, f.c12 FROM typed";
    let literals =
        "SELECT -7, TRUE, -2, -300, -70000, 1099511627776, CAST(1.5 AS FLOAT), CAST(-0.25 AS DOUBLE),
        -12345678901234567890.12, 'grüß', X'00FF', DATE '1969-12-31', TIME '01:02:03.004',
        TIMESTAMP '1969-12-31 23:59:59.999'";
    assert_eq!(rows(&mut client, read).await, rows(&mut client, literals).await);

    rows(&mut client, "INSERT INTO copied SELECT * FROM typed").await;
    assert_eq!(hbase.run("scan copies:typed").await.unwrap(), hbase.run("scan typed").await.unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_projection_loses_no_sparse_row() {
    let hbase = HBase::shared().await;
    hbase.run("create sparse f,g,h c").await.unwrap();
    let cells = "a\tf:x\t1\na\tf:y\t2\na\tg:x\t3\nb\tf:y\t4\nc\tg:x\t5\nd\tf:undeclared\t6\ne\th:x\t7";
    hbase.run(&format!("put sparse\n{cells}")).await.unwrap();
    let sparse = table(&hbase, "sparse", "g ROW<x STRING>, k STRING, f ROW<y STRING, x STRING>", "");
    let mut client = session(&(sparse + &numbers(5, ""))).await;
    for _ in ["in memory", "in files"] {
        for (query, expected) in [
            ("SELECT k, f.x, f.y, g.x FROM sparse ORDER BY k", "a,1,2,3\nb,NULL,4,NULL\nc,NULL,NULL,5"),
            ("SELECT k, f.x FROM sparse ORDER BY k", "a,1\nb,NULL\nc,NULL"),
            ("SELECT k, g.x FROM sparse ORDER BY k", "a,3\nb,NULL\nc,5"),
            ("SELECT k, f.y FROM sparse WHERE k IN ('a', 'b', 'bb', 'd', 'z') ORDER BY k", "a,2\nb,4"),
            ("SELECT k FROM sparse WHERE k < 'b' OR k >= 'bb' OR k LIKE 'az%' ORDER BY k", "a\nc"),
            ("SELECT COUNT(*) FROM sparse", "3"),
        ] {
            assert_eq!(rows(&mut client, query).await, expected, "{query}");
        }
        hbase.run("flush sparse").await.unwrap();
    }
    let lookup = "SELECT s.k, s.g.x FROM (SELECT CHR(96 + n) AS letter, pt FROM numbers) AS o
        JOIN sparse FOR SYSTEM_TIME AS OF o.pt AS s ON s.k = o.letter ORDER BY 1";
    assert_eq!(rows(&mut client, &format!("{STREAMING} {lookup}")).await, "a,3\nb,NULL\nc,5");
}

/// The cell that is no INT fails any query that reads it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_keys_and_columns_are_not_read() {
    let hbase = HBase::shared().await;
    hbase.run("create pushed f").await.unwrap();
    let cells = ["a", "c", "e", "g", "i"].map(|key| format!("{key}\tf:n\t\\x00\\x00\\x00\\x01")).join("\n");
    hbase.run(&format!("put pushed\n{cells}\nd\tf:n\tbad\nd\tf:s\tfine")).await.unwrap();
    let mut client = session(&table(&hbase, "pushed", "k STRING, f ROW<n INT, s STRING>", "")).await;
    for (filter, sum) in [("k < 'd'", "2"), ("k > 'd'", "3"), ("k IN ('a', 'c', 'e', 'g', 'x')", "4")] {
        assert_eq!(rows(&mut client, &format!("SELECT SUM(f.n) FROM pushed WHERE {filter}")).await, sum);
    }
    assert_eq!(rows(&mut client, "SELECT f.s FROM pushed WHERE f.s <> ''").await, "fine");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn null_is_written_as_in_flink_or_ignored() {
    let hbase = HBase::shared().await;
    hbase.run("create nulls f").await.unwrap();
    let nulls =
        table(&hbase, "nulls", "k STRING, f ROW<n TINYINT, s STRING>", ", 'null-string-literal' = 'n/a'");
    let mut client = session(&format!("{nulls} INSERT INTO nulls (k) VALUES ('a')")).await;
    assert_eq!(hbase.run("scan nulls").await.unwrap(), "a\tf:n\t\na\tf:s\tn/a\n");
    assert_eq!(rows(&mut client, "SELECT k, f.n, f.s FROM nulls").await, "a,NULL,NULL");

    let partial = "INSERT INTO nulls /*+ OPTIONS('sink.ignore-null-value' = 'true') */
        SELECT k, ROW(CAST(n AS TINYINT), s) FROM (VALUES ('a', 65, NULL), ('a', NULL, 'x'), ('b', NULL, NULL)) AS v (k, n, s)";
    rows(&mut client, partial).await;
    assert_eq!(hbase.run("scan nulls").await.unwrap(), "a\tf:n\tA\na\tf:s\tx\n");
}

/// Each change has a flush of its own, and the next follows at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_put_right_after_a_delete_is_visible_and_a_delete_keeps_only_other_columns() {
    let hbase = HBase::shared().await;
    hbase.run("create toggled f").await.unwrap();
    hbase.run("put toggled\ngone\tf:v\tolder\ngone\tf:other\tkept").await.unwrap();
    let mut table = descriptor(&hbase, "toggled");
    table.options.insert("sink.buffer-flush.max-rows".into(), "1".into());
    let schema = with_weight(&sql_type::schema(&table.columns).unwrap());
    let target = SinkDescriptor { table, overwrite: false, static_partition: Default::default() };
    let attempt = Attempt { job: JobId(1), subtask: SubtaskId { vertex: VertexId(0), index: 0 }, number: 0 };
    let connectors = registry(ConnectorsConfig::default()).unwrap();
    let mut writer = sink::open(&connectors, &target, schema.clone(), attempt, 0).await.unwrap();

    let keys: Vec<_> = (100..400).map(|key| key.to_string()).collect();
    let toggles = keys.iter().flat_map(|key| [1, -1, 1].map(|weight| (key.as_str(), weight)));
    for (key, weight) in toggles.chain([("gone", 1), ("gone", -1)]) {
        let key = Arc::new(StringViewArray::from(vec![key])) as ArrayRef;
        let family =
            StructArray::from(vec![(Arc::new(Field::new("v", DataType::Utf8View, true)), key.clone())]);
        let columns = vec![key, Arc::new(family), Arc::new(Int64Array::from(vec![weight]))];
        writer.write(RecordBatch::try_new(schema.clone(), columns).unwrap()).await.unwrap();
    }
    writer.finish().await.unwrap();
    let expected: String = keys.iter().map(|key| format!("{key}\tf:v\t{key}\n")).collect();
    assert_eq!(hbase.run("scan toggled").await.unwrap(), expected + "gone\tf:other\tkept\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inferred_columns_are_strings_or_bytes() {
    let hbase = HBase::shared().await;
    hbase.run("create untyped f,g").await.unwrap();
    hbase.run("put untyped\na\tf:name\tAda\nb\tg:count\t\\x00\\x00\\x00\\x07\nb\tg:\\x01\t?").await.unwrap();
    let mut client = session(&format!("CREATE TABLE untyped WITH ({})", hbase.options("untyped"))).await;
    let declaration = rows(&mut client, "SHOW CREATE TABLE untyped").await;
    assert_contains(
        &declaration,
        &["`rowkey` STRING", "ROW<`name` STRING>", "ROW<`count` BYTES>", "PRIMARY KEY"],
    );
    rows(&mut client, "INSERT INTO untyped (rowkey, g) SELECT 'a', ROW(X'01')").await;
    assert_eq!(rows(&mut client, "SELECT f.name FROM untyped WHERE rowkey = 'a'").await, "Ada");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_checks_the_server_and_shows_a_certificate() {
    let hbase = HBase::shared().await;
    for command in ["create encrypted f", "move hbase:meta 1", "move encrypted 1"] {
        hbase.run(command).await.unwrap();
    }
    let store = |name: &str, file: &str| {
        format!(", 'properties.hbase.rpc.tls.{name}.location' = '{}'", hbase.folder.join(file).display())
    };
    let (trust, key) = (store("truststore", "ca.pem"), store("keystore", "keystore.pem"));
    let script = |more: &str| {
        let more = format!(", 'properties.hbase.client.netty.tls.enabled' = 'true' {more}");
        table(&hbase, "encrypted", "k STRING, f ROW<v STRING>", &more)
            + "INSERT INTO encrypted VALUES ('a', ROW(REPEAT('x', 1000000)));"
    };
    let refused = async |more: &str, reason: &str| {
        let error = super::errors::error_of(&script(more)).await;
        assert_contains(&error, &[reason, "hbase.rpc.tls."]);
    };
    let mut client = session(&script(&format!("{trust} {key}"))).await;
    assert_eq!(rows(&mut client, "SELECT CHAR_LENGTH(f.v) FROM encrypted").await, "1000000");
    refused(&key, "UnknownIssuer").await;
    refused(&trust, "keystore.location").await;
    refused(&store("truststore", "endpoints"), "PEM").await;

    // The certificate does not name this server's host.
    hbase.run("move encrypted 2").await.unwrap();
    refused(&format!("{trust} {key}"), "not valid for name").await;
    let any_host = ", 'properties.hbase.client.netty.tls.verify.server.hostname' = 'false'";
    session(&script(&format!("{trust} {key} {any_host}"))).await;
    refused(&format!("{key} {any_host}"), "UnknownIssuer").await;
}

#[tokio::test]
async fn each_region_is_a_split_with_the_host_of_its_server() {
    let hbase = HBase::shared().await;
    hbase.run("create placed f g p").await.unwrap();
    let table = descriptor(&hbase, "placed");
    let (schema, state) =
        (Arc::new(sql_type::schema(&table.columns).unwrap()), SessionContext::new().state());
    let connectors = registry(ConnectorsConfig::default()).unwrap();
    let provider = connectors.table_provider(&table, schema, &state).await.unwrap();
    let splits = async |filters: &[Expr]| {
        let scan = provider.scan(&state, None, filters, None).await.unwrap();
        let splits = scan.downcast_ref::<ConnectorSourceExec>().unwrap().splits.concat();
        BTreeSet::from_iter(splits.iter().map(|split| format!("{} {}", split.display, split.hosts.concat())))
    };
    hbase.run("move placed 1").await.unwrap();
    let all = ["placed[..g] localhost", "placed[g..p] localhost", "placed[p..] localhost"];
    assert_eq!(splits(&[]).await, all.map(String::from).into());
    hbase.run("move placed 2").await.unwrap();
    assert_eq!(splits(&[col("k").gt_eq(lit("x"))]).await, ["placed[x..] 127.0.0.1".to_owned()].into());
}

/// Describes a table with the columns `k STRING, f ROW<v STRING>`.
fn descriptor(hbase: &HBase, name: &str) -> TableDescriptor {
    let column = |name: &str, data_type: &str| Column {
        name: name.into(),
        data_type: data_type.into(),
        nullable: true,
    };
    let options = [("connector", "hbase-2.2"), ("table-name", name), ("zookeeper.quorum", &hbase.zookeeper)];
    TableDescriptor {
        path: TablePath::of_files(name),
        columns: vec![column("k", "STRING"), column("f", "ROW<v STRING>")],
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: options.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
    }
}

//! Tests what the sink stores, and what it says about rows that cannot be stored.

use mongodb::bson::{Bson, DateTime, doc, oid::ObjectId};
use thalweg_connectors::{ConnectorsConfig, commit::commit_checkpoint};
use thalweg_graph::JobId;
use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure},
    jdbc::commits,
    mongodb::MongoDb,
    wait,
};

use super::{EXACTLY_ONCE, numbers, rows, session, table};

const ID: &str = "65a1b2c3d4e5f60718293a4b";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_become_ids_as_in_flink() {
    let (server, id) = (MongoDb::shared(), ObjectId::parse_str(ID).unwrap());
    server.insert("single", [doc! { "_id": id, "v": 0, "other": true }]).await.unwrap();
    let script = [
        table("single", "_id STRING, v INT, PRIMARY KEY (_id) NOT ENFORCED", ""),
        table("compound", "a INT, b STRING, PRIMARY KEY (b, a) NOT ENFORCED", ""),
        table("sharded", "k INT, s STRING, PRIMARY KEY (k) NOT ENFORCED", "")
            .replace("WITH", "PARTITIONED BY (s) WITH"),
        format!(
            "INSERT INTO single VALUES ('{ID}', 1), ('a', NULL); INSERT INTO compound VALUES (1, '{ID}');"
        ),
        format!(
            "INSERT INTO sharded PARTITION (s = '{ID}') VALUES (1); INSERT INTO sharded VALUES (1, '{ID}')"
        ),
    ];
    session(&script.concat()).await;
    let single = [doc! { "_id": "a", "v": null }, doc! { "_id": id, "v": 1, "other": true }];
    assert_eq!(server.documents("single").await.unwrap(), single);
    let compound = server.documents("compound").await.unwrap();
    assert_eq!(compound, [doc! { "_id": { "b": ID, "a": 1 }, "a": 1, "b": ID }]);
    assert!(compound[0].get_document("_id").unwrap().keys().eq(["b", "a"]));
    assert_eq!(server.documents("sharded").await.unwrap(), [doc! { "_id": 1, "k": 1, "s": id }]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_get_the_types_of_flinks_mapping() {
    let columns = "t TINYINT, f FLOAT, d DECIMAL(5, 2), ts TIMESTAMP(6), m MAP<STRING, ARRAY<BIGINT>>, r STRING, s STRING";
    let insert = format!(
        r#"INSERT INTO typed SELECT CAST(1 AS TINYINT), CAST(0.5 AS FLOAT), -1.50, TIMESTAMP '1969-12-31 23:59:59.9995',
           MAP['$a.b', ARRAY[CAST(2 AS BIGINT)]], '{{"_value": {{"$oid": "{ID}"}}}}', '{{"_value": 5}}'"#
    );
    session(&(table("typed", columns, "") + &insert)).await;
    let mut stored = MongoDb::shared().documents("typed").await.unwrap().remove(0);
    assert!(matches!(stored.remove("_id"), Some(Bson::ObjectId(_))));
    let expected = doc! {
        "t": 1,
        "f": 0.5,
        "d": Bson::Decimal128("-1.50".parse().unwrap()),
        "ts": DateTime::from_millis(-1),
        "m": { "$a.b": [2_i64] },
        "r": ObjectId::parse_str(ID).unwrap(),
        "s": r#"{"_value": 5}"#,
    };
    assert_eq!(stored, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documents_may_have_16_mb_and_flushes_more() {
    let insert = |bytes: u32| {
        format!("INSERT INTO large SELECT n, REPEAT('x', IF(n = 2, {bytes}, 7000000)) FROM numbers")
    };
    let mut client = session(&(table("large", "n BIGINT, s STRING", "") + &numbers(4))).await;
    rows(&mut client, &insert(16_777_000)).await;
    assert_eq!(rows(&mut client, "SELECT COUNT(*), MAX(CHAR_LENGTH(s)) FROM large").await, "4,16777000");
    for bytes in [16_777_300, 17_000_000] {
        assert_contains(&failure(&mut client, &insert(bytes)).await, &["`shop.large`", "(n = 2, s = xxx"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_row_is_shown() {
    let server = MongoDb::shared();
    let validator = doc! { "$jsonSchema": { "properties": { "v": { "minimum": 0 } } } };
    server.command("shop", doc! { "create": "guarded", "validator": validator }).await.unwrap();
    let unique = doc! { "createIndexes": "guarded", "indexes": [{ "name": "by_v", "key": { "v": 1 }, "unique": true }] };
    server.command("shop", unique).await.unwrap();
    let columns = "n BIGINT, v DECIMAL(38, 0), PRIMARY KEY (n) NOT ENFORCED";
    let mut client = session(&(table("guarded", columns, "") + &numbers(1_000))).await;
    let insert = |value: &str, hint: &str| {
        format!("INSERT INTO guarded {hint} SELECT n, CASE WHEN n = 777 THEN {value} ELSE n END FROM numbers")
    };
    for (value, reason) in [
        ("-1", "failed validation in field `v`"),
        ("776", "duplicate key"),
        ("12345678901234567890123456789012345", "field `v` has more than the 34 digits"),
    ] {
        assert_contains(
            &failure(&mut client, &insert(value, "")).await,
            &["`shop.guarded`", reason, "(n = 77"],
        );
    }
    rows(&mut client, &insert("-1", "/*+ OPTIONS('sink.bypass-document-validation' = 'true') */")).await;
    assert_eq!(rows(&mut client, "SELECT COUNT(*), MIN(v) FROM guarded").await, "1000,-1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_cannot_be_written_is_refused_with_advice() {
    for (columns, more, value, advice) in [
        ("_id INT", "", "1", "PRIMARY KEY (_id)"),
        ("k INT, PRIMARY KEY (k) NOT ENFORCED", EXACTLY_ONCE, "1", "`sink.delivery-guarantee`"),
        ("t TIME", "", "TIME '01:00:00'", "STRING or TIMESTAMP"),
        ("m MAP<INT, INT>", "", "MAP[1, 1]", "no strings"),
        ("m MAP<STRING, INT>", "", "MAP[CHR(0), 1]", "NUL"),
        (
            "k TIMESTAMP(6), PRIMARY KEY (k) NOT ENFORCED",
            "",
            "TIMESTAMP '2026-01-01 00:00:00.0001'",
            "TIMESTAMP(3)",
        ),
    ] {
        let script = format!("{} INSERT INTO refused SELECT {value}", table("refused", columns, more));
        assert_contains(&failure(&mut Deployment::Embedded(1).client().await, &script).await, &[advice]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exactly_once_batch_job_writes_nothing_if_a_task_fails() {
    let server = MongoDb::shared();
    let more = format!("{EXACTLY_ONCE}, 'sink.buffer-flush.max-rows' = '1'");
    let mut client = session(&(table("staged", "n BIGINT", &more) + &numbers(30_000))).await;
    let error = failure(&mut client, "INSERT INTO staged SELECT 1 / (30000 - n) FROM numbers").await;
    assert_contains(&error, &["zero"]);
    assert_eq!(server.documents("staged").await.unwrap(), []);
    let both = "EXECUTE STATEMENT SET BEGIN INSERT INTO staged SELECT n FROM numbers;
                INSERT INTO staged SELECT -n FROM numbers WHERE n <= 10; END";
    rows(&mut client, both).await;
    assert_eq!(rows(&mut client, "SELECT COUNT(*), COUNT(DISTINCT n) FROM staged").await, "30010,30010");
    let is_clean = async || Ok(server.collections("thalweg_").await?.is_empty());
    wait::until("the staging collections to be dropped", is_clean).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_staging_collection_that_is_dropped_early_fails_the_commit() {
    let server = MongoDb::shared();
    let uri = format!("mongodb://alice:alice-secret@{}", server.server);
    let options = [("connector", "mongodb"), ("uri", &uri), ("database", "shop"), ("collection", "early")];
    let (sink, job) = (&commits::exactly_once_sink(&options), JobId(rand::random()));
    let connectors = &thalweg_connectors::registry(ConnectorsConfig::default()).unwrap();
    let commit = async |committables| commit_checkpoint(connectors, sink, committables).await;
    let prepared = commits::prepared_checkpoints(connectors, sink, job).await;
    commit(&prepared[..1]).await.unwrap();
    let name = &server.collections(&format!("thalweg_{job}")).await.unwrap()[0];
    server.command("shop", doc! { "drop": name }).await.unwrap();

    commit(&prepared[..1]).await.unwrap();
    assert_contains(&commit(&prepared[1..2]).await.unwrap_err().to_string(), &[name, "is gone"]);
    server.command("shop", doc! { "create": name }).await.unwrap();
    commit(&prepared[1..2]).await.unwrap();
    server.command("shop", doc! { "drop": name }).await.unwrap();
    assert_eq!(server.documents("early").await.unwrap().len(), 1);
}

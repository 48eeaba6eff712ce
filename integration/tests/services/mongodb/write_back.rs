//! Tests that upserts and copies keep the ids, types and fields that SQL does not see.

use mongodb::bson::{Binary, Bson, bson, doc, oid::ObjectId, spec::BinarySubtype};
use thalweg_integration::{
    expect::{assert_contains, failure},
    jdbc::warnings,
    mongodb::MongoDb,
};

use super::{EXACTLY_ONCE, numbers, rows, session, table};

const ID: &str = "65a1b2c3d4e5f60718293a4b";

fn uuid() -> Bson {
    Bson::Binary(Binary { subtype: BinarySubtype::Uuid, bytes: b"0123456789abcdef".to_vec() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upsert_finds_an_id_of_another_bson_type() {
    let server = MongoDb::shared();
    for (name, sql_type, id) in [
        ("uuid_id", "BYTES", uuid()),
        ("hex_id", "STRING", bson!(ID)),
        ("row_id", "ROW<a STRING, b BYTES, c BIGINT>", bson!({ "a": ObjectId::new(), "b": uuid(), "c": 1 })),
    ] {
        server.insert(name, [doc! { "_id": &id, "n": 1 }]).await.unwrap();
        for columns in [format!("_id {sql_type}, n INT, PRIMARY KEY (_id) NOT ENFORCED"), String::new()] {
            session(&format!(
                "{} INSERT INTO {name} SELECT _id, n + 1 FROM {name}",
                table(name, &columns, "")
            ))
            .await;
        }
        assert_eq!(server.documents(name).await.unwrap(), [doc! { "_id": id, "n": 3 }]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upsert_keeps_undeclared_nested_fields() {
    let server = MongoDb::shared();
    let old =
        [doc! { "_id": 1, "a": { "zip": 5, "b.c": { "x": "", "y": 2 } } }, doc! { "_id": 2, "a": null }];
    server.insert("homes", old).await.unwrap();
    let homes = table("homes", "_id BIGINT, a ROW<`b.c` ROW<x STRING>>, PRIMARY KEY (_id) NOT ENFORCED", "");
    session(&format!("{homes} {} INSERT INTO homes SELECT n, ROW(ROW('$x')) FROM numbers", numbers(3))).await;
    let expected = [
        doc! { "_id": 1, "a": { "zip": 5, "b.c": { "x": "$x", "y": 2 } } },
        doc! { "_id": 2, "a": { "b.c": { "x": "$x" } } },
        doc! { "_id": 3_i64, "a": { "b.c": { "x": "$x" } } },
    ];
    assert_eq!(server.documents("homes").await.unwrap(), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_keeps_every_value_or_fails() {
    let server = MongoDb::shared();
    let first = doc! { "_id": ID, "n": 1, "items": [{ "of": ObjectId::new() }], "a.b": uuid() };
    server.insert("sampled", [first.clone()]).await.unwrap();
    let mut client = session(&table("sampled", "", "")).await;
    let copy = "INSERT INTO sampled /*+ OPTIONS('collection' = 'sampled_copy') */ SELECT * FROM sampled";
    rows(&mut client, copy).await;
    assert_eq!(server.documents("sampled_copy").await.unwrap(), [first]);
    for (later, advice) in [
        (doc! { "_id": "z", "extra": 1 }, "`infer.sample-size`"),
        (doc! { "_id": "y", "items": [{ "of": ID }] }, "`bson.string-fields`"),
        (doc! { "_id": "x", "items": [{ "of": Bson::Symbol("a".into()) }] }, "`extended-json`"),
    ] {
        server.insert("sampled", [later]).await.unwrap();
        assert_contains(&failure(&mut client, copy).await, &[advice, "`on-data-loss`"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inferred_columns_that_are_not_listed_stay() {
    let server = MongoDb::shared();
    server.insert("partly", [doc! { "_id": 1, "a": 1, "b": 1 }]).await.unwrap();
    let inserts = "INSERT INTO partly (_id, a) VALUES (1, 2); INSERT INTO partly (b) VALUES (3)";
    session(&(table("partly", "", "") + inserts)).await;
    let mut stored = server.documents("partly").await.unwrap();
    assert!(matches!(stored[1].remove("_id"), Some(Bson::ObjectId(_))));
    assert_eq!(stored, [doc! { "_id": 1, "a": 2, "b": 1 }, doc! { "b": 3 }]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_merge_leaves_no_rows() {
    let server = MongoDb::shared();
    let old = [doc! { "_id": 1, "n": 50 }];
    server.insert("undone", old.clone()).await.unwrap();
    let index = doc! { "name": "by_n", "key": { "n": 1 }, "unique": true };
    server.command("shop", doc! { "createIndexes": "undone", "indexes": [index] }).await.unwrap();
    let mut client = session(&(table("undone", "n BIGINT", EXACTLY_ONCE) + &numbers(100))).await;
    assert_contains(
        &failure(&mut client, "INSERT INTO undone SELECT n FROM numbers").await,
        &["duplicate key"],
    );
    assert_eq!(server.documents("undone").await.unwrap(), old);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_through_a_view_or_a_list_is_checked_too() {
    let server = MongoDb::shared();
    let owner = ObjectId::new();
    server.insert("owned", [doc! { "_id": 1_i64, "a": owner }]).await.unwrap();
    let mut client = session(&(table("owned", "", "") + "CREATE VIEW v AS SELECT * FROM owned")).await;
    server.insert("owned", [doc! { "_id": 2_i64, "a": owner, "extra": 1 }]).await.unwrap();
    let target = table("owned_copy", "", "").replace(';', "");
    rows(&mut client, &format!("{target} AS SELECT a AS b FROM v")).await;
    assert_eq!(server.documents("owned_copy").await.unwrap()[1].get("b"), Some(&Bson::ObjectId(owner)));
    let all = "INSERT INTO owned /*+ OPTIONS('collection' = 'owned_copy') */ SELECT * FROM v";
    assert_contains(&failure(&mut client, all).await, &["`extra`", "`on-data-loss`"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_to_a_field_of_another_bson_type_warns() {
    let server = MongoDb::shared();
    server.insert("of_text", [doc! { "_id": 1, "of": ID }]).await.unwrap();
    server.insert("of_ids", [doc! { "_id": 2, "of": ObjectId::new() }]).await.unwrap();
    let ddl = table("of_text", "", "") + &table("of_ids", "", "");
    let messages = warnings(&format!("{ddl} INSERT INTO of_ids SELECT * FROM of_text")).await;
    assert_contains(&messages, &["may change the BSON type of `of`"]);
}

//! Tests inference, nested documents, mixed types, splits and views.

use mongodb::bson::{
    Binary, Bson, DateTime, Document, Regex, Timestamp, bson, doc, oid::ObjectId, spec::BinarySubtype,
};
use thalweg_integration::{
    deployment::{Deployment, Exchange},
    expect::{assert_contains, failure},
    mongodb::MongoDb,
};

use super::{STREAMING, rows, session, table};

const CLUSTER: Deployment = Deployment::Cluster(3, Exchange::Pipelined);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_inferred_table_is_copied_without_change() {
    let regex = Regex { pattern: "^a".try_into().unwrap(), options: "i".try_into().unwrap() };
    let original = doc! {
        "_id": ObjectId::new(),
        "n": 1_i64,
        "at": DateTime::from_millis(-1),
        "address": { "city": "Köln 😀", "points": [{ "x": 0.5 }, null] },
        "a.b": Binary { subtype: BinarySubtype::Generic, bytes: vec![0, 255] },
        "$pattern": regex,
    };
    let server = MongoDb::shared();
    server.insert("nested", [original.clone()]).await.unwrap();
    let mut client = session(&table("nested", "", "")).await;
    let shown = rows(&mut client, "SHOW CREATE TABLE nested").await;
    let address = "`address` ROW<`city` STRING, `points` ARRAY<ROW<`x` DOUBLE>>>";
    assert_contains(&shown, &["`n` BIGINT", "`at` TIMESTAMP_LTZ(3)", address, "PRIMARY KEY (`_id`)"]);
    assert_eq!(
        rows(&mut client, "SELECT address.points[1].x FROM nested WHERE `a.b` = X'00FF'").await,
        "0.5"
    );
    rows(&mut client, "INSERT INTO nested /*+ OPTIONS('collection' = 'copied') */ SELECT * FROM nested")
        .await;
    assert_eq!(server.documents("copied").await.unwrap(), [original]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mixed_types_give_a_message_or_text() {
    let values = [bson!(1), bson!("a"), bson!({ "b": [true] })];
    let documents = values.into_iter().zip(1..).map(|(value, id)| doc! { "_id": id, "v": { "w": value } });
    MongoDb::shared().insert("mixed", documents).await.unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    for columns in ["", "v ROW<w INT>"] {
        let error =
            failure(&mut client, &format!("{} SELECT * FROM mixed", table("mixed", columns, ""))).await;
        assert_contains(&error, &["`shop.mixed`", "`_id` 2", "`v.w`", "`mixed-types`"]);
    }
    for (option, expected) in [
        ("text", "1\na\n{\"b\":[true]}"),
        ("extended-json", "{\"_value\": {\"$numberInt\": \"1\"}}\na\n{\"_value\": {\"b\": [true]}}"),
    ] {
        let mut client = session(&table("mixed", "", &format!(", 'mixed-types' = '{option}'"))).await;
        assert_eq!(rows(&mut client, "SELECT v.w FROM mixed ORDER BY _id").await, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_deepest_type_travels_between_workers() {
    let nested = |levels| (0..levels).fold(bson!(7), |inner, _| bson!({ "k": inner }));
    let document = doc! { "m": nested(10), "r": nested(20), "deeper": nested(21) };
    MongoDb::shared().insert("deep", [document]).await.unwrap();
    let column = |start: &str, levels| format!("{}INT{}", start.repeat(levels), ">".repeat(levels));
    let maps = |levels| format!("m {}", column("MAP<STRING, ", levels));
    let mut client = CLUSTER.client().await;
    let deepest = table("deep", &format!("{}, r {}", maps(10), column("ROW<k ", 20)), "");
    let read = rows(&mut client, &format!("{deepest} SELECT * FROM deep ORDER BY RAND()")).await;
    assert_eq!((read.matches('}').count(), read.matches('7').count()), (30, 2), "{read}");
    for columns in [maps(11), String::new()] {
        let script = format!("DROP TABLE IF EXISTS deep; {} SELECT * FROM deep", table("deep", &columns, ""));
        assert_contains(&failure(&mut client, &script).await, &["deeper than 20 levels", "`mixed-types`"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn splits_cover_ids_of_all_types() {
    let of_each_type = (0..150).flat_map(|n: i32| {
        [
            bson!(n),
            bson!(f64::from(n) + 0.5),
            bson!(format!("$a{n}")),
            bson!(format!("B{n}")),
            bson!({ "k": n }),
            bson!(ObjectId::new()),
            bson!(DateTime::from_millis(n.into())),
            bson!(Timestamp { time: 1, increment: n as u32 }),
        ]
    });
    let special =
        [Bson::MinKey, Bson::MaxKey, Bson::Null, bson!(f64::NAN), bson!(true), bson!("x".repeat(9_000))];
    let ids: Vec<Bson> = of_each_type.chain(special).collect();
    let server = MongoDb::shared();
    for create in [
        doc! { "create": "ids" },
        doc! { "create": "collated_ids", "collation": { "locale": "en", "numericOrdering": true } },
        doc! { "create": "clustered_ids", "clusteredIndex": { "key": { "_id": 1 }, "unique": true } },
    ] {
        let name = create.get_str("create").unwrap().to_owned();
        server.command("shop", create).await.unwrap();
        server.insert(&name, ids.iter().zip(1..).map(|(id, n)| doc! { "_id": id, "n": n })).await.unwrap();
        let mut client = CLUSTER.client().await;
        rows(&mut client, &table(&name, "n INT", ", 'scan.partition.record-size' = '40'")).await;
        let totals = format!("SELECT COUNT(*), COUNT(DISTINCT n) FROM {name}");
        for mode in ["", STREAMING] {
            assert_eq!(rows(&mut client, &format!("{mode} {totals}")).await, "1206,1206", "{name}");
        }
    }
    // Each split is one query in the index of `_id`.
    let usage = server.aggregate("ids", vec![doc! { "$indexStats": {} }]).await.unwrap();
    assert!(usage[0].get_document("accesses").unwrap().get_i64("ops").unwrap() > 50, "{usage:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_is_read_and_a_missing_collection_is_not() {
    let server = MongoDb::shared();
    server.insert("listed", [doc! { "_id": 1, "tags": ["a", "b", "c"] }]).await.unwrap();
    let view = doc! { "create": "unwound", "viewOn": "listed", "pipeline": [{ "$unwind": "$tags" }] };
    server.command("shop", view).await.unwrap();
    let mut client = session(&table("unwound", "", ", 'scan.fetch-size' = '1'")).await;
    for mode in ["", STREAMING] {
        assert_eq!(
            rows(&mut client, &format!("{mode} SELECT * FROM unwound WHERE tags > 'a' ORDER BY tags")).await,
            "1,b\n1,c"
        );
    }
    let error = failure(&mut client, &format!("{} SELECT * FROM absent", table("absent", "n INT", ""))).await;
    assert_contains(&error, &["`shop.absent`", "does not exist"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn splits_read_at_one_cluster_time() {
    let server = MongoDb::shared();
    let accounts = server.database("bank").await.unwrap().collection::<Document>("accounts");
    accounts.insert_many((0..100).map(|n| doc! { "n": n })).await.unwrap();
    server.command("bank", doc! { "profile": 2 }).await.unwrap();
    let ddl = table("accounts", "n INT", ", 'scan.partition.record-size' = '20'").replace("'shop'", "'bank'");
    assert_eq!(rows(&mut session(&ddl).await, "SELECT SUM(n) FROM accounts").await, "4950");
    let splits = doc! { "command.find": "accounts", "command.sort._id": 1 };
    let times =
        doc! { "distinct": "system.profile", "key": "command.readConcern.atClusterTime", "query": splits };
    assert_eq!(server.command("bank", times).await.unwrap().get_array("values").unwrap().len(), 1);
}

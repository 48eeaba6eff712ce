//! Tests that pushed filters and lookups find the same rows as the engine, and that they use indexes.

use mongodb::bson::{Binary, Bson, DateTime, Timestamp, bson, doc, oid::ObjectId, spec::BinarySubtype};
use thalweg_integration::mongodb::MongoDb;

use super::{STREAMING, rows, session, table};

const ID: &str = "65a1b2c3d4e5f60718293a4b";

/// Stores each value in a document of its own, beside a null, an undefined and a missing one. Then compares
/// the column with each literal in each way, with and without pushdown, and looks each literal up.
async fn compare(name: &str, (column, sql_type): (&str, &str), more: &str, values: Bson, literals: &[&str]) {
    let values = values.as_array().unwrap().iter().chain(&[Bson::Null, Bson::Undefined]);
    let documents = values.zip(1..).map(|(value, id)| doc! { "_id": id, column: value });
    let documents: Vec<_> = documents.chain([doc! { "_id": 0 }]).collect();
    MongoDb::shared().insert(name, documents).await.unwrap();
    let mut client = session(&table(name, &format!("_id INT, `{column}` {sql_type}"), more)).await;
    let literals: Vec<_> = literals.iter().map(|literal| format!("CAST({literal} AS {sql_type})")).collect();
    let mut tests = vec!["IS NULL".to_owned(), "IS NOT NULL".to_owned()];
    for literal in &literals {
        tests.extend(["=", "<>", "<", ">="].map(|operator| format!("{operator} {literal}")));
    }
    if let [first, .., last] = &literals[..] {
        let list = literals.join(", ");
        tests.extend([
            format!("IN ({list})"),
            format!("NOT IN ({list})"),
            format!("> {first}"),
            format!("<= {last}"),
        ]);
    }
    if sql_type == "STRING" {
        tests.extend(["LIKE 'a%'", "LIKE '6%'", "LIKE '{%'"].map(str::to_owned));
    }
    // The values of a select list are never pushed down.
    let flags: Vec<_> = tests.iter().map(|test| format!("`{column}` {test}")).collect();
    let all = rows(&mut client, &format!("SELECT _id, {} FROM {name} ORDER BY _id", flags.join(", "))).await;
    let all: Vec<Vec<&str>> = all.lines().map(|line| line.split(',').collect()).collect();
    let passing = |test: usize| {
        let passing = all.iter().filter(|row| row[test + 1].eq_ignore_ascii_case("true"));
        passing.map(|row| row[0]).collect::<Vec<_>>().join("\n")
    };
    assert!(!passing(0).is_empty() && !passing(1).is_empty(), "{all:?}");
    for (test, filter) in flags.iter().enumerate() {
        let pushed = rows(&mut client, &format!("SELECT _id FROM {name} WHERE {filter} ORDER BY _id")).await;
        assert_eq!(pushed, passing(test), "{name}: {filter}");
    }
    for (position, literal) in literals.iter().enumerate().filter(|_| column == "v") {
        let lookup = format!(
            "{STREAMING} SELECT t._id FROM (SELECT CASE WHEN n > 0 THEN {literal} END AS k, PROCTIME() AS pt FROM one) AS o
             JOIN {name} FOR SYSTEM_TIME AS OF o.pt AS t ON t.v = o.k"
        );
        let one = "CREATE TABLE IF NOT EXISTS one (n INT) WITH ('connector' = 'datagen',
            'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '1');";
        let found = rows(&mut client, &format!("{one} {lookup}")).await;
        assert_eq!(found, passing(2 + 4 * position), "{name}: lookup of {literal}");
    }
}

fn decimal(text: &str) -> Bson {
    Bson::Decimal128(text.parse().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn numbers_of_all_types_are_found_as_they_are_read() {
    let large = (1_i64 << 53) + 1;
    let integers = bson!([5, 5_i64, 5.0, decimal("5.00"), -0.0, large, large - 1]);
    compare("integers", ("v", "BIGINT"), "", integers, &["0", "5", "9007199254740993"]).await;
    let floats = bson!([0.1, decimal("0.1"), f64::NAN, decimal("NaN"), f64::INFINITY, -0.0, large, 0]);
    let literals = ["'0'", "'0.1'", "'NaN'", "'9007199254740992'", "'Infinity'"];
    compare("doubles", ("v", "DOUBLE"), "", floats.clone(), &literals).await;
    compare("floats", ("v", "FLOAT"), "", floats, &literals[..3]).await;
    let rounded = bson!([decimal("1.005"), 1.014, 1, decimal("NaN"), decimal("-1.005"), 0.1]);
    compare("cents", ("v", "DECIMAL(5, 2)"), "", rounded.clone(), &["'-1.01'", "'1.00'", "'1.01'"]).await;
    compare("fine", ("v", "DECIMAL(38, 30)"), "", rounded, &["'0.1'"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn times_and_bytes_are_found_as_they_are_read() {
    let times =
        bson!([DateTime::from_millis(-1), DateTime::from_millis(1_000), Timestamp { time: 1, increment: 9 }]);
    let literals = ["'1969-12-31 23:59:59.9995'", "'1970-01-01 00:00:01'"];
    compare("times", ("v", "TIMESTAMP(6)"), "", times.clone(), &literals).await;
    compare("days", ("v", "DATE"), "", times, &["'1969-12-31'", "'1970-01-01'"]).await;
    let bytes =
        [BinarySubtype::Generic, BinarySubtype::Uuid].map(|subtype| Binary { subtype, bytes: vec![7; 16] });
    compare("uuids", ("v", "BYTES"), "", bson!(bytes.to_vec()), &[&format!("X'{}'", "07".repeat(16))]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strings_are_found_among_object_ids_other_types_and_collations() {
    let id = ObjectId::parse_str(ID).unwrap();
    let texts =
        bson!(["a", "A", "ab", "é", "", ID, id, ID.to_uppercase(), Bson::Symbol("a".into()), Bson::MinKey]);
    let literals = ["'a'", &format!("'{ID}'"), r#"'{"_value": {"$minKey": 1}}'"#, "'B'"];
    compare("texts", ("v", "STRING"), "", texts.clone(), &literals).await;
    let create = doc! { "create": "collated", "collation": { "locale": "en", "strength": 1 } };
    MongoDb::shared().command("shop", create).await.unwrap();
    compare("collated", ("v", "STRING"), "", texts, &literals).await;
    let mixed = bson!(["a", "5", 5, ["a"], [null], [], true, { "$gt": 1 }]);
    let literals = ["'5'", "'[\"a\"]'", "'a'", "'true'"];
    compare("anything", ("v", "STRING"), ", 'mixed-types' = 'text'", mixed, &literals).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn arrays_and_odd_names_lose_no_row() {
    compare("arrays", ("v", "ARRAY<INT>"), "", bson!([[], [null], [1, null], [1]]), &[]).await;
    compare("dotted", ("a.b", "INT"), "", bson!([1, 2]), &["1"]).await;
    compare("dollars", ("$where", "INT"), "", bson!([1, 2]), &["1"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn filters_and_lookups_read_only_what_an_index_finds() {
    let server = MongoDb::shared();
    let database = server.database("profiled").await.unwrap();
    let document = |n: i32| doc! { "n": n, "s": format!("s{n}"), "at": DateTime::from_millis(n.into()) };
    let ids =
        database.collection("indexed").insert_many((0..2_000).map(document)).await.unwrap().inserted_ids;
    let indexes = ["n", "s", "at"].map(|name| doc! { "name": name, "key": { name: 1 } });
    database.run_command(doc! { "createIndexes": "indexed", "indexes": indexes.to_vec() }).await.unwrap();
    let ddl = table(
        "indexed",
        "_id STRING, n BIGINT, s STRING, `at` TIMESTAMP(3)",
        ", 'scan.partition.size' = '1kb'",
    );
    let mut client = session(&(ddl.replace("'shop'", "'profiled'") + &super::numbers(3))).await;
    database.run_command(doc! { "profile": 2 }).await.unwrap();
    let id = ids[&7].as_object_id().unwrap();
    for (filter, count) in [
        (format!("_id = '{id}'"), "1"),
        ("n BETWEEN 5 AND 7".to_owned(), "3"),
        ("s LIKE 's199%' OR n = 0".to_owned(), "12"),
        ("s > 's998'".to_owned(), "1"),
        ("`at` < TIMESTAMP '1970-01-01 00:00:00.002'".to_owned(), "2"),
    ] {
        assert_eq!(rows(&mut client, &format!("SELECT COUNT(*) FROM indexed WHERE {filter}")).await, count);
    }
    let lookup =
        "SELECT COUNT(s) FROM numbers AS o JOIN indexed FOR SYSTEM_TIME AS OF o.pt AS t ON t.n = o.n";
    assert_eq!(rows(&mut client, &format!("{STREAMING} {lookup}")).await, "3");
    let profile = database.collection::<mongodb::bson::Document>("system.profile");
    let finds = |more: Bson| doc! { "command.find": "indexed", "command.filter": { "$exists": true }, "docsExamined": more };
    assert!((6..9).contains(&profile.count_documents(finds(bson!({ "$lte": 20 }))).await.unwrap()));
    assert_eq!(profile.find_one(finds(bson!({ "$gt": 20 }))).await.unwrap(), None);
}

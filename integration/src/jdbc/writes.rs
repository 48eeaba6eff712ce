//! Tests of batch jobs that write exactly once or overwrite.

use std::collections::BTreeSet;

use thalweg::Client;

use super::database::{Database, EXACTLY_ONCE, numbers, rows, submit};
use crate::{
    deployment::{Deployment, Exchange},
    expect::{assert_contains, failure},
};

const CLUSTER: Deployment = Deployment::Cluster(2, Exchange::Blocking);

/// Runs a job, and checks that it leaves no staging table. Returns its error, if it fails.
async fn run_job(database: &dyn Database, client: &mut Client, statement: &str) -> Option<String> {
    let job = submit(client, statement).await;
    let ended = client.wait(job).await;
    database.wait_until_clean(job).await;
    ended.err().map(|error| format!("{error:#}"))
}

/// No value is truncated, neither in the table nor on its way through a staging table.
pub async fn a_value_that_is_too_long_is_shown_with_its_row(database: &dyn Database) {
    database.run("CREATE TABLE shared_narrow (id BIGINT PRIMARY KEY, word VARCHAR(4))").await;
    for key in ["", ", PRIMARY KEY (id) NOT ENFORCED"] {
        for guarantee in ["", EXACTLY_ONCE] {
            let script = format!(
                "{} {} INSERT INTO t SELECT n, CASE WHEN n = 777 THEN 'longer' ELSE 'ok' END FROM numbers",
                database.declare("t", &format!("id BIGINT, word STRING {key}"), "shared_narrow", guarantee),
                numbers(1_000, "")
            );
            let error = failure(&mut Deployment::Embedded(1).client().await, &script).await;
            assert_contains(&error, &["`shared_narrow`", "too long", "(id = 777, word = longer)"]);
            assert!(!error.contains("'c1'"), "{error}");
            assert_eq!(database.run("SELECT COUNT(*) FROM shared_narrow WHERE id = 777").await, "0");
        }
    }
}

/// Fails a job in a task and in its commit, and then writes into one table from two sinks.
pub async fn a_batch_job_writes_all_or_nothing(database: &dyn Database) {
    database.run("CREATE TABLE shared_batch (n BIGINT, CHECK (n <> 40000))").await;
    let mut client = CLUSTER.client().await;
    rows(&mut client, &(database.declare("t", "", "shared_batch", EXACTLY_ONCE) + &numbers(30_000, "")))
        .await;
    for (query, expected) in [("1 / (30000 - n)", "zero"), ("n + 10000", "shared_batch")] {
        let error =
            run_job(database, &mut client, &format!("INSERT INTO t SELECT {query} FROM numbers")).await;
        assert_contains(&error.unwrap(), &[expected]);
        assert_eq!(database.run("SELECT COUNT(*) FROM shared_batch").await, "0");
    }
    let both = "EXECUTE STATEMENT SET BEGIN INSERT INTO t SELECT n FROM numbers;
                INSERT INTO t SELECT -n FROM numbers; INSERT INTO t SELECT n FROM numbers WHERE n < 0; END";
    assert_eq!(run_job(database, &mut client, both).await, None);
    assert_eq!(
        database.run("SELECT COUNT(*), COUNT(DISTINCT n), SUM(n) FROM shared_batch").await,
        "60000,60000,0"
    );
}

/// Overwrites a table from itself while it is read, with rows that it refuses, and with no rows.
pub async fn readers_see_an_overwrite_all_at_once(database: &dyn Database) {
    const TOTALS: &str = "SELECT COUNT(*), MIN(v), MAX(v) FROM shared_replaced";
    database.run("CREATE TABLE shared_replaced (n BIGINT PRIMARY KEY, v INT, CHECK (v < 3))").await;
    let mut client = CLUSTER.client().await;
    let table = database.declare("t", "", "shared_replaced", "");
    rows(&mut client, &format!("{table} {} INSERT INTO t SELECT n, 1 FROM numbers", numbers(30_000, "")))
        .await;

    let mut seen = BTreeSet::new();
    let watch = async {
        loop {
            seen.insert(database.run(TOTALS).await);
        }
    };
    tokio::select! {
        error = run_job(database, &mut client, "INSERT OVERWRITE t SELECT n, 2 FROM t WHERE n > 100") => {
            assert_eq!(error, None);
        }
        () = watch => {}
    }
    seen.insert(database.run(TOTALS).await);
    assert_eq!(Vec::from_iter(seen), ["29900,2,2", "30000,1,1"]);

    assert!(run_job(database, &mut client, "INSERT OVERWRITE t SELECT n, 3 FROM t").await.is_some());
    assert_eq!(database.run(TOTALS).await, "29900,2,2");
    assert_eq!(run_job(database, &mut client, "INSERT OVERWRITE t SELECT * FROM t WHERE FALSE").await, None);
    assert_eq!(database.run(TOTALS).await, "0,NULL,NULL");
}

/// Inserts numbers into an inferred `DECIMAL(6, 2)`.
pub async fn a_number_that_is_too_large_is_not_stored_as_null(database: &dyn Database) {
    database.run("CREATE TABLE shared_amounts (amount DECIMAL(6, 2))").await;
    let mut client = Deployment::Embedded(1).client().await;
    let insert = "INSERT INTO t VALUES (9999.991), (CAST(NULL AS DECIMAL(7, 3)))";
    rows(&mut client, &(database.declare("t", "", "shared_amounts", "") + insert)).await;
    for insert in ["INSERT INTO t VALUES (19999.98)", "INSERT INTO t SELECT a * 2 FROM t AS s (a)"] {
        assert_contains(&failure(&mut client, insert).await, &["DECIMAL(6, 2)", "cannot hold 19999.98"]);
    }
    assert_eq!(database.run("SELECT COUNT(*), COUNT(amount) FROM shared_amounts").await, "2,1");
}

//! Tests that a streaming job loses no rows when PostgreSQL restarts.

use std::time::Duration;

use thalweg_integration::{deployment::Deployment, postgres::Postgres};

use super::{STREAMING, numbers, table_on};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_outlives_the_restart_of_its_database() {
    let postgres = Postgres::start().unwrap();
    let ddl = "CREATE TABLE rates (k bigint PRIMARY KEY, rate int); INSERT INTO rates SELECT n, n * 10 FROM generate_series(0, 99) AS n;
        CREATE TABLE priced (n bigint PRIMARY KEY, rate int)";
    postgres.sql(ddl).await.unwrap();
    let mut client = Deployment::Embedded(2).client().await;
    let script = format!(
        "{STREAMING} {} {} {} INSERT INTO priced SELECT n, rate FROM (SELECT n, n % 100 AS k, pt FROM numbers) AS o
         JOIN rates FOR SYSTEM_TIME AS OF o.pt AS r ON r.k = o.k",
        numbers(6_000, ", 'rows-per-second' = '2000'"),
        table_on(&postgres, "rates", "k BIGINT, rate INT", ""),
        table_on(&postgres, "priced", "n BIGINT, rate INT, PRIMARY KEY (n) NOT ENFORCED", ", 'sink.buffer-flush.interval' = '100 ms'")
    );
    let restart = async {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
        while postgres.sql("SELECT count(*) FROM priced").await.unwrap() == "0" {
            assert!(tokio::time::Instant::now() < deadline, "timed out waiting for the first row");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        tokio::task::block_in_place(|| {
            postgres.stop().unwrap();
            postgres.restart().unwrap();
        });
    };
    let (written, ()) = tokio::join!(client.sql(&script), restart);
    written.unwrap();
    let rows = postgres.sql("SELECT count(*), sum(n), sum(rate) FROM priced").await.unwrap();
    let (n, rate) = (1..=6_000u64).fold((0, 0), |(n, rate), next| (n + next, rate + next % 100 * 10));
    assert_eq!(rows, format!("6000,{n},{rate}"));
}

//! Tests the `jdbc` connector's errors for schema mismatches, failed connections and rejected rows.

use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure},
    postgres::Postgres,
    wait,
};

use super::{STREAMING, connect, numbers, table};

async fn error_of(script: &str) -> String {
    failure(&mut Deployment::Embedded(1).client().await, script).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schema_mismatch_names_the_table_and_column() {
    Postgres::shared().sql("CREATE TABLE fits (id bigint, name text, at interval)").await.unwrap();
    let read =
        |columns: &str, column: &str| format!("{} SELECT {column} FROM fits", table("fits", columns, ""));
    let error = error_of(&read("id BIGINT, nam STRING", "nam")).await;
    assert!(error.contains("`fits`") && error.contains("no column `nam`; did you mean `name`?"), "{error}");
    let error = error_of(&read("id INT", "id")).await;
    assert!(
        error.contains("column `id`")
            && error.contains("int8 (here BIGINT)")
            && error.contains("read as INT"),
        "{error}"
    );
    let error = error_of(&read("id BIGINT", "id").replace("'fits'", "'nowhere'")).await;
    assert!(error.contains("`nowhere`") && error.contains("does not exist"), "{error}");
    let error = error_of(&read("id TINYINT", "id")).await;
    assert!(error.contains("`id`") && error.contains("SMALLINT"), "{error}");
    let lookup = format!(
        "{STREAMING} {} {} SELECT n FROM numbers JOIN fits FOR SYSTEM_TIME AS OF numbers.pt ON fits.nam = CAST(n AS STRING)",
        numbers(1, ""),
        table("fits", "nam STRING", "")
    );
    let error = error_of(&lookup).await;
    assert!(error.contains("no column `nam`"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_errors_name_their_cause() {
    Postgres::shared().sql("CREATE TABLE closed (id bigint)").await.unwrap();
    let read = format!("{} SELECT * FROM closed", table("closed", "id BIGINT", ""));
    let error = error_of(&read.replace("alice-secret", "guess")).await;
    assert!(
        error.contains("user `alice`") && error.contains("`password`") && !error.contains("guess"),
        "{error}"
    );
    let error = error_of(&read.replace("/shop'", "/shed'")).await;
    assert!(error.contains("\"shed\" does not exist"), "{error}");
    let away = read.replace(&Postgres::shared().server, "127.0.0.1:1");
    let error =
        error_of(&away.replace("'username'", "'connection.max-retry-timeout' = '1 s', 'username'")).await;
    assert!(error.contains("127.0.0.1:1") && error.contains("gave up after 1 s"), "{error}");
    let error = error_of(&read.replace("jdbc:postgresql", "jdbc:db2")).await;
    assert!(error.contains("`db2` databases"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_row_that_the_database_refuses_is_shown() {
    Postgres::shared()
        .sql("CREATE TABLE narrow (id bigint CHECK (id <> 77), word varchar(4))")
        .await
        .unwrap();
    let ddl = table("narrow", "id BIGINT, word STRING", "");
    let error = error_of(&format!(
        "{ddl} {} INSERT INTO narrow SELECT n, CAST(n * 10 AS STRING) FROM numbers WHERE n > 77",
        numbers(1_200, "")
    ))
    .await;
    assert!(
        error.contains("`narrow`")
            && error.contains("column `word`: value too long")
            && error.contains("(id = 1000, word = 10000)"),
        "{error}"
    );
    let error =
        error_of(&format!("{ddl} {} INSERT INTO narrow SELECT n, 'x' FROM numbers", numbers(100, ""))).await;
    assert!(error.contains("narrow_id_check") && error.contains("id = 77"), "{error}");
    let error = error_of(&format!(
        "{STREAMING} {ddl} {} INSERT INTO narrow SELECT COUNT(*), 'x' FROM numbers GROUP BY n % 3",
        numbers(10, "")
    ))
    .await;
    assert!(error.contains("accepts only inserts"), "{error}");
    let keyed = table("narrow", "id BIGINT, word STRING, PRIMARY KEY (id) NOT ENFORCED", "");
    let error = error_of(&format!("{keyed} INSERT INTO narrow VALUES (1, 'x')")).await;
    assert!(error.contains("ON CONFLICT"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_column_that_is_altered_between_two_splits_is_named() {
    let (postgres, other) = (Postgres::shared(), connect().await);
    let ddl = "CREATE TABLE shifting AS SELECT n AS id, n FROM generate_series(1, 2) AS n;
        CREATE ROLE held_back LOGIN PASSWORD 'alice-secret'; GRANT SELECT ON shifting TO held_back;
        ALTER TABLE shifting ENABLE ROW LEVEL SECURITY;
        CREATE POLICY gated ON shifting USING (pg_advisory_xact_lock_shared(3) IS NOT NULL)";
    postgres.sql(ddl).await.unwrap();
    other.batch_execute("SELECT pg_advisory_lock(3)").await.unwrap();
    let splits = ", 'scan.partition.column' = 'id', 'scan.partition.num' = '2',
        'scan.partition.lower-bound' = '1', 'scan.partition.upper-bound' = '2'";
    let script = table("shifting", "n INT", splits).replace("'alice'", "'held_back'")
        + STREAMING
        + "SELECT n FROM shifting";
    let waits = async |condition: &str| {
        let query =
            format!("SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND {condition}");
        wait::until(condition, async || Ok(!postgres.sql(&query).await?.is_empty())).await.unwrap();
    };
    let alter = async {
        waits("usename = 'held_back'").await;
        let release = async {
            waits("query LIKE 'ALTER TABLE shifting%'").await;
            other.batch_execute("SELECT pg_advisory_unlock(3)").await.unwrap();
        };
        tokio::join!(postgres.sql("ALTER TABLE shifting ALTER n TYPE float4"), release).0.unwrap();
    };
    assert_contains(&tokio::join!(error_of(&script), alter).0, &["column `n` of `shifting`", "float4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_of_a_table_whose_inference_has_failed_names_the_cause() {
    let declared = table("unreached", "", "").replace("()", "");
    for (right, wrong, expected) in
        [("alice-secret", "other", "may not log in"), ("'username'", "'user'", "did you mean `username`")]
    {
        let script = declared.replace(right, wrong) + "SELECT * FROM unreached";
        assert_contains(&failure(&mut Deployment::Embedded(1).client().await, &script).await, &[expected]);
    }
}

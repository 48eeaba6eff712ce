//! Tests the `jdbc` connector's errors for schema mismatches, failed connections and rejected rows.

use thalweg_integration::{deployment::Deployment, expect::failure, postgres::Postgres};

use super::{STREAMING, numbers, table};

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
    let error = error_of(&read.replace("jdbc:postgresql", "jdbc:mysql")).await;
    assert!(error.contains("`mysql` databases"), "{error}");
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
            && error.contains("too long")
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

//! Tests writes under constraints and row security.

use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure},
    postgres::Postgres,
};

use super::table;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_that_may_not_delete_does_not_append() {
    let postgres = Postgres::shared();
    let ddl = "CREATE USER reloader PASSWORD 'alice-secret'; CREATE SCHEMA AUTHORIZATION reloader;
        CREATE TABLE row_secured (a int); INSERT INTO row_secured VALUES (1); GRANT ALL ON row_secured TO reloader;
        ALTER TABLE row_secured ENABLE ROW LEVEL SECURITY";
    postgres.sql(ddl).await.unwrap();
    let script = table("row_secured", "a INT", "").replace("'alice'", "'reloader'")
        + "INSERT OVERWRITE row_secured VALUES (2)";
    for policy in ["adds ON row_secured FOR INSERT WITH CHECK", "reads ON row_secured FOR SELECT USING"] {
        postgres.sql(&format!("CREATE POLICY {policy} (true)")).await.unwrap();
        let error = failure(&mut Deployment::Embedded(1).client().await, &script).await;
        assert_contains(&error, &["row security"]);
        assert_eq!(postgres.sql("SELECT a FROM row_secured").await.unwrap(), "1");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_takes_a_deferrable_key() {
    let postgres = Postgres::shared();
    let ddl = "CREATE TABLE deferred_key (k int PRIMARY KEY DEFERRABLE, v int UNIQUE, note text);
        INSERT INTO deferred_key VALUES (1, 1), (2, 2)";
    postgres.sql(ddl).await.unwrap();
    let script = table("deferred_key", "k INT, v INT, PRIMARY KEY (k) NOT ENFORCED", "")
        + "INSERT OVERWRITE deferred_key VALUES (1, 2), (2, 1)";
    Deployment::Embedded(1).client().await.sql(&script).await.unwrap();
    assert_eq!(postgres.sql("SELECT v FROM deferred_key ORDER BY k").await.unwrap(), "2\n1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_needs_no_privilege_on_a_referring_table() {
    let postgres = Postgres::shared();
    let ddl = "CREATE USER outsider PASSWORD 'alice-secret'; CREATE SCHEMA AUTHORIZATION outsider;
        CREATE TABLE referred (k int PRIMARY KEY); INSERT INTO referred VALUES (1); GRANT ALL ON referred TO outsider;
        CREATE TABLE unreadable_child (k int REFERENCES referred ON DELETE CASCADE)";
    postgres.sql(ddl).await.unwrap();
    let script = table("referred", "k INT", "").replace("'alice'", "'outsider'")
        + "INSERT OVERWRITE referred VALUES (2)";
    Deployment::Embedded(1).client().await.sql(&script).await.unwrap();
    assert_eq!(postgres.sql("SELECT k FROM referred").await.unwrap(), "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_leaves_no_old_row_in_an_inheriting_table() {
    let postgres = Postgres::shared();
    let ddl = "CREATE TABLE all_years (k int PRIMARY KEY, v int, note text);
        CREATE TABLE one_year () INHERITS (all_years); INSERT INTO one_year VALUES (1, 1)";
    postgres.sql(ddl).await.unwrap();
    let script = table("all_years", "k INT, v INT, PRIMARY KEY (k) NOT ENFORCED", "")
        + "INSERT OVERWRITE all_years VALUES (1, 2)";
    Deployment::Embedded(1).client().await.sql(&script).await.unwrap();
    assert_eq!(postgres.sql("SELECT v FROM all_years").await.unwrap(), "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_keeps_the_rows_that_refer_to_a_partition() {
    let postgres = Postgres::shared();
    let ddl = "CREATE TABLE rentals (k int PRIMARY KEY) PARTITION BY RANGE (k);
        CREATE TABLE other_rentals PARTITION OF rentals DEFAULT; INSERT INTO rentals VALUES (1);
        CREATE TABLE rental_fees (k int REFERENCES other_rentals ON DELETE CASCADE);
        INSERT INTO rental_fees VALUES (1)";
    postgres.sql(ddl).await.unwrap();
    let script = table("rentals", "k INT", "") + "INSERT OVERWRITE rentals VALUES (1), (2)";
    Deployment::Embedded(1).client().await.sql(&script).await.unwrap();
    assert_eq!(postgres.sql("SELECT k FROM rental_fees").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_sets_no_foreign_key_to_its_default() {
    let postgres = Postgres::shared();
    let ddl = "CREATE TABLE grades (k int PRIMARY KEY, v int UNIQUE);
        CREATE TABLE graded (reset int DEFAULT 0 REFERENCES grades (v) ON UPDATE SET DEFAULT,
            cascaded int DEFAULT 21 REFERENCES grades (v) ON UPDATE CASCADE);
        INSERT INTO grades VALUES (0, 0), (1, 10), (2, 20); INSERT INTO graded VALUES (10, 20)";
    postgres.sql(ddl).await.unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    let script =
        table("grades", "k INT, v INT", "") + "INSERT OVERWRITE grades VALUES (0, 0), (1, 10), (2, 21)";
    client.sql(&script).await.unwrap();
    let error = failure(&mut client, "INSERT OVERWRITE grades VALUES (0, 0), (1, 11), (2, 21)").await;
    assert_contains(&error, &["its default", "graded"]);
    assert_eq!(postgres.sql("SELECT reset FROM graded").await.unwrap(), "10");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_finds_a_volatile_default_also_behind_a_view() {
    let postgres = Postgres::shared();
    let ddl = "CREATE TABLE desks (k int PRIMARY KEY, v int UNIQUE);
        CREATE VIEW last_desks AS SELECT * FROM desks WHERE k > 9;
        CREATE TABLE clerks (v serial REFERENCES desks (v) ON UPDATE SET DEFAULT ON DELETE SET DEFAULT);
        INSERT INTO desks SELECT n, n FROM generate_series(1, 10) AS n; INSERT INTO clerks VALUES (10)";
    postgres.sql(ddl).await.unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    client.sql(&["desks", "last_desks"].map(|name| table(name, "k INT, v INT", "")).concat()).await.unwrap();
    for statement in [
        "INSERT OVERWRITE desks SELECT k, IF(k = 10, 11, v) FROM desks",
        "INSERT OVERWRITE last_desks VALUES (12, 12)",
    ] {
        assert_contains(&failure(&mut client, statement).await, &["its default", "clerks"]);
        assert_eq!(postgres.sql("SELECT v FROM clerks").await.unwrap(), "10");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwrite_reports_the_reset_of_a_key_within_its_table() {
    let postgres = Postgres::shared();
    let ddl = "CREATE TABLE mentors (k int PRIMARY KEY, v int UNIQUE, note text,
            mentor int REFERENCES mentors (v) ON UPDATE SET NULL);
        INSERT INTO mentors (k, v, mentor) VALUES (1, 10, 10), (2, 20, 10)";
    postgres.sql(ddl).await.unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    client.sql(&table("mentors", "k INT, v INT, mentor INT", "")).await.unwrap();
    client.sql("INSERT OVERWRITE mentors VALUES (1, 11, 11), (2, 20, 11)").await.unwrap();
    let error = failure(&mut client, "INSERT OVERWRITE mentors VALUES (1, 12, 12), (2, 20, 11)").await;
    assert_contains(&error, &["set to NULL", "mentors"]);
    assert_eq!(postgres.sql("SELECT SUM(mentor) FROM mentors").await.unwrap(), "22");
    let script = table("mentors", "k INT, v INT", "") + "INSERT OVERWRITE mentors VALUES (1, 13), (2, 20)";
    assert_contains(&thalweg_integration::jdbc::warnings(&script).await, &["foreign key to itself"]);
}

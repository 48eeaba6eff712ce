//! Tests writes to tables with unique indexes, foreign keys and undeclared columns.

use super::database::{Database, EXACTLY_ONCE, numbers, rows};
use crate::{
    deployment::Deployment,
    expect::{assert_contains, failure},
};

const COLUMNS: &str = "id BIGINT, v BIGINT, PRIMARY KEY (id) NOT ENFORCED";
const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING';";

/// Creates the keys 1 to 3, and a row of `<name>_orders` that refers to the first. Returns the DDL of `t`.
async fn create_users(database: &dyn Database, name: &str, more: &str) -> String {
    let reference = format!("FOREIGN KEY (id) REFERENCES {name} (id) ON DELETE CASCADE");
    for statement in [
        format!("CREATE TABLE {name} (id BIGINT PRIMARY KEY, v BIGINT UNIQUE, note VARCHAR(9))"),
        format!("CREATE TABLE {name}_orders (id BIGINT, {reference})"),
        format!("INSERT INTO {name} VALUES (1, 10, 'a')"),
        format!("INSERT INTO {name} VALUES (2, 20, 'b')"),
        format!("INSERT INTO {name} VALUES (3, 30, 'c')"),
        format!("INSERT INTO {name}_orders VALUES (1)"),
    ] {
        database.run(&statement).await;
    }
    database.declare("t", COLUMNS, name, more)
}

/// Two rows swap their unique values through a third value.
pub async fn changes_keep_their_order(database: &dyn Database) {
    for (name, guarantee) in [("shared_ordered", ""), ("shared_ordered_once", EXACTLY_ONCE)] {
        let ddl = create_users(database, name, guarantee).await;
        let script = format!("{STREAMING} {ddl} INSERT INTO t VALUES (2, 0), (1, 20), (2, 10)");
        rows(&mut Deployment::Embedded(1).client().await, &script).await;
        assert_eq!(database.run(&format!("SELECT v FROM {name} ORDER BY id")).await, "20\n10\n30");
    }
}

/// Deletes and writes one key in separate flushes, while another table refers to it.
pub async fn a_commit_deletes_no_key_that_survives(database: &dyn Database) {
    let options = format!("{EXACTLY_ONCE}, 'sink.buffer-flush.max-rows' = '1'");
    let script = format!(
        "{STREAMING} {} {} INSERT INTO t SELECT 1, COUNT(*) FROM numbers HAVING MOD(COUNT(*), 2) = 1",
        create_users(database, "shared_survivors", &options).await,
        numbers(5, ", 'rows-per-second' = '4'")
    );
    rows(&mut Deployment::Embedded(1).client().await, &script).await;
    assert_eq!(database.run("SELECT * FROM shared_survivors WHERE id = 1").await, "1,5,a");
    assert_eq!(database.run("SELECT * FROM shared_survivors_orders").await, "1");
}

/// Removes a key to which another table refers with a cascade.
pub async fn overwriting_and_truncating_change_no_other_table(database: &dyn Database) {
    let ddl = create_users(database, "shared_reloaded", "").await;
    let mut client = Deployment::Embedded(2).client().await;
    rows(&mut client, &format!("{ddl} INSERT OVERWRITE t VALUES (1, 20), (4, 40)")).await;
    for statement in ["INSERT OVERWRITE t VALUES (4, 41)", "TRUNCATE TABLE t"] {
        let error = failure(&mut client, statement).await.to_lowercase();
        assert_contains(&error, &["foreign key", "shared_reloaded_orders"]);
    }
    let set =
        "EXECUTE STATEMENT SET BEGIN INSERT OVERWRITE t VALUES (1, 1); INSERT INTO t VALUES (2, 2); END";
    assert_contains(&failure(&mut client, set).await, &["same table"]);
    assert_eq!(database.run("SELECT * FROM shared_reloaded ORDER BY id").await, "1,20,a\n4,40,NULL");
    assert_eq!(database.run("SELECT * FROM shared_reloaded_orders").await, "1");
    rows(&mut client, "INSERT OVERWRITE t /*+ OPTIONS('on-data-loss' = 'warn') */ VALUES (4, 41)").await;
    assert_eq!(database.run("SELECT COUNT(*) FROM shared_reloaded_orders").await, "0");
}

/// The foreign key refuses a delete instead of cascading.
pub async fn an_overwrite_keeps_the_keys_that_others_refer_to(database: &dyn Database) {
    database.run("CREATE TABLE shared_parent (id BIGINT PRIMARY KEY, v BIGINT)").await;
    database
        .run("CREATE TABLE shared_child (id BIGINT, FOREIGN KEY (id) REFERENCES shared_parent (id))")
        .await;
    let mut client = Deployment::Embedded(1).client().await;
    let ddl = database.declare("t", COLUMNS, "shared_parent", "");
    rows(&mut client, &format!("{ddl} INSERT INTO t VALUES (1, 1), (2, 2)")).await;
    database.run("INSERT INTO shared_child VALUES (1)").await;
    rows(&mut client, "INSERT OVERWRITE t VALUES (1, 10), (3, 30)").await;
    assert_eq!(database.run("SELECT * FROM shared_parent ORDER BY id").await, "1,10\n3,30");
}

/// Swaps two unique values, which no order of single updates can do.
pub async fn an_overwrite_may_swap_unique_values(database: &dyn Database) {
    database
        .run("CREATE TABLE shared_swapped (id BIGINT PRIMARY KEY, v BIGINT UNIQUE, note VARCHAR(9))")
        .await;
    let script = database.declare("t", COLUMNS, "shared_swapped", "")
        + "INSERT INTO t VALUES (1, 1), (2, 2); INSERT OVERWRITE t VALUES (1, 2), (2, 1)";
    rows(&mut Deployment::Embedded(1).client().await, &script).await;
    assert_eq!(database.run("SELECT v FROM shared_swapped ORDER BY id").await, "2\n1");
}

/// A check refuses the update, and would accept the row without its undeclared column.
pub async fn a_commit_whose_update_is_refused_resets_no_column(database: &dyn Database) {
    let ddl = "CREATE TABLE shared_noted (id BIGINT PRIMARY KEY, v BIGINT, note VARCHAR(9),
        CONSTRAINT noted_check CHECK (v < 3 OR note IS NULL))";
    database.run(ddl).await;
    database.run("INSERT INTO shared_noted VALUES (1, 0, 'a')").await;
    let options = format!("{EXACTLY_ONCE}, 'sink.buffer-flush.max-rows' = '1'");
    let script = format!(
        "{STREAMING} {} {} INSERT INTO t SELECT 1, COUNT(*) FROM numbers HAVING MOD(COUNT(*), 2) = 1",
        database.declare("t", COLUMNS, "shared_noted", &options),
        numbers(3, ", 'rows-per-second' = '1'")
    );
    let error = failure(&mut Deployment::Embedded(1).client().await, &script).await;
    assert_contains(&error.to_lowercase(), &["noted_check"]);
    assert_eq!(database.run("SELECT note FROM shared_noted").await, "a");
}

/// The foreign key refers to the table behind the view.
pub async fn overwriting_a_view_changes_no_other_table(database: &dyn Database) {
    create_users(database, "shared_viewed", "").await;
    database.run("CREATE VIEW shared_view AS SELECT id AS k, v FROM shared_viewed WHERE id > 1").await;
    let mut client = Deployment::Embedded(1).client().await;
    let ddl = database.declare("t", "k BIGINT, v BIGINT", "shared_view", "");
    rows(&mut client, &format!("{ddl} INSERT OVERWRITE t VALUES (4, 40)")).await;
    database.run("INSERT INTO shared_viewed_orders VALUES (4)").await;
    let error = failure(&mut client, "INSERT OVERWRITE t VALUES (5, 50)").await;
    assert_contains(&error, &["foreign key", "shared_viewed_orders"]);
    assert_eq!(database.run("SELECT id FROM shared_viewed_orders ORDER BY id").await, "1\n4");
}

/// The declared key is not the primary key of the table, or there is none.
pub async fn an_overwrite_updates_by_a_nullable_or_undeclared_key(database: &dyn Database) {
    database
        .run("CREATE TABLE shared_natural (id BIGINT PRIMARY KEY, v BIGINT UNIQUE, note VARCHAR(9))")
        .await;
    database.run("INSERT INTO shared_natural VALUES (1, 10, 'a')").await;
    let mut client = Deployment::Embedded(1).client().await;
    let script = format!(
        "{} {} INSERT OVERWRITE keyless VALUES (1, 11); INSERT OVERWRITE t VALUES (2, 11)",
        database.declare("keyless", "id BIGINT, v BIGINT", "shared_natural", ""),
        database.declare("t", "id BIGINT, v BIGINT, PRIMARY KEY (v) NOT ENFORCED", "shared_natural", "")
    );
    rows(&mut client, &script).await;
    assert_eq!(database.run("SELECT * FROM shared_natural").await, "2,11,a");
    database.run("INSERT INTO shared_natural VALUES (3, NULL, 'b')").await;
    rows(&mut client, "INSERT OVERWRITE t VALUES (2, 11)").await;
    assert_eq!(database.run("SELECT id FROM shared_natural").await, "2");
}

/// Changes a unique value to which another table refers with `ON UPDATE SET NULL`.
pub async fn an_overwrite_sets_no_foreign_key_to_null(database: &dyn Database) {
    let ddl = create_users(database, "shared_coded", "").await;
    let reference = "FOREIGN KEY (v) REFERENCES shared_coded (v) ON UPDATE SET NULL";
    database.run(&format!("CREATE TABLE shared_codes (v BIGINT, {reference})")).await;
    database.run("INSERT INTO shared_codes VALUES (10)").await;
    let mut client = Deployment::Embedded(1).client().await;
    rows(&mut client, &format!("{ddl} INSERT OVERWRITE t VALUES (1, 10), (2, 21)")).await;
    let error = failure(&mut client, "INSERT OVERWRITE t VALUES (1, 11)").await;
    assert_contains(&error, &["set to NULL", "shared_codes"]);
    assert_eq!(database.run("SELECT v FROM shared_codes").await, "10");
}

//! Tests writes to tables with unique indexes, foreign keys and undeclared columns.

use super::database::{Database, EXACTLY_ONCE, numbers, rows};
use crate::{
    deployment::Deployment,
    expect::{assert_contains, failure},
};

const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING';";

/// Creates the keys 1 to 3, and a row of `<name>_orders` that refers to the first. Returns the DDL of `t`.
async fn create_users(database: &dyn Database, name: &str, more: &str) -> String {
    let reference = format!("FOREIGN KEY (id) REFERENCES {name} (id) ON DELETE CASCADE");
    for statement in [
        format!("CREATE TABLE {name} (id BIGINT PRIMARY KEY, v BIGINT UNIQUE, note VARCHAR(9))"),
        format!("CREATE TABLE {name}_orders (id BIGINT, {reference})"),
        format!("INSERT INTO {name} VALUES (1, 10, 'a'), (2, 20, 'b'), (3, 30, 'c')"),
        format!("INSERT INTO {name}_orders VALUES (1)"),
    ] {
        database.run(&statement).await;
    }
    database.declare("t", "id BIGINT, v BIGINT, PRIMARY KEY (id) NOT ENFORCED", name, more)
}

pub async fn changes_keep_their_order(database: &dyn Database) {
    for (name, guarantee) in [("shared_ordered", ""), ("shared_ordered_once", EXACTLY_ONCE)] {
        let ddl = create_users(database, name, guarantee).await;
        let script = format!("{STREAMING} {ddl} INSERT INTO t VALUES (2, 0), (1, 20), (2, 10)");
        rows(&mut Deployment::Embedded(1).client().await, &script).await;
        assert_eq!(database.run(&format!("SELECT v FROM {name} ORDER BY id")).await, "20\n10\n30");
    }
}

pub async fn a_commit_deletes_no_key_that_survives(database: &dyn Database) {
    let options = format!("{EXACTLY_ONCE}, 'sink.buffer-flush.max-rows' = '1'");
    let script = format!(
        "{STREAMING} {} {} INSERT INTO t SELECT 1, COUNT(*) FROM numbers HAVING MOD(COUNT(*), 2) = 1",
        create_users(database, "shared_survivors", &options).await,
        numbers(5, ", 'rows-per-second' = '4'")
    );
    rows(&mut Deployment::Embedded(1).client().await, &script).await;
    assert_eq!(database.run("SELECT * FROM shared_survivors WHERE id = 1").await, "1,5,a");
}

pub async fn overwriting_and_truncating_change_no_other_table(database: &dyn Database) {
    let ddl = create_users(database, "shared_reloaded", "").await;
    let mut client = Deployment::Embedded(2).client().await;
    rows(&mut client, &format!("{ddl} INSERT OVERWRITE t VALUES (1, 20), (4, 40)")).await;
    for statement in ["INSERT OVERWRITE t VALUES (4, 41)", "TRUNCATE TABLE t"] {
        assert_contains(&failure(&mut client, statement).await, &["foreign key", "shared_reloaded_orders"]);
    }
    let set =
        "EXECUTE STATEMENT SET BEGIN INSERT OVERWRITE t VALUES (1, 1); INSERT INTO t VALUES (2, 2); END";
    assert_contains(&failure(&mut client, set).await, &["same table"]);
    assert_eq!(database.run("SELECT * FROM shared_reloaded ORDER BY id").await, "1,20,a\n4,40,NULL");
    assert_eq!(database.run("SELECT * FROM shared_reloaded_orders").await, "1");
    rows(&mut client, "INSERT OVERWRITE t /*+ OPTIONS('on-data-loss' = 'warn') */ VALUES (4, 41)").await;
    assert_eq!(database.run("SELECT COUNT(*) FROM shared_reloaded_orders").await, "0");
}

/// Declares these tests. The stand-in for Oracle cannot run them, because it hides the rules of foreign keys.
#[macro_export]
macro_rules! jdbc_constraint_tests {
    ($database:expr) => {
        $crate::jdbc_tests!($database =>
            constraints::changes_keep_their_order
            constraints::a_commit_deletes_no_key_that_survives
            constraints::overwriting_and_truncating_change_no_other_table
        );
    };
}

//! Users' functions in a lasting catalog.

use super::cluster::Cluster;

#[test]
fn functions_last_beside_tables_of_the_same_name() {
    let cluster = Cluster::new();
    let (shell, processes) = (cluster.shell(), cluster.start(&[]));
    shell.rows(
        "CREATE DATABASE thalweg.d; USE thalweg.d; CREATE FUNCTION f(x INT) RETURNS INT RETURN x + 1;
         CREATE FUNCTION g(x INT) RETURNS INT RETURN f(x) * 10; CREATE VIEW f AS SELECT g(1) AS n;
         CREATE TABLE t (n INT, m AS g(n)) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
           'fields.n.start' = '2', 'fields.n.end' = '2');",
    );
    drop(processes);
    let _processes = cluster.start(&[]);
    let own = "CREATE FUNCTION f(x INT) RETURNS INT RETURN 0;";
    assert_eq!(
        shell.rows(&format!("{own} SELECT f(1), d.f(1), d.g(1), v.n, m FROM d.f AS v, d.t")),
        ["0,2,20,20,30"]
    );
    assert_eq!(shell.rows("SHOW USER FUNCTIONS IN d"), ["f", "g"]);

    shell.refuses(
        &format!("{own} CREATE VIEW thalweg.d.v AS SELECT f(1) AS n"),
        "cannot call `f`, which ends with the session",
    );
    shell.refuses("DROP FUNCTION d.f", "to change the lasting one, write `thalweg.d.f`");
    shell.rows("ALTER FUNCTION thalweg.d.f(x INT) RETURNS INT RETURN x + 2");
    assert_eq!(shell.rows("SELECT * FROM d.f"), ["30"]);
    shell.rows("DROP FUNCTION thalweg.d.f");
    assert_eq!(shell.rows("SHOW USER FUNCTIONS IN d"), ["g"]);
    assert_eq!(shell.rows("SHOW TABLES IN d"), ["f", "t"]);
}

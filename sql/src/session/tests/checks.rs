//! Tests the syntax, the errors and the job graphs of checks. `integration/sql/write/checks.slt` runs them.

use thalweg_graph::{
    VertexOutput,
    exchange::{ExchangeKind, Partitioning},
    sql_error::Position,
};

use super::*;

const TABLES: &str = "
    CREATE TABLE s (id INT, amount INT, ts TIMESTAMP(3)) WITH ('connector' = 'filesystem');
    CREATE TABLE t WITH ('path' = '/t') LIKE s;
    CREATE TABLE endless WITH ('path' = '/endless') LIKE s;
    CREATE TABLE shown WITH ('connector' = 'print') LIKE s;";

const EMBEDDED: Target = Target::Embedded { threads: 4 };
const CLUSTER: Target = Target::Cluster { parallelism: 4, max_slots: 4 };

async fn graph_of(target: Target, script: &str) -> JobGraph {
    let mut session = Session::new(Arc::new(StubConnectors), Options::default(), target);
    job(&mut session, &format!("{TABLES} {script}")).await
}

/// Returns the kind of each edge that leaves a sink.
fn taps(graph: &JobGraph) -> Vec<ExchangeKind> {
    let sinks = graph.vertices.iter().filter(|vertex| matches!(vertex.output, VertexOutput::Sink(_)));
    let taps: Vec<_> = sinks.flat_map(|sink| graph.outputs(sink.id)).collect();
    assert!(taps.iter().all(|tap| tap.partitioning == Partitioning::Forward));
    assert!(taps.iter().all(|tap| !graph.vertices[tap.source.index()].deterministic));
    taps.iter().map(|tap| tap.kind).collect()
}

#[tokio::test]
async fn checks_leave_the_query_as_it_is_and_end_in_one_verdict() {
    let checks = "CHECK (COUNT(*) > 0) CONSTRAINT positive CHECK (amount > 0) CHECK NOT NULL (id, ts)
                  CHECK UNIQUE (id) CHECK FRESH (ts WITHIN INTERVAL '1' DAY)";
    let query = "SELECT id, RAND_INTEGER(9), ts FROM s LIMIT 3";
    for target in [EMBEDDED, CLUSTER] {
        let plain = graph_of(target, &format!("INSERT INTO t {query}")).await;
        let checked = graph_of(target, &format!("INSERT INTO t {checks} {query}")).await;
        for (plain, checked) in plain.vertices.iter().zip(&checked.vertices) {
            assert_eq!(
                (&plain.fragment.display, &plain.output),
                (&checked.fragment.display, &checked.output)
            );
        }
        assert_eq!(taps(&checked), [ExchangeKind::Pipelined; 5]);
        let verdict = checked.vertices.last().unwrap();
        assert_eq!(
            verdict.fragment.display.lines().next().unwrap(),
            "VerdictExec: checks=[COUNT(*) > 0, positive, NOT NULL (id, ts), UNIQUE (id), \
             FRESH (ts WITHIN INTERVAL '1' DAY)]"
        );
        assert_eq!((checked.inputs(verdict.id).count(), checked.outputs(verdict.id).count()), (5, 0));
    }
}

#[tokio::test]
async fn a_check_that_may_stop_reading_cannot_stall_the_sink() {
    for (check, edges) in [
        ("(amount <= (SELECT AVG(amount) FROM inserted))", 2),
        ("EMPTY (SELECT * FROM inserted LIMIT 1)", 1),
        ("EMPTY (SELECT id FROM inserted EXCEPT SELECT id FROM (VALUES (1), (2)) AS v (id))", 1),
    ] {
        for target in [EMBEDDED, CLUSTER] {
            let graph = graph_of(target, &format!("INSERT INTO t CHECK {check} SELECT * FROM s")).await;
            assert_eq!(taps(&graph), vec![ExchangeKind::Blocking; edges], "{check}");
        }
    }
}

#[tokio::test]
async fn equal_checks_of_a_statement_set_read_their_own_insert() {
    let insert = "INSERT INTO t CHECK UNIQUE (id) SELECT * FROM s";
    let graph = graph_of(CLUSTER, &format!("EXECUTE STATEMENT SET BEGIN {insert}; {insert}; END")).await;
    let sinks = graph.vertices.iter().filter(|vertex| matches!(vertex.output, VertexOutput::Sink(_)));
    assert_eq!(sinks.map(|sink| graph.outputs(sink.id).count()).collect::<Vec<_>>(), [1, 1]);
}

#[tokio::test]
async fn the_new_words_are_still_names() {
    let script = "CREATE TABLE `check` (fresh INT, empty INT) WITH ('connector' = 'print');
                  INSERT INTO check (fresh, empty) SELECT id inserted, amount FROM s check";
    assert_eq!(graph_of(EMBEDDED, script).await.vertices.len(), 1);
}

#[tokio::test]
async fn short_queries_stand_in_and_after_checks() {
    let check = "CHECK EMPTY (TABLE s) CHECK (id IN (SELECT id FROM s))";
    graph_of(EMBEDDED, &format!("INSERT INTO t {check} TABLE s")).await;
    graph_of(EMBEDDED, &format!("CREATE TABLE u WITH ('connector' = 'filesystem') {check} AS TABLE s")).await;
}

#[tokio::test]
async fn a_bad_check_is_an_error_at_its_place() {
    let mut session = session_after(TABLES).await;
    // `^` stands before the place of the error.
    for (marked, expected) in [
        (
            "t CHECK (^amuont > 0)",
            "in check `amuont > 0`: column `amuont` does not exist: did you mean `amount`?",
        ),
        ("t CHECK UNIQUE (id, ^x)", "in check `UNIQUE (id, x)`: column `x` does not exist"),
        ("t CONSTRAINT c CHECK EMPTY (SELECT * FROM ^nowhere)", "in check `c`: table or view"),
        (
            "t ^CONSTRAINT c CHECK EMPTY (SELECT * FROM endless)",
            "`default_catalog.default_database.endless` is unbounded",
        ),
        ("t CONSTRAINT c CHECK (id > 0) ^CONSTRAINT c CHECK (id > 1)", "check `c` is declared twice"),
        ("t CHECK (^id < AVG(id))", "a condition tests either each row or aggregates of all rows"),
        ("t CHECK (SUM(id) ^OVER () > 0)", "a condition cannot use `OVER`"),
        (
            "t CHECK EMPTY (SELECT id FROM s) CHECK EMPTY (SELECT ^id FROM (VALUES (1)) AS v (n))",
            "column `id`",
        ),
        ("t CHECK ^id > 0", "expected `(`, `NOT NULL`, `UNIQUE`, `FRESH` or `EMPTY` after `CHECK`"),
        ("t CHECK (^SELECT * FROM inserted)", "needs `CHECK EMPTY`"),
        ("t CHECK FRESH (ts^)", "expected `WITHIN`"),
        ("shown ^CHECK (id > 0)", "connector `print` shows the rows of"),
    ] {
        let marked = format!("INSERT INTO {marked} SELECT * FROM s");
        let error = error_of(&mut session, &marked.replace('^', "")).await;
        assert!(error.message.contains(expected), "{marked}\n  {error}");
        let column = marked.find('^').unwrap() as u64 + 1;
        assert_eq!(error.position, Some(Position { line: 1, column }), "{marked}\n  {error}");
    }
}

#[tokio::test]
async fn output_that_would_be_seen_early_is_refused() {
    let checked = "INSERT INTO t CHECK (id > 0) SELECT * FROM";
    for (script, expected) in [
        (format!("{checked} endless"), "bound the tables that it reads"),
        (
            format!("SET 'execution.runtime-mode' = 'streaming'; {checked} s"),
            "set `execution.runtime-mode` to `BATCH`",
        ),
        (
            format!("EXECUTE STATEMENT SET BEGIN {checked} s; INSERT INTO shown TABLE s; END"),
            "connector `print`",
        ),
        (
            "CREATE TABLE u WITH ('connector' = 'print') CHECK (id > 0) AS TABLE s".to_owned(),
            "connector `print`",
        ),
        ("CREATE TABLE u (id INT) CHECK (id > 0)".to_owned(), "a check belongs to the statement that writes"),
    ] {
        let error = error_of(&mut session_after(TABLES).await, &script).await;
        assert!(error.message.contains(expected), "{script}\n  {error}");
    }
}

#[tokio::test]
async fn a_script_is_refused_only_for_a_check_that_is_certain_to_fail() {
    let inferred = "CREATE TABLE files WITH ('connector' = 'filesystem', 'path' = '/later');";
    let bad = "INSERT INTO t CHECK (nothing > 0) TABLE s";
    for (script, is_refused) in [
        (format!("INSERT INTO t TABLE s; {bad}"), true),
        (format!("{inferred} {bad}"), true),
        (
            "CREATE TABLE u WITH ('connector' = 'filesystem') AS TABLE s; INSERT INTO u CHECK (x) TABLE s"
                .to_owned(),
            true,
        ),
        (format!("ALTER TABLE t RENAME amount TO nothing; {bad}"), false),
        (format!("{inferred} INSERT INTO t CHECK EMPTY (SELECT later FROM files) TABLE s"), false),
        ("INSERT INTO t CHECK EMPTY (SELECT later FROM 'out/*.csv') TABLE s".to_owned(), false),
        ("INSERT INTO t CHECK (id > 0) SELECT * FROM nowhere".to_owned(), false),
    ] {
        let session = session();
        let verified = session.verify_checks(&Session::parse(&format!("{TABLES} {script}")).unwrap()).await;
        assert_eq!(verified.is_err(), is_refused, "{script}\n  {verified:?}");
    }
}

#[tokio::test]
async fn a_wrong_statement_after_the_last_job_refuses_the_script() {
    for (last, is_refused) in [
        ("DROP TABLE u", false),
        ("DROP TABLE nope", true),
        ("USE nope", true),
        ("DESCRIBE 'later.csv'", false),
    ] {
        let script = format!("{TABLES} CREATE TABLE u WITH ('connector' = 'filesystem') AS TABLE s; {last}");
        let statements = Session::parse(&script).unwrap();
        let verified = session().verify(&statements, statements.len() - 1).await;
        assert_eq!(verified.is_err(), is_refused, "{last}: {verified:?}");
    }
}

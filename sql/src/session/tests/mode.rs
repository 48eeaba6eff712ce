//! Tests how source boundedness and options determine the runtime mode and the result mode.

use thalweg_graph::RuntimeMode;

use super::*;

const TABLES: &str = "CREATE TABLE ended (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/a');
    CREATE TABLE endless (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/endless');
    CREATE VIEW inner_view AS SELECT id FROM endless;
    CREATE VIEW outer_view AS SELECT id FROM inner_view WHERE id > 7;";

async fn mode(statement: &str) -> RuntimeMode {
    let mut session = session_after(TABLES).await;
    job(&mut session, statement).await.mode
}

#[tokio::test]
async fn a_job_is_batch_if_all_sources_are_bounded() {
    assert_eq!(mode("SELECT id FROM ended").await, RuntimeMode::Batch);
    assert_eq!(mode("SELECT id FROM endless").await, RuntimeMode::Streaming);
    assert_eq!(mode("INSERT INTO ended SELECT * FROM endless").await, RuntimeMode::Streaming);
    assert_eq!(mode("INSERT INTO endless SELECT * FROM ended").await, RuntimeMode::Batch);
    assert_eq!(
        mode("CREATE TABLE t WITH ('connector' = 'x') AS SELECT id FROM endless").await,
        RuntimeMode::Streaming
    );
    let set = "EXECUTE STATEMENT SET BEGIN INSERT INTO ended SELECT * FROM ended; INSERT INTO ended SELECT * FROM endless; END";
    assert_eq!(mode(set).await, RuntimeMode::Streaming);
}

#[tokio::test]
async fn views_hints_and_subqueries_are_looked_through() {
    assert_eq!(mode("SELECT id FROM outer_view").await, RuntimeMode::Streaming);
    assert_eq!(mode("SELECT id FROM (SELECT id FROM endless) AS t").await, RuntimeMode::Streaming);
    assert_eq!(
        mode("SELECT id FROM ended /*+ OPTIONS('path' = '/endless') */").await,
        RuntimeMode::Streaming
    );
    assert_eq!(mode("SELECT id FROM endless /*+ OPTIONS('path' = '/b') */").await, RuntimeMode::Batch);
}

#[tokio::test]
async fn a_with_clause_hides_an_unbounded_table() {
    assert_eq!(
        mode("WITH endless AS (SELECT id FROM ended) SELECT id FROM endless").await,
        RuntimeMode::Batch
    );
}

#[tokio::test]
async fn batch_mode_rejects_an_unbounded_table() {
    let mut session = session_after(TABLES).await;
    let error =
        error_of(&mut session, "SET 'execution.runtime-mode' = 'BATCH'; SELECT id FROM outer_view").await;
    assert_eq!(
        error.message,
        "table `default_catalog.default_database.endless` is unbounded, but `execution.runtime-mode` is `BATCH`: set it to \
         `STREAMING` or `AUTOMATIC`, or bound the table with its options"
    );
    let error = error_of(&mut session, "SET 'execution.runtime-mode' = 'FAST'").await;
    assert!(error.message.contains("expected `AUTOMATIC`, `BATCH` or `STREAMING`"), "{}", error.message);
}

#[tokio::test]
async fn explain_shows_changelog_modes_and_unbounded_state() {
    let mut session = session_after(TABLES).await;
    let script = "SET 'execution.runtime-mode' = 'STREAMING';
        EXPLAIN CHANGELOG_MODE, PLAN_ADVICE INSERT INTO ended
        SELECT COUNT(*), a.name FROM ended AS a JOIN ended AS b ON a.id = b.id GROUP BY a.name";
    let explained = text(&mut session, script).await;
    let changes = explained.split("== Changelog Mode ==").nth(1).unwrap();
    assert!(changes.contains("Vertex 0: [I]\nVertex 1: [I]\n"), "two sources, {changes}");
    assert!(changes.contains(": [I,UB,UA,D]"), "the counts, {changes}");
    assert!(
        changes.contains("`Join` of vertex") && changes.contains("`GroupAggregate` of vertex"),
        "{changes}"
    );
    let on_disk = text(&mut session, &format!("SET 'state.backend.type' = 'lsm'; {script}")).await;
    assert!(on_disk.contains("keeps every row of both sides\n"), "{on_disk}");
    let apart = script.replace("a.id = b.id", "a.id < b.id");
    let in_memory = text(&mut session, &format!("SET 'state.backend.type' = 'lsm'; {apart}")).await;
    assert!(in_memory.contains("keeps every row of both sides, in memory\n"), "{in_memory}");
    let forgets = text(&mut session, &format!("SET 'table.exec.state.ttl' = '1 h'; {script}")).await;
    assert!(forgets.contains("No available advice."), "{forgets}");
}

#[tokio::test]
async fn results_are_live_if_unbounded_or_in_changelog_mode() {
    let mut session = session_after(TABLES).await;
    let mut is_live = async |statement: &str| job(&mut session, statement).await.has_live_result();
    for query in ["SELECT id FROM endless", "SELECT name, COUNT(*) FROM endless GROUP BY name"] {
        assert!(is_live(query).await, "{query}");
    }
    assert!(is_live("SELECT id FROM endless ORDER BY name LIMIT 3").await);
    assert!(!is_live("SELECT id FROM ended").await);
    assert!(!is_live("SET 'execution.runtime-mode' = 'STREAMING'; SELECT id FROM ended").await);
    assert!(is_live("SET 'sql-client.execution.result-mode' = 'changelog'; SELECT id FROM ended").await);
    assert!(!is_live("SET 'execution.runtime-mode' = 'BATCH'; SELECT id FROM ended").await);
}

#[tokio::test]
async fn sorting_unbounded_input_needs_a_limit() {
    let mut session = session_after(TABLES).await;
    let error = error_of(&mut session, "SELECT id FROM endless ORDER BY id").await;
    assert!(error.message.contains("`ORDER BY` on a continuous result"), "{}", error.message);
    let error =
        error_of(&mut session, "SET 'sql-client.execution.result-mode' = 'x'; SELECT id FROM endless");
    assert!(error.await.message.contains("expected `table`, `tableau` or `changelog`"));
}

#[tokio::test]
async fn a_checkpointed_query_buffers_its_result() {
    let mut session = session_after(TABLES).await;
    let plain = "SET 'execution.runtime-mode' = 'STREAMING'; SELECT id FROM ended";
    let name = |graph: JobGraph| graph.vertices.last().unwrap().name.clone();
    assert!(!name(job(&mut session, plain).await).contains("FinalResult"), "its rows go out as they come");
    let interval = "SET 'execution.checkpointing.interval' = '1 s';";
    let kept = name(job(&mut session, &format!("{interval} {plain}")).await);
    assert!(kept.contains("FinalResult"), "rows that were sent before a restart are void: {kept}");
}

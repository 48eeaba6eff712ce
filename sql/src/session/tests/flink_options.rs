//! Tests Flink's aliases of options, and its options that change results.

use super::*;

const CLICKS: &str = "CREATE TABLE clicks (n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
    WITH ('connector' = 'x', 'path' = '/endless')";

#[tokio::test]
async fn an_alias_sets_and_resets_its_option() {
    let mut session = session_after(CLICKS).await;
    let error =
        error_of(&mut session, "SET 'execution.savepoint.path' = '/absent'; SELECT n FROM clicks").await;
    assert!(error.message.contains("no checkpoint `/absent`"), "{error}");
    job(&mut session, "RESET 'execution.savepoint.path'; SELECT n FROM clicks").await;
}

#[test]
fn only_an_option_that_may_matter_gets_a_warning() {
    let script = "SET 'state.backend' = 'rocksdb'; SET 'execution.checkpointing.mode' = 'EXACTLY_ONCE';
        SET 'table.sql-dialect' = 'default'; SET 'state.backend' = 'filesystem'";
    let warnings = Session::submission_warnings(script, &Options::default());
    assert!(matches!(&warnings[..], [only] if only.contains("cannot be `filesystem`")), "{warnings:?}");
}

#[tokio::test]
async fn an_unimplemented_option_refuses_only_the_queries_that_it_would_change() {
    let windows = "SELECT COUNT(*) FROM clicks GROUP BY TUMBLE(ts, INTERVAL '1' DAY)";
    for (option, value, query) in [
        ("table.exec.emit.early-fire.enabled", "true", windows),
        ("table.exec.emit.late-fire.enabled", "true", windows),
    ] {
        let mut session = session_after(&format!("{CLICKS}; SET '{option}' = '{value}'")).await;
        job(&mut session, "SELECT CAST(n AS DOUBLE) / 2 FROM clicks").await;
        let error = error_of(&mut session, query).await;
        assert!(error.message.contains(option), "{error}");
    }
}

#[tokio::test]
async fn a_changelog_with_duplicates_is_normalized() {
    let table = "CREATE TABLE users (id INT, name STRING, PRIMARY KEY (id) NOT ENFORCED)
        WITH ('connector' = 'cdc', 'path' = '/endless')";
    let Command::Query(query) = Session::parse("SELECT name FROM users").unwrap()[0].command().unwrap()
    else {
        panic!("no query")
    };
    for is_set in [false, true] {
        let session =
            session_after(&format!("{table}; SET 'table.exec.source.cdc-events-duplicate' = '{is_set}'"))
                .await;
        let root = session.query_root(&query, &session.state(), RuntimeMode::Streaming).await.ok().unwrap();
        assert_eq!(root.plan.to_string().contains("ChangelogNormalize"), is_set);
    }
}

#[tokio::test]
async fn without_a_translator_only_a_set_of_hive_keeps_flinks_meaning() {
    let mut session = session_after(CLICKS).await;
    job(&mut session, "SET 'table.sql-dialect' = 'hive'; SELECT n FROM clicks").await;
    let error = session.parse_next("SET 'table.sql-dialect' = 'spark'; SELECT n FROM clicks").unwrap_err();
    assert!(error.message.contains("lacks the dialects"), "{error}");
}

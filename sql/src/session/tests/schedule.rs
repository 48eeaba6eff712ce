//! Tests the statements about schedules, and what a schedule takes along from its session.

use thalweg_graph::sql_error::Position;

use super::*;
use crate::parser::schedule::{CreateSchedule, IfExists, show_create_schedule};

const HEAD: &str = "CREATE SCHEDULE s WITH ('cron' = '@daily') AS";

fn table(name: &str) -> String {
    format!("CREATE TABLE {name} (a INT) WITH ('connector' = 'filesystem', 'path' = '/t');")
}

async fn created(session: &mut Session, statement: &str) -> CreateSchedule {
    match run(session, statement).await.unwrap() {
        Outcome::Schedule(ScheduleCommand::Create(create)) => create,
        other => panic!("{statement} creates no schedule: {other:?}"),
    }
}

/// Returns the tables and views that `body` takes along from `setup`, after running it in a new session.
async fn copied(setup: &str, body: &str) -> Vec<String> {
    let mut session = session_after(setup).await;
    let create = created(&mut session, &format!("{HEAD} {body}")).await;
    let preamble = session.preamble(&create.body, &[]);
    session_after(&format!("{}{}", preamble.script, create.body.text.replace("${scheduled.day}", "1"))).await;
    preamble.copied.iter().map(|path| path.table.clone()).collect()
}

#[tokio::test]
async fn a_body_keeps_its_comments_and_variables() {
    let statement = "CREATE OR REPLACE SCHEDULE `a-b` WITH ('after' = 'x', 'after' = 'y',) AS BEGIN\n  \
                     -- why; END\n  INSERT INTO t_${scheduled.year} SELECT ${scheduled.day};\nEND";
    let create = created(&mut session(), statement).await;
    assert_eq!((create.name.last(), create.if_exists), ("a-b", IfExists::Replace));
    assert_eq!(create.settings.iter().map(|setting| &setting.value).collect::<Vec<_>>(), ["x", "y"]);
    assert_eq!(
        create.body.text,
        "  -- why; END\n  INSERT INTO t_${scheduled.year} SELECT ${scheduled.day};\n"
    );
    assert_eq!(create.body.start, Position { line: 2, column: 1 });
}

#[tokio::test]
async fn a_shown_schedule_is_created_again_with_the_same_script() {
    let settings = [("cron".to_owned(), "it's".to_owned())];
    for (script, expected) in [
        ("SET 'a' = 'b';\nINSERT INTO t SELECT 1;\n", "SET 'a' = 'b';\nINSERT INTO t SELECT 1;\n"),
        ("INSERT INTO t SELECT 1 -- last", "INSERT INTO t SELECT 1; -- last\n"),
    ] {
        let create = created(&mut session(), &show_create_schedule("a.b", &settings, script)).await;
        assert_eq!((create.name.last(), create.settings[0].value.as_str()), ("a.b", "it's"));
        assert_eq!(create.body.text, expected);
    }
}

#[test]
fn a_malformed_statement_is_refused_at_its_place() {
    for (script, line, expected) in [
        (format!("{HEAD} BEGIN\nINSERT INTO t SELECT 1\nEND;"), 3, "the schedule's `BEGIN` has no `END`"),
        (format!("{HEAD} BEGIN END"), 1, "needs a statement to run"),
        (HEAD.to_owned(), 1, "needs a statement to run"),
        (format!("{HEAD} BEGIN\nSET;\nINSRT INTO t SELECT 1; END"), 3, "did you mean `INSERT`?"),
        (format!("{HEAD} BEGIN\nDROP SCHEDULE s; END"), 2, "cannot run statements about schedules"),
        (format!("{HEAD} ").repeat(20_000), 1, "cannot run statements about schedules"),
        ("CREATE SCHEDULE s AS SELECT 1".to_owned(), 1, "`WITH` and when to run"),
        ("CREATE SCHEDULE s WITH ('cron' = '@daily')".to_owned(), 1, "`AS`"),
        ("CREATE OR REPLACE SCHEDULE IF NOT EXISTS s AS SELECT 1".to_owned(), 1, "excludes `IF NOT EXISTS`"),
        ("DROP SCHEDULE daily-orders".to_owned(), 1, "backticks"),
        ("ALTER SCHEDULE s\nPAUSE".to_owned(), 2, "`SUSPEND` or `RESUME`"),
    ] {
        let error = Session::parse(&script).unwrap_err();
        assert!(error.message.contains(expected), "{expected}: {error}");
        assert_eq!(error.position.map(|position| position.line), Some(line), "{error}");
    }
}

#[tokio::test]
async fn only_what_the_body_names_is_copied_and_views_follow_their_tables() {
    let tables = ["source", "sink", "other"].map(table).concat();
    let setup = format!("{tables} CREATE VIEW v AS SELECT a FROM source; CREATE VIEW w AS SELECT * FROM v;");
    let body = "INSERT INTO sink SELECT a + ${scheduled.day} FROM w WHERE 'other' <> '' -- other";
    assert_eq!(copied(&setup, body).await, ["sink", "source", "v", "w"]);
    let own = format!("BEGIN {} INSERT INTO sink SELECT a FROM source; END", table("sink"));
    assert_eq!(copied(&setup, &own).await, ["source"]);
}

#[tokio::test]
async fn names_resolve_as_in_the_session() {
    let setup = format!(
        "CREATE CATALOG c WITH ('type' = 'generic_in_memory'); CREATE DATABASE c.d; USE c.d; {}
         CREATE VIEW v AS SELECT a FROM source; USE CATALOG default_catalog; CREATE DATABASE e; USE e; {}",
        table("source"),
        table("sink")
    );
    assert_eq!(copied(&setup, "INSERT INTO sink SELECT a FROM c.d.v").await, ["sink", "source", "v"]);
    let moving = "BEGIN USE c.d; INSERT INTO default_catalog.e.sink SELECT a FROM source; END";
    assert_eq!(copied(&setup, moving).await, ["sink", "source"]);
}

#[tokio::test]
async fn options_count_from_their_set_to_their_reset() {
    let session = session_after("SET 'a' = '1'; RESET; SET 'b' = '2'; SET 'c' = '3'; RESET 'c'").await;
    assert_eq!(session.options_set(), [("b", "2")].into_iter().collect());
}

#[tokio::test]
async fn a_schedule_takes_the_functions_along_that_it_calls() {
    let mut session = session_after(
        "CREATE DATABASE d; CREATE FUNCTION d.one() RETURNS INT RETURN 1; CREATE FUNCTION unused() RETURNS INT RETURN 0;
         CREATE FUNCTION d.two() RETURNS INT RETURN one() + 1; CREATE TEMPORARY SYSTEM FUNCTION id(x INT) RETURNS INT RETURN x;
         CREATE TABLE t (a INT, b AS d.two()) WITH ('connector' = 'filesystem', 'path' = '/t');
         CREATE TABLE u (a INT) WITH ('connector' = 'filesystem', 'path' = '/u');",
    )
    .await;
    let create = created(&mut session, &format!("{HEAD} INSERT INTO u SELECT ID (b) FROM t")).await;
    let preamble = session.preamble(&create.body, &[]).script;
    assert!(!preamble.contains("unused"), "{preamble}");
    session_after(&format!("{preamble}{}", create.body.text)).await;
}

//! Parameters are values wherever they stand, also in the definitions that are stored as text.

use super::*;

/// Would end a string, a comment, a hint or a statement, and names another parameter.
const HOSTILE: &str = "é' OR '1'='1'; DROP TABLE t; -- */ /* \\' \"`\n@other";

const TABLE: &str = "CREATE TABLE t (id INT, name STRING) WITH ('connector' = 'filesystem', 'path' = '/t');";

fn parse(script: &str, value: &str) -> Result<Vec<Statement>, SqlError> {
    let options = Options::from_iter([("parameter.value", value), ("parameter.db_password", value)]);
    Session::parse_with(script, &options)
}

async fn outcome_with(session: &mut Session, script: &str, value: &str) -> Result<Outcome, SqlError> {
    let mut last = DONE;
    for statement in parse(script, value)? {
        last = session.execute(&statement, JobId(1)).await?;
    }
    Ok(last)
}

#[test]
fn a_statement_parses_as_with_a_literal_of_the_value() {
    let ast = |statements: Vec<Statement>| match statements[0].command().unwrap() {
        Command::Query(query) => query.ast,
        _ => panic!("not a query"),
    };
    for value in [HOSTILE, "", "'", "1"] {
        let query = "SELECT @value, 'a@value', `@value` FROM t WHERE name<@value AND name=@value -- @absent";
        let literal = crate::catalog::literal(value);
        let written =
            format!("SELECT {literal}, 'a@value', `@value` FROM t WHERE name<{literal} AND name={literal}");
        assert_eq!(ast(parse(query, value).unwrap()), ast(Session::parse(&written).unwrap()));
    }
}

#[test]
fn stored_definitions_keep_the_value() {
    let query = "SELECT 'é', @value\nFROM t /*+ OPTIONS('path' = @value) */ WHERE name<@value";
    let Ok(Command::CreateView(view)) =
        parse(&format!("CREATE VIEW v AS {query}"), HOSTILE).unwrap()[0].command()
    else {
        panic!("not a view")
    };
    let Ok(Command::Query(stored)) = parser::parse(parser::Source::new(&view.text)) else {
        panic!("{}", view.text)
    };
    assert_eq!(stored.ast, view.query.ast);
    assert_eq!(stored.hints.options.values().next().unwrap().options["path"], HOSTILE);
}

#[tokio::test]
async fn parameters_stand_for_option_values_and_in_typed_literals() {
    let mut session = session();
    let table = "CREATE TABLE u (id INT, tag AS @value) WITH ('connector' = 'filesystem', 'path' = @value);
        CREATE VIEW v AS SELECT * FROM u WHERE tag = @value; SELECT * FROM v";
    outcome_with(&mut session, table, HOSTILE).await.unwrap();
    let name = crate::catalog::Name { parts: vec!["u".to_owned()], position: parser::Source::new("").start };
    assert_eq!(session.catalogs.get_table(&name).unwrap().1.options["path"], HOSTILE);
    outcome_with(&mut session, "SELECT DATE @value", "2026-11-30").await.unwrap();
    outcome_with(&mut session, "SELECT INTERVAL @value DAY, CAST(@value AS INT)", "3").await.unwrap();
    outcome_with(&mut session, "SET a.b = etl@example.com; SET 'a.c' = @value", "x").await.unwrap();
    assert_eq!((&*session.options.0["a.b"], &*session.options.0["a.c"]), ("etl@example.com", "x"));
}

#[tokio::test]
async fn mistakes_are_refused_without_showing_a_value() {
    let many = format!("SELECT 1{}", ", @value".repeat(300_000));
    for (script, expected) in [
        (
            "SELECT 1;\nSELECT @day",
            "line 2, column 8: parameter `@day` has no value: give it with `-P day=...`",
        ),
        ("SELECT @valeu", "but `@value` has one"),
        ("SHOW @value", "found a parameter"),
        ("SET 'parameter.value' = 'x'", "bound before a script starts"),
        ("CREATE TABLE u (id INT) WITH ('password' = @value)", "call it `@value_secret`"),
        (&many, "at most 2097152 are allowed"),
    ] {
        let error = outcome_with(&mut session(), script, "hunter2").await.unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
    parse("CREATE TABLE u (id INT) WITH ('password' = @db_password)", "x").unwrap();
    Session::parse("CREATE SCHEDULE s WITH ('every' = '1 d') AS INSERT INTO t VALUES (@later)").unwrap();
}

#[tokio::test]
async fn a_job_shows_neither_values_nor_passwords() {
    let insert = "INSERT INTO t /*+ OPTIONS('path' = 'x://u:hunter2@h') */ VALUES (1, @value)";
    let outcome = outcome_with(&mut session(), &format!("{TABLE}{insert}"), "a").await.unwrap();
    let Outcome::Job(graph) = outcome else { panic!("no job") };
    let masked = insert.replace("hunter2", "******");
    assert_eq!((&graph.name, &graph.statement), (&masked, &masked));
}

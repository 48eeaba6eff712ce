//! The Table API gives the job graphs and the results of the equivalent SQL, in batch and streaming mode.

mod cases;

use std::fs;

use arrow::{
    array::RecordBatch,
    util::display::{ArrayFormatter, FormatOptions},
};
use thalweg::{
    Client, SqlError,
    table::{Table, col, count_all, lit},
};
use thalweg_integration::{checkout, deployment::Deployment, expect::unwrapped};

async fn client(mode: &str) -> Client {
    let mut client =
        Deployment::Embedded(2).client_with([("execution.runtime-mode", mode)].into_iter().collect()).await;
    client.sql(&fs::read_to_string(checkout::integration("sql/table_api.sql")).unwrap()).await.unwrap();
    client
}

async fn run(client: &mut Client, sql: &str) -> Vec<RecordBatch> {
    client.sql(sql).await.unwrap_or_else(|error| panic!("{error:#}\n{sql}"))
}

/// Returns the column names, and then the sorted rows.
async fn rows_of(client: &mut Client, query: impl ToString) -> Vec<Vec<String>> {
    let batches = run(client, &query.to_string()).await;
    let options = FormatOptions::new().with_null("NULL");
    let mut rows = Vec::new();
    for batch in &batches {
        let columns = batch.columns().iter().map(|column| ArrayFormatter::try_new(column, &options).unwrap());
        let columns = Vec::from_iter(columns);
        let row = |at| Vec::from_iter(columns.iter().map(|column| column.value(at).to_string()));
        rows.extend((0..batch.num_rows()).map(row));
    }
    rows.sort();
    let schema = batches.first().unwrap_or_else(|| panic!("no rows: {}", query.to_string())).schema();
    rows.insert(0, schema.fields().iter().map(|field| field.name().clone()).collect());
    rows
}

/// Returns the job graph of `EXPLAIN`, without the names that qualify columns.
async fn job_graph(client: &mut Client, statement: &str) -> String {
    let explained = rows_of(client, format!("EXPLAIN {statement}")).await;
    let graph = unwrapped(explained[1][0].split_once("== Job Graph ==").unwrap().1);
    let words = graph.split_inclusive(|letter: char| !letter.is_alphanumeric() && !"_$".contains(letter));
    let is_qualifier = |word: &str| {
        word.ends_with('.') && word.contains('$')
            || ["orders.", "customers.", "renamed.", "o.", "c.", "t."].contains(&word)
    };
    words.filter(|word| !is_qualifier(word)).collect()
}

async fn compare(cases: Vec<cases::Case>) {
    for mode in ["BATCH", "STREAMING"] {
        let client = &mut client(mode).await;
        for (table, sql) in &cases {
            let generated = table.to_string();
            assert_eq!(job_graph(client, &generated).await, job_graph(client, sql).await, "{mode}: {table}");
            assert_eq!(rows_of(client, table).await, rows_of(client, sql).await, "{mode}: {table}");
        }
    }
}

macro_rules! comparisons {
    ($($name:ident),*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            compare(cases::$name()).await;
        }
    )*};
}

comparisons!(rows, columns, expressions, aggregates, windows, joins, sets);

#[tokio::test(flavor = "multi_thread")]
async fn inserts_write_and_overwrite() {
    let (client, folder) = (&mut client("BATCH").await, tempfile::tempdir().unwrap());
    let path = folder.path().to_str().unwrap();
    let options = format!("'connector' = 'filesystem', 'path' = '{path}', 'format' = 'parquet'");
    run(client, &format!("CREATE TABLE ids (id BIGINT) WITH ({options})")).await;
    let ids = Table::from_path("orders").select([col("id")]).filter(col("id").is_less(2));
    let insert = ids.insert_into("ids").to_string();
    let sql = "INSERT INTO ids SELECT id FROM orders WHERE id < 2";
    assert_eq!(job_graph(client, &insert).await, job_graph(client, sql).await);
    run(client, &insert).await;
    assert_eq!(rows_of(client, Table::from_file(path)).await, [["id"], ["0"], ["1"]]);

    let last = Table::from_sql("SELECT id FROM orders ORDER BY id DESC").limit(1);
    run(client, &last.insert_into("ids").overwrite().to_string()).await;
    assert_eq!(rows_of(client, Table::from_file(path)).await, [["id"], ["19"]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn text_stays_text() {
    let client = &mut client("BATCH").await;
    let texts = [
        "a'b",
        "a`b",
        "a\\",
        "a.b",
        "\"",
        "x; SELECT 1 --",
        "/*",
        "a\n'b",
        "@p",
        "step$1",
        "SELECT",
        "Ünï 😀",
    ];
    for text in texts {
        let one = Table::from_values([[lit(text)]]).alias([text]).named(text);
        let same = one.filter(col(text).is_equal(text)).select([col(text).get(text).alias("x")]);
        assert_eq!(rows_of(client, same.rename_columns([col("x").alias(text)])).await, [[text], [text]]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_chains_do_not_nest() {
    let client = &mut client("BATCH").await;
    let one = Table::from_path("orders").select([col("id")]).filter(col("id").is_equal(0));
    // More than the 1,000 levels of brackets or of an expression that the parser accepts.
    let renamed = (0..1_100).fold(one.clone(), |table, _| table.select([col("id")]));
    assert_eq!(rows_of(client, renamed).await, [["id"], ["0"]]);
    let filtered = (0..1_100).fold(one.clone(), |table, _| table.filter(col("id").is_less(5)));
    assert_eq!(rows_of(client, filtered).await, [["id"], ["0"]]);
    let wide =
        (0..300).fold(one.clone(), |table, n| table.add_columns([(col("id") + n).alias(format!("c{n}"))]));
    assert_eq!(rows_of(client, wide.select([col("c299")])).await, [["c299"], ["299"]]);
    let constant = Table::from_sql("SELECT 1");
    let united = (1..100).fold(constant.clone(), |table, _| constant.union_all(&table));
    assert_eq!(rows_of(client, united.select([count_all().alias("n")])).await, [["n"], ["100"]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_are_those_of_the_planner() {
    let (client, orders) = (&mut client("BATCH").await, Table::from_path("orders"));
    for table in [orders.select([col("amont")]), orders.drop_columns([col("amont")])] {
        let error = client.sql(&table.to_string()).await.unwrap_err().downcast::<SqlError>().unwrap();
        assert_eq!(error.message, "column `amont` does not exist: did you mean `amount`?");
    }
}

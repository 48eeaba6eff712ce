//! Tests that `EXPLAIN` shows the operators that run, and checks the figures of `EXPLAIN ANALYZE` against what
//! is known of the tables.

use serde_json::Value;
use tempfile::TempDir;
use thalweg::Client;
use thalweg_graph::{Options, explain::WIDTH};
use thalweg_integration::{
    deployment::{Deployment, Exchange},
    expect::{assert_contains, failure, text, unwrapped},
    tpch::{self, Scale},
    tpch_data,
};

const DEPLOYMENTS: [Deployment; 3] = [
    Deployment::Embedded(2),
    Deployment::Cluster(2, Exchange::Pipelined),
    Deployment::Cluster(3, Exchange::Blocking),
];

const JOIN: &str = "SELECT n, name FROM facts JOIN names ON facts.k = names.k WHERE n > 60000";

/// Creates `facts` with `n` from 1 to 100,000 and its last digit `k`, and `names` with `k` from 0 to 4.
async fn client(deployment: Deployment, folder: &TempDir) -> Client {
    let files = |name: &str| {
        format!(
            "WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = '{}/{name}')",
            folder.path().display()
        )
    };
    let script = format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
           'fields.n.start' = '1', 'fields.n.end' = '100000');
         CREATE TABLE facts (n INT, k INT) {};
         CREATE TABLE names (k INT, name STRING) {};
         CREATE TABLE copies (n INT) {};
         INSERT INTO facts SELECT n, MOD(n, 10) FROM numbers;
         INSERT INTO names VALUES (0, 'zero'), (1, 'one'), (2, 'two'), (3, 'three'), (4, 'four');",
        files("facts"),
        files("names"),
        files("copies"),
    );
    let mut client = deployment.client().await;
    client.sql(&script).await.unwrap();
    client
}

async fn run(client: &mut Client, statement: &str) -> String {
    text(&client.sql(statement).await.unwrap_or_else(|error| panic!("{statement}: {error:#}")))
}

/// A row of the tables of `EXPLAIN ANALYZE`.
struct Operator {
    /// The first line of its text, without the tree's branches.
    line: String,
    rows: u64,
    /// How many of memory and spill it shows.
    sizes: usize,
}

fn operators(analysis: &str) -> Vec<Operator> {
    let operator = |line: &str| {
        let mut words: Vec<&str> =
            line.trim_start_matches([' ', '│', '├', '└', '─']).split_whitespace().collect();
        let mut sizes = 0;
        while let [.., _, "B" | "KiB" | "MiB"] = words[..] {
            words.truncate(words.len() - 2);
            sizes += 1;
        }
        let (text, rows) = match &words[..] {
            [text @ .., rows, _, "ms" | "s"] => (text, rows.replace(',', "").parse().ok()?),
            [text @ .., "never", "ran"] => (text, 0),
            _ => return None,
        };
        Some(Operator { line: text.join(" "), rows, sizes })
    };
    analysis.lines().filter(|line| line.starts_with(' ')).filter_map(operator).collect()
}

/// Returns the last operator that starts so, which is in the latest vertex.
#[track_caller]
fn find(analysis: &str, start: &str) -> Operator {
    let found = operators(analysis).into_iter().rfind(|operator| operator.line.starts_with(start));
    found.unwrap_or_else(|| panic!("no `{start}` in:\n{analysis}"))
}

fn name(line: &str) -> String {
    line.chars().skip_while(|letter| !letter.is_alphabetic()).take_while(char::is_ascii_alphabetic).collect()
}

async fn assert_explained_as_run(client: &mut Client, query: &str) {
    let explained = run(client, &format!("EXPLAIN JSON_EXECUTION_PLAN {query}")).await;
    let plan: Value =
        serde_json::from_str(explained.split_once("== Physical Execution Plan ==").unwrap().1).unwrap();
    let vertices = plan["nodes"].as_array().unwrap().iter().rev();
    let planned: Vec<_> =
        vertices.flat_map(|vertex| vertex["plan"].as_str().unwrap().lines().map(name)).collect();
    let analysis = run(client, &format!("EXPLAIN ANALYZE {query}")).await;
    let ran = operators(&analysis).into_iter().map(|operator| name(&operator.line));
    assert_eq!(planned, Vec::from_iter(ran.filter(|name| name != "Output")), "{explained}\n{analysis}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explain_shows_the_workers_operators() {
    for deployment in &DEPLOYMENTS[..2] {
        let folder = TempDir::new().unwrap();
        let client = &mut client(*deployment, &folder).await;
        let explained = run(client, &format!("EXPLAIN {JOIN}")).await;
        assert!(explained.lines().all(|line| line.chars().count() <= WIDTH), "{explained}");
        let graph = unwrapped(explained.split_once("== Job Graph ==").unwrap().1);
        let scan = "Scan: facts, format=parquet, columns=[n, k], filter=[n > 60000, has_key(k)]";
        assert_contains(&graph, &["HashJoin: Inner, broadcast, on=[k = k]", scan]);
        assert!(!graph.contains("Exec") && !graph.contains("Filter:"), "{graph}");
        assert_explained_as_run(client, JOIN).await;

        let band = "SELECT a.n FROM facts a JOIN facts b ON a.n BETWEEN b.n AND b.n + 1";
        let explained = run(client, &format!("EXPLAIN {band}")).await;
        assert!(explained.contains("IndexJoin: Inner") && !explained.contains("NestedLoop"), "{explained}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tpch_runs_as_explained_and_returns_its_answers_rows() {
    let (scale, mut client) = (Scale::Hundredth, Deployment::Embedded(3).client().await);
    for table in tpch::create_tables(&tpch_data::folder(scale).unwrap().display().to_string()) {
        client.sql(&table).await.unwrap();
    }
    for number in tpch::QUERIES {
        let query = tpch::query(number, scale).unwrap();
        assert_explained_as_run(&mut client, &query).await;
        let analysis = run(&mut client, &format!("EXPLAIN ANALYZE {query}")).await;
        let answer = tpch::answer(number, scale).unwrap();
        assert_eq!(find(&analysis, "Output").rows, answer.rows.len() as u64, "q{number}: {analysis}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_summed_over_tasks() {
    for deployment in DEPLOYMENTS {
        let folder = TempDir::new().unwrap();
        let client = &mut client(deployment, &folder).await;
        let joined = run(client, &format!("EXPLAIN ANALYZE {JOIN}")).await;
        assert!(joined.lines().all(|line| line.chars().count() <= WIDTH), "{joined}");
        assert_eq!(find(&joined, "HashJoin").rows, 20_000, "{joined}");
        assert_eq!(find(&joined, "HashJoin").sizes, 1, "memory, but no spill: {joined}");
        assert_eq!(find(&joined, "Output: discarded").rows, 20_000, "{joined}");
        assert_eq!(joined.contains("(sent: "), matches!(deployment, Deployment::Cluster(..)), "{joined}");

        let grouped = "EXPLAIN ANALYZE SELECT k, SUM(n) FROM facts WHERE k <> 3 GROUP BY k";
        let grouped = run(client, grouped).await;
        assert_eq!(find(&grouped, "Scan: facts").rows, 90_000, "{grouped}");
        assert_eq!(find(&grouped, "HashAggregate: final").rows, 9, "{grouped}");
        assert_contains(&grouped, &["rows filtered out: 10,000"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skipped_data_and_skew_are_noted() {
    let folder = TempDir::new().unwrap();
    let client = &mut client(Deployment::Cluster(4, Exchange::Pipelined), &folder).await;
    client.sql("INSERT INTO facts VALUES (-1, -1)").await.unwrap();
    let few = run(client, "EXPLAIN ANALYZE SELECT n FROM facts WHERE k < 0").await;
    assert_eq!(find(&few, "Scan: facts").rows, 1, "{few}");
    assert!(few.contains(" skipped: ") && !few.contains("filtered out"), "{few}");

    let one_key = "SELECT n, RANK() OVER (PARTITION BY n > 0 ORDER BY n) FROM numbers";
    let skewed = run(client, &format!("EXPLAIN ANALYZE {one_key}")).await;
    assert_contains(&skewed, &["(skew: 100,000 rows in one partition, median 0)"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_insert_writes_once_and_explain_alone_never() {
    for deployment in DEPLOYMENTS {
        let folder = TempDir::new().unwrap();
        let client = &mut client(deployment, &folder).await;
        let insert = "INSERT INTO copies SELECT n FROM facts WHERE k = 7";
        client.sql(&format!("EXPLAIN {insert}")).await.unwrap();
        let analysis = run(client, &format!("EXPLAIN ANALYZE {insert}")).await;
        assert_eq!(find(&analysis, "Output: to ").rows, 10_000, "{analysis}");
        assert_contains(&analysis, &["default_database.copies", "(written: "]);
        assert_eq!(run(client, "SELECT COUNT(*) FROM copies").await, "10000");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sort_in_little_memory_shows_its_spill() {
    let options = Options::from_iter([("taskmanager.memory.process.size", "160m")]);
    let mut client = Deployment::Embedded(2).client_with(options).await;
    let script =
        "CREATE TABLE wide (n INT, s STRING) WITH ('connector' = 'datagen', 'fields.s.length' = '1000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '60000');
         EXPLAIN ANALYZE SELECT n, s FROM wide ORDER BY s";
    let analysis = run(&mut client, script).await;
    let sort = find(&analysis, "Sort: by=[s]");
    assert_eq!((sort.rows, sort.sizes), (60_000, 2), "{analysis}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_and_failures_give_one_error() {
    for deployment in &DEPLOYMENTS[..2] {
        let client = &mut deployment.client().await;
        client.sql("CREATE TABLE endless (n INT) WITH ('connector' = 'datagen')").await.unwrap();
        let error = failure(client, "EXPLAIN ANALYZE SELECT n FROM endless").await;
        assert_contains(&error, &["endless` is unbounded, so `EXPLAIN ANALYZE` would never end"]);
        let error =
            failure(client, "EXPLAIN ANALYZE SELECT CAST(s AS INT) FROM (VALUES ('1'), ('oops')) t (s)")
                .await;
        assert_contains(&error, &["oops"]);
        let error =
            failure(client, "SET 'execution.runtime-mode' = 'STREAMING'; EXPLAIN ANALYZE SELECT 1").await;
        assert_contains(&error, &["measures only batch jobs"]);
    }
}

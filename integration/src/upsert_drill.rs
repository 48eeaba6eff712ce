//! Kills workers and the leader while nine kinds of updating query write to upsert sinks with default options.
//! Each table must end with the answer of the batch query.

use std::{collections::BTreeMap, env, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use krafka::consumer::IsolationLevel;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg::{Client, Execution};
use thalweg_graph::JobId;
use thalweg_sql::Session;
use tokio::time::{sleep, timeout};

use crate::{
    binary::binary,
    deployment::Deployment,
    expect::text,
    kafka::Topics,
    opensearch::SearchNode,
    processes::{Cluster, ClusterConfig},
    wait,
};

/// Each table with its query. In all but the first, keys go and never return, so a false row would stay.
pub const QUERIES: [(&str, &str); 9] = [
    ("upsert_totals", "SELECT MOD(n, 20) AS k, COUNT(*) AS v FROM numbers GROUP BY MOD(n, 20)"),
    ("upsert_having", "SELECT g AS k, c AS v FROM sizes WHERE c < 70"),
    ("upsert_counts", "SELECT c AS k, COUNT(*) AS v FROM (SELECT COUNT(*) AS c FROM numbers GROUP BY MOD(n, 7)) GROUP BY c"),
    (
        "upsert_top",
        "SELECT n AS k, place AS v FROM (SELECT n,
           ROW_NUMBER() OVER (PARTITION BY MOD(n, 3) ORDER BY n DESC) AS place FROM numbers) WHERE place <= 3",
    ),
    ("upsert_limit", "SELECT n AS k, n AS v FROM numbers ORDER BY k DESC LIMIT 5"),
    (
        "upsert_not_exists",
        "SELECT n AS k, n AS v FROM numbers AS a WHERE NOT EXISTS (SELECT 1 FROM numbers AS b WHERE b.n = a.n + 50)",
    ),
    (
        "upsert_outer_join",
        "SELECT a.g * 100 + COALESCE(b.c, 0) AS k, a.c AS v FROM sizes AS a LEFT JOIN sizes AS b ON b.g = a.g + 70",
    ),
    (
        "upsert_join",
        "SELECT n AS k, r AS v FROM numbers
           JOIN (SELECT MOD(n, 5) AS r, MAX(n) AS m FROM numbers GROUP BY MOD(n, 5)) ON n = m",
    ),
    (
        "upsert_union",
        "SELECT g AS k, c AS v FROM sizes WHERE c < 70
           UNION ALL SELECT -MAX(n) AS k, COUNT(*) AS v FROM numbers GROUP BY MOD(n, 4)",
    ),
];

const KILLS: u64 = 30;
const WORKERS: usize = 2;
/// So many rows that the stream does not end before its last kill.
const ROWS_PER_KILL: u64 = 1_500;

/// The tables of [`QUERIES`] in one system. Each has the key `k` and one value, both `BIGINT`.
pub struct SinkTables {
    /// One `CREATE TABLE` for each query.
    pub ddl: String,
    /// The expression that makes the second column of `v`.
    pub written: &'static str,
    pub read: TableReader,
}

/// How the rows are read back.
pub enum TableReader {
    /// By a batch query, with this expression for the value.
    Query(&'static str),
    /// From topics of JSON, since a batch job cannot read a changelog.
    Topics(Box<Topics>),
    /// From indexes, since their connector has no source.
    Indexes(&'static SearchNode),
}

impl TableReader {
    /// Returns the rows of table `name` in the order of their keys.
    async fn rows(&self, batch: &mut Client, name: &str) -> Result<String> {
        let topics = match self {
            Self::Query(value) => {
                return Ok(text(&batch.sql(&format!("SELECT k, {value} FROM {name} ORDER BY k")).await?));
            }
            Self::Indexes(node) => {
                let mut rows = Vec::from_iter(node.documents(name).await?.into_values());
                rows.sort_by_key(|row| row["k"].as_i64());
                return Ok(
                    Vec::from_iter(rows.iter().map(|row| format!("{},{}", row["k"], row["v"]))).join("\n")
                );
            }
            Self::Topics(topics) => topics,
        };
        let fields = |json: &str| serde_json::from_str::<BTreeMap<String, i64>>(json);
        let mut rows = BTreeMap::new();
        for record in topics.read_all(name, IsolationLevel::ReadCommitted).await? {
            let key = fields(record.key_str().context("a record has no key")?)?["k"];
            match record.value_str() {
                Some(value) => rows.insert(key, format!("{key},{}", fields(value)?["v"])),
                None => rows.remove(&key),
            };
        }
        Ok(Vec::from_iter(rows.into_values()).join("\n"))
    }
}

impl SinkTables {
    /// Declares the columns `k` and `v`. `options` gives a table's options for its name.
    pub fn flat(options: impl Fn(&str) -> String) -> Self {
        let columns = "k BIGINT, v BIGINT, PRIMARY KEY (k) NOT ENFORCED";
        let ddl =
            QUERIES.map(|(name, _)| format!("CREATE TABLE {name} ({columns}) WITH ({});", options(name)));
        Self { ddl: ddl.concat(), written: "v", read: TableReader::Query("v") }
    }
}

/// Makes 30 kills, or as many as `THALWEG_KILLS` says. Each hits all queries.
pub async fn run(tables: SinkTables) -> Result<()> {
    run_on_cluster(tables, true).await
}

/// Like [`run`], without a checkpoint directory or interval. It spares the leader, which has the undo logs.
pub async fn run_without_checkpoints(tables: SinkTables) -> Result<()> {
    run_on_cluster(tables, false).await
}

async fn run_on_cluster(tables: SinkTables, takes_checkpoints: bool) -> Result<()> {
    let kills = env::var("THALWEG_KILLS").map_or(Ok(KILLS), |kills| kills.parse())?;
    let folder = tempfile::tempdir()?;
    let url = format!("file://{}", folder.path().display());
    let options = [
        ("execution.checkpointing.interval", "700 ms"),
        ("execution.checkpointing.dir", url.as_str()),
        ("execution.checkpointing.savepoint-dir", url.as_str()),
        ("execution.checkpointing.tolerable-failed-checkpoints", "1000"),
        ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
        ("restart-strategy.exponential-delay.max-backoff", "100 ms"),
        ("restart-strategy.exponential-delay.attempts-before-reset-backoff", "1000"),
        ("heartbeat.interval", "300 ms"),
        ("heartbeat.timeout", "4 s"),
    ];
    let mut config = ClusterConfig { members: 1, ..ClusterConfig::new(binary(), WORKERS, 1) };
    config.options.0.extend(options.map(|(name, value)| (name.to_owned(), value.to_owned())));
    if !takes_checkpoints {
        config.options.0.remove("execution.checkpointing.interval");
        config.options.0.remove("execution.checkpointing.dir");
    }
    let cluster = Cluster::start(config).await?;
    drill(&cluster, &tables, kills, takes_checkpoints).await.with_context(|| cluster.logs())
}

async fn drill(cluster: &Cluster, tables: &SinkTables, kills: u64, takes_checkpoints: bool) -> Result<()> {
    let SinkTables { ddl, written, read } = tables;
    let count = (kills + 2) * ROWS_PER_KILL;
    let ddl = format!(
        "{ddl} CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{count}');
         CREATE VIEW sizes AS SELECT n - MOD(n, 70) AS g, COUNT(*) AS c FROM numbers GROUP BY n - MOD(n, 70);"
    );
    let mut batch = Deployment::Embedded(1).client().await;
    batch.sql(&ddl).await?;
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await?;
    let settings = "SET 'execution.runtime-mode' = 'STREAMING'; SET 'parallelism.default' = '2';
                    SET 'table.exec.source.rows-per-second' = '50';";
    client.sql(&format!("{settings} {ddl}")).await?;
    let inserts =
        QUERIES.map(|(name, query)| format!("INSERT INTO {name} SELECT k, {written} FROM ({query});"));
    let statement = format!("EXECUTE STATEMENT SET BEGIN {} END", inserts.concat());
    let first = submit(&mut client, &statement).await?;

    let seed = crate::random::seed();
    eprintln!("the seed is {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    for _ in 0..kills {
        wait_for_new_rows(&mut batch, read).await?;
        sleep(Duration::from_millis(random.random_range(0..1_000))).await;
        if takes_checkpoints && random.random_ratio(1, 5) {
            cluster.restart_job_manager().await?;
        } else {
            let worker = random.random_range(0..WORKERS);
            cluster.kill_worker(worker);
            cluster.replace_worker(worker).await?;
        }
    }
    wait_for_new_rows(&mut batch, read).await?;
    let stop = format!("STOP JOB '{first}' WITH SAVEPOINT");
    let savepoint =
        wait::until_some("a savepoint", async || Ok(Some(text(&client.sql(&stop).await?)))).await?;
    let restore = format!(
        "SET 'table.exec.source.rows-per-second' = '0'; SET 'execution.state-recovery.path' = '{savepoint}'"
    );
    client.sql(&restore).await?;
    let second = submit(&mut client, &statement).await?;
    timeout(wait::TIMEOUT, client.wait(second)).await??;
    for (name, query) in QUERIES {
        let expected = text(&batch.sql(&format!("SELECT k, v FROM ({query}) ORDER BY k")).await?);
        let stored = read.rows(&mut batch, name).await?;
        ensure!(stored == expected, "`{name}` has\n{stored}\ninstead of\n{expected}");
    }
    Ok(())
}

async fn submit(client: &mut Client, statement: &str) -> Result<JobId> {
    match client.execute(&Session::parse(statement)?[0]).await? {
        Execution::Job { job, .. } => Ok(job),
        _ => bail!("no job has started"),
    }
}

async fn wait_for_new_rows(batch: &mut Client, read: &TableReader) -> Result<()> {
    let before = read.rows(batch, "upsert_totals").await?;
    wait::until("new rows", async || Ok(read.rows(batch, "upsert_totals").await? != before)).await
}

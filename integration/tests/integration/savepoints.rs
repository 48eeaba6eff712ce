//! Tests taking savepoints, stopping with them and restoring from them at a different parallelism.
//!
//! The combined output of the jobs must match the same query in batch mode.

use std::{path::Path, time::Duration};

use serde_json::{Value, json};
use tempfile::TempDir;
use thalweg::{Client, Execution};
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    binary::binary,
    processes::{Cluster, ClusterConfig},
    stream_drill::{compare, counted},
};
use thalweg_sql::Session;

use crate::rest::{DESCRIPTION, validator};

const ROWS: u64 = 60_000;
/// So slow that a job still runs when a test stops it, even on a busy machine.
const ROWS_PER_SECOND: u64 = 2_000;
const TIMEOUT: Duration = Duration::from_secs(180);

const SUBTASKS: &str = "/jobs/{jobid}/checkpoints/details/{checkpointid}/subtasks/{vertexid}";

const QUERY: &str = "SELECT window_end, k, COUNT(*) AS n, SUM(v) AS s \
                     FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '5' SECOND)) \
                     GROUP BY window_start, window_end, k";

struct Fixture {
    cluster: Cluster,
    client: Client,
    folder: TempDir,
}

impl Fixture {
    async fn start() -> Fixture {
        let cluster = Cluster::start(ClusterConfig::new(binary(), 1, 3)).await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let options: Options = [
            ("execution.runtime-mode", "STREAMING".to_owned()),
            ("execution.checkpointing.interval", "50 ms".to_owned()),
            ("execution.checkpointing.dir", format!("file://{}/checkpoints", folder.path().display())),
            (
                "execution.checkpointing.savepoint-dir",
                format!("file://{}/savepoints", folder.path().display()),
            ),
            ("restart-strategy.type", "none".to_owned()),
        ]
        .into_iter()
        .collect();
        let mut client = Client::remote(&cluster.address, options).await.unwrap();
        let last = ROWS - 1;
        let tables = format!(
            "CREATE TABLE events (id BIGINT, k BIGINT, v BIGINT, \
               ts AS CAST(TIMESTAMPADD(SECOND, CAST(id / 100 AS INT), TIMESTAMP '2026-01-01 00:00:00') AS TIMESTAMP(3)), \
               WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) \
             WITH ('connector' = 'datagen', 'number-of-rows' = '{ROWS}', 'rows-per-second' = '{ROWS_PER_SECOND}', \
               'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '{last}', \
               'fields.k.min' = '0', 'fields.k.max' = '9', 'fields.v.min' = '1', 'fields.v.max' = '1000'); \
             CREATE TABLE sums (window_end TIMESTAMP(3), k BIGINT, n BIGINT, s BIGINT) \
             WITH ('connector' = 'filesystem', 'path' = '{}/sums', 'format' = 'csv')",
            folder.path().display()
        );
        client.sql(&tables).await.unwrap();
        Fixture { cluster, client, folder }
    }

    /// Lets the next job read the rest of the rows at once.
    async fn unthrottle(&mut self) {
        self.client.sql("ALTER TABLE events SET ('rows-per-second' = '1000000000')").await.unwrap();
    }

    /// Starts the job, restoring from `savepoint` if one is given.
    async fn insert(&mut self, parallelism: u32, savepoint: Option<&str>) -> JobId {
        self.insert_query(QUERY, parallelism, savepoint).await
    }

    async fn insert_query(&mut self, query: &str, parallelism: u32, savepoint: Option<&str>) -> JobId {
        let savepoint = savepoint.unwrap_or_default();
        let set = format!(
            "SET 'parallelism.default' = '{parallelism}'; SET 'execution.state-recovery.path' = '{savepoint}'"
        );
        self.client.sql(&set).await.unwrap();
        let insert = Session::parse(&format!("INSERT INTO sums {query}")).unwrap();
        match self.client.execute(&insert[0]).await.unwrap() {
            Execution::Job { job, .. } => job,
            _ => panic!("an INSERT did not start a job"),
        }
    }

    /// Asserts that `query` cannot be restored from `savepoint`, and returns the error.
    async fn refused(&mut self, savepoint: &str, query: &str) -> String {
        let set = format!("SET 'execution.state-recovery.path' = '{savepoint}'");
        self.client.sql(&set).await.unwrap();
        let refused = self.client.sql(&format!("INSERT INTO sums {query}")).await;
        let _ = self.client.sql("SET 'execution.state-recovery.path' = ''").await.unwrap();
        format!("{:#}", refused.expect_err("the statement should be rejected"))
    }

    async fn get(&self, path: &str) -> Value {
        self.cluster.get(&format!("/v1{path}")).await.unwrap()
    }

    /// Triggers a savepoint or a stop, waits for it to complete and returns the operation's result.
    async fn trigger(&self, job: JobId, action: &str, body: Value) -> Value {
        let url = self.cluster.url(&format!("/v1/jobs/{job}/{action}"));
        let response = thalweg_integration::http::client().post(url).json(&body).send().await.unwrap();
        assert_eq!(response.status(), 202, "{}", response.text().await.unwrap());
        let accepted: Value = response.json().await.unwrap();
        let trigger = accepted["request-id"].as_str().unwrap();
        let path = format!("/jobs/{job}/savepoints/{trigger}");
        self.wait_for(&path, |status| status["status"]["id"] == "COMPLETED").await["operation"].clone()
    }

    async fn wait_for(&self, path: &str, is_match: impl Fn(&Value) -> bool) -> Value {
        let waiting = async {
            loop {
                let response = self.get(path).await;
                if is_match(&response) {
                    return response;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let response = tokio::time::timeout(TIMEOUT, waiting).await;
        response.unwrap_or_else(|_| panic!("timed out polling {path}:\n{}", self.cluster.logs()))
    }

    /// Gets a path, with the id of the newest completed checkpoint in place of `{checkpointid}`.
    async fn get_of_newest(&self, job: JobId, path: &str) -> Value {
        let checkpoints = format!("/jobs/{job}/checkpoints");
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            let id = self.get(&checkpoints).await["latest"]["completed"]["id"].clone();
            let url = format!("/v1{path}")
                .replace("{jobid}", &job.to_string())
                .replace("{checkpointid}", &id.to_string())
                .replace("{vertexid}", &format!("{:032x}", 1));
            let error = match self.cluster.get(&url).await {
                Ok(response) => return response,
                Err(error) => error,
            };
            // On a busy machine, it can leave the short history between the two requests.
            let oldest = self.get(&checkpoints).await["history"].as_array().unwrap().last().cloned();
            let has_left = oldest.unwrap()["id"].as_u64().unwrap() > id.as_u64().unwrap();
            assert!(has_left && tokio::time::Instant::now() < deadline, "{url}: {error}");
        }
    }

    /// Checks the responses of the checkpoint endpoints against the OpenAPI description.
    async fn check_description(&self, job: JobId) {
        let description = self.get(&DESCRIPTION["/v1".len()..]).await;
        for path in [
            "/jobs/{jobid}/checkpoints",
            "/jobs/{jobid}/checkpoints/config",
            "/jobs/{jobid}/checkpoints/details/{checkpointid}",
            SUBTASKS,
        ] {
            let schema = &description["paths"][path]["get"]["responses"]["200"]["content"]["application/json"]
                ["schema"];
            let response = self.get_of_newest(job, path).await;
            let errors: Vec<String> = validator(&description, schema)
                .iter_errors(&response)
                .map(|error| error.to_string())
                .collect();
            assert!(errors.is_empty(), "{path}: {errors:?}\n{response:#}");
        }
    }

    async fn wait_until_finished(&self, job: JobId) {
        self.wait_for(&format!("/jobs/{job}/status"), |status| status["status"] == "FINISHED").await;
    }
}

fn path_of(url: &str) -> &Path {
    Path::new(url.strip_prefix("file://").expect("the savepoint has a URL"))
}

/// Disposes of a savepoint through the CLI. Returns the output and whether the command succeeded.
fn dispose(url: &str) -> (String, bool) {
    let ran = binary().command().args(["savepoint", "--dispose", url]).output().unwrap();
    let text = [ran.stdout, ran.stderr].concat();
    (String::from_utf8_lossy(&text).into_owned(), ran.status.success())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_is_restored_from_savepoints_at_different_parallelisms() {
    let mut fixture = Fixture::start().await;
    let first = fixture.insert(2, None).await;
    let path = format!("/jobs/{first}/checkpoints");
    let completed = |response: &Value| response["latest"]["completed"]["id"].as_u64();
    let response = fixture.wait_for(&path, |response| completed(response) >= Some(2)).await;
    assert_eq!(response["latest"]["restored"], Value::Null);
    fixture.check_description(first).await;
    let parts = fixture.get_of_newest(first, SUBTASKS).await;
    assert_eq!(parts["num_acknowledged_subtasks"], parts["subtasks"].as_array().unwrap().len(), "{parts}");
    let taken = fixture.trigger(first, "savepoints", json!({})).await;
    let savepoint = taken["location"].as_str().unwrap_or_else(|| panic!("{taken}")).to_owned();
    assert!(path_of(&savepoint).join("_metadata").is_file());

    let stopped = fixture.trigger(first, "stop", json!({})).await["location"].clone();
    fixture.wait_until_finished(first).await;
    let second = fixture.insert(3, stopped.as_str()).await;
    let path = format!("/jobs/{second}/checkpoints");
    let response = fixture.wait_for(&path, |response| completed(response) >= Some(1)).await;
    let restored = &response["latest"]["restored"];
    assert_eq!(
        (&restored["external_path"], &restored["is_savepoint"]),
        (&stopped, &json!(true)),
        "{restored}"
    );
    fixture.check_description(second).await;
    let stopped = fixture.trigger(second, "stop", json!({})).await["location"].clone();
    fixture.wait_until_finished(second).await;
    // A restore needs neither the savepoint's original place nor the output that was committed with it.
    let (moved, archive) = (fixture.folder.path().join("moved"), fixture.folder.path().join("archive"));
    let table = fixture.folder.path().join("sums");
    std::fs::rename(path_of(stopped.as_str().unwrap()), &moved).unwrap();
    std::fs::rename(&table, &archive).unwrap();
    fixture.unthrottle().await;
    let third = fixture.insert(1, moved.to_str()).await;
    fixture.wait_until_finished(third).await;
    std::fs::create_dir_all(&table).unwrap();
    std::fs::rename(&archive, table.join("archive")).unwrap();

    let copy = fixture.folder.path().join("copy");
    assert!(std::process::Command::new("cp").arg("-r").args([&moved, &copy]).status().unwrap().success());
    std::fs::write(copy.join("notes"), "").unwrap();
    assert!(dispose(copy.to_str().unwrap()).1);
    let entries = |folder| std::fs::read_dir(folder).unwrap().count();
    assert_eq!(entries(copy), 1, "only the notes are left of the copy");
    assert!(entries(moved.join("state")) > 0, "the original keeps its files");

    // A query without the window aggregate leaves that operator's state unclaimed.
    let other = "SELECT ts, k, v, v FROM events";
    let error = fixture.refused(&savepoint, other).await;
    assert!(error.contains("WindowAggregate") && error.contains("ignore-unclaimed-state"), "{error}");
    let explain = format!("EXPLAIN UPGRADE '{savepoint}' FOR INSERT INTO sums {other}");
    let upgrade_plan = format!("{:?}", fixture.client.sql(&explain).await.unwrap());
    assert!(
        upgrade_plan.contains("kept Source: events 1") && upgrade_plan.contains("dropped "),
        "{upgrade_plan}"
    );

    // Disposing of a checkpoint must fail. Its manifest differs from a savepoint's only in this flag.
    let manifest = std::fs::read_to_string(path_of(&savepoint).join("_metadata")).unwrap();
    let checkpoint = manifest.replace("\"savepoint\":true", "\"savepoint\":false");
    assert_ne!(checkpoint, manifest);
    let file = fixture.folder.path().join("_metadata");
    std::fs::write(&file, checkpoint).unwrap();
    let (text, done) = dispose(&format!("file://{}", file.display()));
    assert!(!done && text.contains("is a checkpoint of job") && file.is_file(), "{text}");
    assert_eq!(dispose(&savepoint), (format!("Savepoint '{savepoint}' disposed.\n"), true));
    assert!(!path_of(&savepoint).exists());
    let (text, done) = dispose(&savepoint);
    assert!(!done && text.contains("does not exist"), "{text}");

    let left: Vec<_> = std::fs::read_dir(fixture.folder.path().join("checkpoints")).unwrap().collect();
    assert!(left.is_empty(), "jobs that have finished leave no checkpoints: {left:?}");
    fixture.client.sql("SET 'execution.runtime-mode' = 'BATCH'").await.unwrap();
    let expected = counted(&fixture.client.sql(QUERY).await.unwrap()).unwrap();
    let found = counted(&fixture.client.sql("SELECT * FROM sums").await.unwrap()).unwrap();
    compare(&expected, &found).unwrap();
}

/// The operators that feed a `LIMIT` lose their state once it is reached. At parallelism 1 they share a chain
/// with it, and restoring that chain must not emit more rows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_finished_limit_stays_finished_when_restored_at_parallelism_1() {
    const WANTED: usize = 3;
    let query = format!(
        "SELECT CAST(NULL AS TIMESTAMP(3)), k, CAST(-1 AS BIGINT), CAST(-1 AS BIGINT) FROM (SELECT DISTINCT k FROM events LIMIT {WANTED}) \
         UNION ALL SELECT ts, k, v, v FROM events"
    );
    let mut fixture = Fixture::start().await;
    let first = fixture.insert_query(&query, 3, None).await;
    let limit_finished = |details: &Value| {
        let vertices = details["vertices"].as_array().unwrap();
        vertices.iter().any(|vertex| {
            let is_limit = vertex["name"].as_str().is_some_and(|name| name.contains("Limit"));
            is_limit && vertex["status"] == "FINISHED"
        })
    };
    fixture.wait_for(&format!("/jobs/{first}"), limit_finished).await;
    let stopped = fixture.trigger(first, "stop", json!({})).await["location"].as_str().unwrap().to_owned();
    fixture.wait_until_finished(first).await;
    fixture.unthrottle().await;
    let second = fixture.insert_query(&query, 1, Some(&stopped)).await;
    fixture.wait_until_finished(second).await;
    fixture.client.sql("SET 'execution.runtime-mode' = 'BATCH'").await.unwrap();
    let found = fixture.client.sql("SELECT n < 0, COUNT(*) FROM sums GROUP BY n < 0").await.unwrap();
    let expected = [("true".to_owned(), WANTED), ("false".to_owned(), ROWS as usize)];
    let expected = expected.map(|(is_first, count)| (format!("{is_first}|{count}"), 1));
    compare(&expected.into_iter().collect(), &counted(&found).unwrap()).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_or_corrupt_savepoint_is_named_in_the_error() {
    let mut fixture = Fixture::start().await;
    let failure = async |fixture: &Fixture, job: JobId| {
        let path = format!("/jobs/{job}");
        let details = fixture.wait_for(&path, |details| details["state"] == "FAILED").await;
        details["failure"]["message"].as_str().unwrap().to_owned()
    };
    let error = fixture.refused("file:///no/such/savepoint", QUERY).await;
    assert!(error.contains("`file:///no/such/savepoint` does not exist"), "{error}");

    let job = fixture.insert(1, None).await;
    fixture
        .wait_for(&format!("/jobs/{job}/checkpoints"), |response| !response["latest"]["completed"].is_null())
        .await;
    let savepoint = fixture.trigger(job, "stop", json!({})).await["location"].as_str().unwrap().to_owned();
    fixture.wait_until_finished(job).await;
    let state = std::fs::read_dir(path_of(&savepoint).join("state")).unwrap().next().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&state).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&state, bytes).unwrap();
    let job = fixture.insert(1, Some(&savepoint)).await;
    let error = failure(&fixture, job).await;
    assert!(error.contains("is damaged") && error.contains(&state.display().to_string()), "{error}");
}

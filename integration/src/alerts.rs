//! A cluster whose schedule fails or succeeds on demand, for tests of alerts. Every target of an alert, even one
//! that must be refused, is a server or program that the test has started on this machine.

use std::{fmt::Debug, fs, time::Duration};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    binary::binary,
    processes::{Cluster, ClusterConfig},
};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Generous, because the machine may be busy with other tests.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The input on which a run fails.
pub const BAD_NUMBER: &str = "zwölf";

/// A cluster, and the input of its schedule.
#[derive(Debug)]
pub struct AlertFixture {
    pub cluster: Cluster,
    folder: TempDir,
}

/// Configures a JobManager with one worker. The names of `options` follow `security.alerts.`.
pub fn config(options: &[(&str, &str)]) -> ClusterConfig {
    let mut config = ClusterConfig::new(binary(), 1, 1);
    config.options =
        options.iter().map(|(name, value)| (format!("security.alerts.{name}"), *value)).collect();
    config
}

impl AlertFixture {
    /// Starts a cluster whose runs fail until [`repair_input`](Self::repair_input) is called.
    pub async fn start(config: ClusterConfig) -> Self {
        let fixture =
            Self { cluster: Cluster::start(config).await.unwrap(), folder: tempfile::tempdir().unwrap() };
        fs::write(fixture.folder.path().join("numbers.csv"), format!("{BAD_NUMBER}\n")).unwrap();
        fixture
    }

    /// Makes the next runs succeed.
    pub fn repair_input(&self) {
        fs::write(self.folder.path().join("numbers.csv"), "12\n").unwrap();
    }

    /// Adds a schedule `etl` that runs only when triggered, and tells each target of the events `on`.
    pub async fn add(&self, on: &[&str], targets: &[&str]) {
        let (status, response) = self.try_add(on, targets, json!({})).await;
        assert_eq!(status, 201, "{response}");
    }

    /// Like [`add`](Self::add), with further fields of the schedule. Returns the status and the response.
    pub async fn try_add(&self, on: &[&str], targets: &[&str], fields: Value) -> (u16, Value) {
        let script = format!(
            "CREATE TABLE numbers (n STRING)\n\
             WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');\n\
             CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');\n\
             INSERT INTO nowhere SELECT CAST(n AS INT) FROM numbers;",
            self.folder.path().join("numbers.csv").display()
        );
        let notify: Vec<_> = targets.iter().map(|to| json!({ "on": on, "to": to })).collect();
        let mut schedule = json!({
            "name": "etl", "script": script, "cron": "@yearly", "start": "2200-01-01", "notify": notify,
        });
        schedule.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        self.post("/schedules", &schedule).await
    }

    /// Triggers a run and returns its number.
    pub async fn trigger(&self) -> u64 {
        let (status, response) = self.post("/schedules/etl/trigger", &json!({})).await;
        assert_eq!(status, 202, "{response}");
        self.runs_when(|runs| !runs.is_empty()).await[0]["run"].as_u64().unwrap()
    }

    async fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        let leader = self.cluster.member_address(self.cluster.leader(&[]).await.unwrap());
        let client = crate::http::client();
        let response = client.post(format!("http://{leader}/v1{path}")).json(body).send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap())
    }

    /// Waits until the runs, newest first, satisfy `holds`.
    pub async fn runs_when(&self, holds: impl Fn(&Vec<Value>) -> bool) -> Vec<Value> {
        let look = async || {
            let response = self.cluster.get("/v1/schedules/etl/runs").await.unwrap_or_default();
            response["runs"].as_array().cloned().unwrap_or_default()
        };
        self.wait_until(look, holds).await
    }

    /// Waits until a run has notices and each satisfies `holds`. Returns the run.
    pub async fn run_when(&self, number: u64, holds: impl Fn(&Value) -> bool) -> Value {
        let is_it = |run: &Value| {
            let notices = run["notices"].as_array().unwrap();
            run["run"] == number && !notices.is_empty() && notices.iter().all(&holds)
        };
        self.runs_when(|runs| runs.iter().any(is_it)).await.into_iter().find(is_it).unwrap()
    }

    /// Polls `look` until its result satisfies `holds`, and returns that result.
    pub async fn wait_until<T: Debug>(&self, look: impl AsyncFn() -> T, holds: impl Fn(&T) -> bool) -> T {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            let seen = look().await;
            if holds(&seen) {
                return seen;
            }
            assert!(tokio::time::Instant::now() < deadline, "last seen: {seen:#?}\n{}", self.cluster.logs());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns whether a notice has reached its target.
pub fn is_delivered(notice: &Value) -> bool {
    notice["status"] == "DELIVERED"
}

/// Returns whether a notice is delivered or given up.
pub fn is_settled(notice: &Value) -> bool {
    notice["status"] != "PENDING"
}

/// Returns whether at least one attempt to deliver a notice has ended.
pub fn was_tried(notice: &Value) -> bool {
    notice["attempts"] != 0
}

/// Returns the status and the failure of each notice of a run, sorted.
pub fn outcomes(run: &Value) -> Vec<String> {
    let outcome = |notice: &Value| format!("{} {}", text(&notice["status"]), text(&notice["failure"]));
    let mut outcomes: Vec<_> = run["notices"].as_array().unwrap().iter().map(outcome).collect();
    outcomes.sort();
    outcomes
}

/// Returns a JSON string's text, or nothing for `null`.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

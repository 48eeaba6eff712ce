//! Runs the part of the shared suite that needs no batch scan, which a table that never ends does not have.

use std::{
    collections::BTreeMap,
    sync::OnceLock,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use async_trait::async_trait;
use serde_json::Value;
use thalweg_integration::{
    conformance::{Capability, Subject},
    conformance_tests,
    deployment::Deployment,
    flume::{Agent, Flow},
    wait::TIMEOUT,
};

use super::jobs::lines;

const TABLES: [&str; 7] = [
    "conformance_updates",
    "conformance_lookups",
    "conformance_overwrite",
    "conformance_mistakes",
    "conformance_failed",
    "conformance_restored",
    "conformance_overflow",
];

/// An agent with a flow into a directory for each table.
struct Flume {
    agent: Agent,
    flows: BTreeMap<&'static str, Flow>,
}

fn shared() -> &'static Flume {
    static SHARED: OnceLock<Flume> = OnceLock::new();
    SHARED.get_or_init(|| {
        let sink = |name| format!("type=file_roll sink.rollInterval=0 sink.directory=@DATA@/{name}");
        let flows = BTreeMap::from(TABLES.map(|name| (name, Flow::new("type=avro", &sink(name)))));
        Flume { agent: Agent::start(flows.values()).unwrap(), flows }
    })
}

#[async_trait]
impl Subject for &'static Flume {
    async fn create(&self, name: &str) -> Result<String> {
        std::fs::create_dir_all(self.agent.folder.join(name))?;
        let port = self.flows[name].port;
        Ok(format!("'connector' = 'flume', 'hostname' = '127.0.0.1', 'port' = '{port}', 'format' = 'json'"))
    }

    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>> {
        // A channel keeps the order, so all earlier events are in the files once this one is.
        let (marker, options) =
            (rand::random::<u64>().to_string(), self.create(name).await?.replace("json", "raw"));
        let script = format!(
            "CREATE TABLE marker (m STRING) WITH ({options}); INSERT INTO marker VALUES ('{marker}')"
        );
        Deployment::Embedded(1).client().await.sql(&script).await?;
        let folder = self.agent.folder.join(name);
        let deadline = Instant::now() + TIMEOUT;
        while !lines(&folder).contains(&marker) {
            ensure!(Instant::now() < deadline, "the agent has not emptied its channel");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let rows = lines(&folder)
            .iter()
            .map(|line| serde_json::from_str(line))
            .collect::<Result<Vec<Value>, _>>()?;
        Ok(rows
            .iter()
            .filter_map(|row| Some((row["id"].as_i64()?, row["txt"].as_str().map(str::to_owned))))
            .collect())
    }

    fn can(&self, capability: Capability) -> bool {
        capability == Capability::EmptyStrings
    }
}

conformance_tests!(shared(); sinks);
conformance_tests!(shared() =>
    updates_and_deletions_are_applied_or_refused
    lookups_match_joins_or_are_refused
    an_overwrite_replaces_all_rows_or_is_refused
    mistakes_are_named_and_secrets_are_not
);

//! Measures the time from submission to the first row on a session whose worker already runs.

use std::{path::Path, process::Command, time::Instant};

use anyhow::{Result, ensure};
use serde_json::json;
use thalweg::Client;
use thalweg_graph::Options;
use thalweg_integration::{
    statistics::quantile,
    stream_drill::counted,
    yarn::{Gateway, Yarn},
};

use crate::report::Report;

const WARM_UP: usize = 20;
const QUERY: &str = "SELECT SUM(n) FROM ones";

pub async fn run(binary: &Path, repetitions: usize) -> Result<Report> {
    let yarn = Yarn::start(&[])?;
    let gateway = Gateway::new(&yarn, binary)?;
    yarn.hdfs.client().put("/ones/1.csv", "1\n".repeat(25).into()).await?;
    let table = format!(
        "CREATE TABLE ones (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')",
        yarn.hdfs.url_of("/ones")
    );
    let session =
        gateway.session(&["-Dslotmanager.number-of-slots.min=1", "-Dparallelism.default=1"]).await?;
    session.wait_for_quorum().await?;

    // The copies of the binary are still being written back, which would stall the Raft log.
    ensure!(Command::new("sync").status()?.success(), "`sync` failed");
    let options = Options::from_iter([("rest.token", session.token().await?)]);
    let mut client = Client::remote(&session.find_leader().await?.0, options).await?;
    client.sql(&table).await?;
    let connected =
        time(repetitions, async || Ok(counted(&client.sql(QUERY).await?)?.into_keys().collect())).await?;
    let script = format!("{table}; {QUERY}");
    let command = time(repetitions, async || gateway.sql(&session, &script).await).await?;

    let method =
        format!("A sum over 25 rows in HDFS, with three JobManagers and one worker, {repetitions} times.");
    let mut report =
        Report::new("Latency of a warm YARN session", &method, &["client", "p50 ms", "p90 ms", "max ms"]);
    for (name, times_ms) in [("already connected", connected), ("`thalweg sql -yid`, start to exit", command)]
    {
        let cells = [0.5, 0.9, 1.0].map(|fraction| format!("{:.1}", quantile(&times_ms, fraction)));
        report.row([name.to_owned()].into_iter().chain(cells));
        report.figures[name] = json!({ "times_ms": times_ms });
    }
    Ok(report)
}

async fn time(repetitions: usize, mut query: impl AsyncFnMut() -> Result<String>) -> Result<Vec<f64>> {
    let mut times_ms = Vec::new();
    for _ in 0..WARM_UP + repetitions {
        let start = Instant::now();
        let sum = query().await?;
        times_ms.push(start.elapsed().as_secs_f64() * 1000.0);
        ensure!(sum == "25", "the sum is `{sum}`");
    }
    Ok(times_ms.split_off(WARM_UP))
}

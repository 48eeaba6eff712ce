//! Measures the share of input that workers read from the DataNode on their own host.
//!
//! The hosts are network namespaces, so a DataNode can tell local from remote readers by their address.

use std::{path::Path, time::Duration};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use thalweg_integration::{
    namespaces::Namespaces,
    yarn::{Gateway, Yarn},
};

use crate::report::Report;

const FILES: usize = 128;
const FILE_BYTES: usize = 2 << 20;
const ROW_BYTES: usize = 128;
/// A DataNode serves the same counter values for ten seconds.
const COUNTER_CACHE_TIME: Duration = Duration::from_secs(11);
const SCRIPT: &str = "SET 'parallelism.default' = '4';
    CREATE TABLE ones (n INT, padding STRING)
      WITH ('connector' = 'filesystem', 'path' = 'hdfs:///ones', 'format' = 'csv');
    SELECT SUM(n) FROM ones";

pub async fn run(binary: &Path) -> Result<Report> {
    let nodes = ["node1", "node2"].map(str::to_owned);
    let network = Namespaces::start(&nodes)?;
    let yarn = Yarn::start_in(&network, &nodes, &["dfs.replication 1"])?;
    let content = format!("1,{}\n", "x".repeat(ROW_BYTES - 3)).repeat(FILE_BYTES / ROW_BYTES);
    for file in 0..FILES {
        yarn.hdfs.client().put(&format!("/ones/{file}.csv"), content.clone().into()).await?;
    }
    let gateway = Gateway::new(&yarn, binary)?;
    let session = gateway.session(&[]).await?;
    // The quorum spans both hosts, so after this neither reads the binary from HDFS again.
    session.wait_for_quorum().await?;

    tokio::time::sleep(COUNTER_CACHE_TIME).await;
    let before = (counter(&yarn, "BytesRead").await?, counter(&yarn, "RemoteBytesRead").await?);
    let sum = gateway.sql(&session, SCRIPT).await?;
    ensure!(sum == (FILES * FILE_BYTES / ROW_BYTES).to_string(), "the sum is `{sum}`");
    tokio::time::sleep(COUNTER_CACHE_TIME).await;
    let read_bytes = counter(&yarn, "BytesRead").await? - before.0;
    ensure!(read_bytes >= (FILES * FILE_BYTES) as f64, "the DataNodes counted only {read_bytes} bytes");
    let measured = 1.0 - (counter(&yarn, "RemoteBytesRead").await? - before.1) / read_bytes;

    let jobs = session.get("/v1/jobs").await?;
    let job = jobs["jobs"][0]["id"].as_str().context("the session lists no job")?;
    let metrics = session.get(&format!("/v1/jobs/{job}/metrics?get=localInputShare")).await?;
    let reported: f64 = metrics[0]["value"].as_str().context("the job has no local share")?.parse()?;

    let method = format!(
        "{FILES} CSV files of {} MiB with replication 1, placed by HDFS on two hosts, and read at \
         parallelism 4 by a session that starts without workers.",
        FILE_BYTES >> 20
    );
    let columns = ["MiB read", "% local, by the DataNodes", "% local, by Thalweg"];
    let mut report = Report::new("Locality on YARN", &method, &columns);
    report.row(
        [read_bytes / f64::from(1 << 20), 100.0 * measured, 100.0 * reported]
            .map(|value| format!("{value:.1}")),
    );
    report.figures =
        json!({ "read_bytes": read_bytes, "measured_share": measured, "reported_share": reported });
    Ok(report)
}

/// Sums a counter over both DataNodes.
async fn counter(yarn: &Yarn, name: &str) -> Result<f64> {
    let mut sum = 0.0;
    for role in ["datanode1", "datanode2"] {
        let url =
            format!("{}/jmx?qry=Hadoop:service=DataNode,name=DataNodeActivity*", yarn.hdfs.endpoint(role)?);
        let beans: Value = serde_json::from_str(&yarn.page(&url).await?)?;
        sum += beans["beans"][0][name].as_f64().with_context(|| format!("{role} has no counter `{name}`"))?;
    }
    Ok(sum)
}

//! Compares TPC-H on two worker processes with the embedded engine at the same parallelism.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use serde_json::json;
use thalweg::Client;
use thalweg_graph::Options;
use thalweg_integration::{
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
    statistics::median,
    tpch, tpch_check,
};

use crate::{
    engine::{QueryCost, Workload, run_in_child},
    report::Report,
};

/// The cost of one query. CPU time is summed over the JobManager and all workers.
#[derive(Debug, Clone, Copy)]
struct ClusterCost {
    wall: Duration,
    cpu: Duration,
}

/// Runs the workload `rounds` times, alternating between the embedded engine and a fresh cluster.
pub async fn run(config: ClusterConfig, workload: &Workload, rounds: u32) -> Result<Report> {
    let mut embedded: Vec<Vec<QueryCost>> = Vec::new();
    let mut distributed: Vec<Vec<ClusterCost>> = Vec::new();
    let mut peak_bytes = 0;
    for round in 0..rounds {
        eprintln!("round {}, embedded", round + 1);
        embedded.push(run_in_child(workload)?);
        eprintln!("round {}, cluster", round + 1);
        let cluster = Cluster::start(config.clone()).await?;
        distributed.push(run_on(&cluster, workload).await.with_logs(|| cluster.logs())?);
        let peaks = cluster.with_workers(|workers| {
            workers.iter().filter_map(|worker| worker.memory_bytes("VmHWM")).max().unwrap_or_default()
        });
        peak_bytes = peak_bytes.max(peaks);
    }
    Ok(report(&embedded, &distributed, peak_bytes, workload, rounds))
}

async fn run_on(cluster: &Cluster, workload: &Workload) -> Result<Vec<ClusterCost>> {
    let parallelism: Options = [("parallelism.default", workload.threads.to_string())].into_iter().collect();
    let mut client = Client::remote(&cluster.address, parallelism.overridden_by(&workload.options)).await?;
    client.sql(&tpch::create_tables(&workload.folder.display().to_string()).join(";\n")).await?;
    let mut used = Vec::new();
    for &number in &workload.queries {
        let query = tpch::query(number, workload.scale)?;
        let (start, before) = (Instant::now(), cpu(cluster));
        let batches = client.sql(&query).await.with_context(|| format!("q{number}"))?;
        used.push(ClusterCost { wall: start.elapsed(), cpu: cpu(cluster).saturating_sub(before) });
        tpch_check::check_rows(&batches, number, workload.scale).with_context(|| format!("q{number}"))?;
    }
    Ok(used)
}

fn cpu(cluster: &Cluster) -> Duration {
    let workers: Duration =
        cluster.with_workers(|workers| workers.iter().filter_map(|worker| worker.cpu_time()).sum());
    workers + cluster.with_job_manager(|node| node.cpu_time()).unwrap_or_default()
}

fn report(
    embedded: &[Vec<QueryCost>],
    distributed: &[Vec<ClusterCost>],
    peak_bytes: u64,
    workload: &Workload,
    rounds: u32,
) -> Report {
    let method = format!(
        "Scale factor {}; embedded with {} threads, two workers of one slot; medians of {rounds} interleaved rounds.",
        workload.scale.as_str(),
        workload.threads,
    );
    let columns = ["query", "embedded wall s", "cluster wall s", "ratio", "embedded CPU s", "cluster CPU s"];
    let mut report = Report::new("TPC-H on two worker processes", &method, &columns);
    let mut totals = [0.0; 4];
    for (position, number) in workload.queries.iter().enumerate() {
        let embedded_median = |value: fn(&QueryCost) -> f64| {
            median(&embedded.iter().map(|round| value(&round[position]) / 1000.0).collect::<Vec<_>>())
        };
        let cluster_median = |value: fn(&ClusterCost) -> Duration| {
            median(&distributed.iter().map(|round| value(&round[position]).as_secs_f64()).collect::<Vec<_>>())
        };
        let figures = [
            embedded_median(|cost| cost.wall_ms),
            cluster_median(|used| used.wall),
            embedded_median(|cost| cost.cpu_ms),
            cluster_median(|used| used.cpu),
        ];
        totals.iter_mut().zip(figures).for_each(|(total, figure)| *total += figure);
        report.row(cells(format!("q{number}"), figures));
        let [_, _, embedded_cpu_s, cluster_cpu_s] = figures;
        report.figures[format!("q{number}")] =
            json!({ "embedded_cpu_s": embedded_cpu_s, "cluster_cpu_s": cluster_cpu_s });
    }
    report.row(cells("total".to_owned(), totals));
    report.method += &format!(" Largest worker: {} MB.", peak_bytes >> 20);
    report
}

fn cells(name: String, [embedded_wall, cluster_wall, embedded_cpu, cluster_cpu]: [f64; 4]) -> Vec<String> {
    let ratio = cluster_wall / embedded_wall;
    let seconds = |seconds: f64| format!("{seconds:.3}");
    vec![
        name,
        seconds(embedded_wall),
        seconds(cluster_wall),
        format!("{ratio:.2}"),
        seconds(embedded_cpu),
        seconds(cluster_cpu),
    ]
}

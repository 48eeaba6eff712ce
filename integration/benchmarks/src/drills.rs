//! Runs the long drills on processes of this machine, and reports their faults and times.

use anyhow::{Context as _, Result};
use thalweg_integration::{
    batch_drill::{self, BatchDrill},
    exactly_once::{self, ExactlyOnceDrill},
    network_drill::{self, Fault as NetworkFault, NetworkDrill},
    processes::ClusterConfig,
    quorum_drill::{self, Fault as QuorumFault, QuorumDrill},
    statistics::quantile,
    stream_drill::{self, StreamDrill},
};

use crate::report::Report;

pub async fn kill(config: ClusterConfig, drill: BatchDrill) -> Result<Report> {
    let seed = drill.seed;
    let method = format!(
        "Scale factor {}, three workers, seed {seed}; every outcome was right.",
        drill.scale.as_str()
    );
    let columns = ["job", "exchange", "worker", "killed after ms", "undisturbed ms", "total ms"];
    let mut report = Report::new("kill -9 of a worker", &method, &columns);
    let kills = batch_drill::run(config, drill, |kill| eprintln!("{kill:?}"))
        .await
        .with_context(|| format!("--seed {seed}"))?;
    for kill in &kills {
        let numbers = [kill.worker as u64, kill.after_ms, kill.undisturbed_ms, kill.total_ms];
        let texts = [kill.job.clone(), kill.exchange.clone()];
        report.row(texts.into_iter().chain(numbers.map(|number| number.to_string())));
    }
    report.figures = serde_json::json!({ "seed": seed, "kills": kills });
    Ok(report)
}

pub async fn stream_kill(config: ClusterConfig, drill: StreamDrill) -> Result<Report> {
    let seed = drill.seed;
    let method =
        format!("{} rows per job, three workers, seed {seed}; every row arrived exactly once.", drill.rows);
    let columns = ["killed after ms", "restarts", "undisturbed ms", "total ms", "rows verified"];
    let mut report = Report::new("kill -9 of workers of a stream", &method, &columns);
    let jobs = stream_drill::run(config, drill, |job| eprintln!("{job:?}")).await;
    let jobs = jobs.with_context(|| format!("--seed {seed}"))?;
    for job in &jobs {
        let kills: Vec<String> = job.kills_after_ms.iter().map(u64::to_string).collect();
        let numbers = [job.restarts, job.undisturbed_ms, job.total_ms, job.rows as u64];
        report.row([kills.join(", ")].into_iter().chain(numbers.map(|number| number.to_string())));
    }
    report.figures = serde_json::json!({ "seed": seed, "jobs": jobs });
    Ok(report)
}

pub async fn quorum(config: ClusterConfig, drill: QuorumDrill) -> Result<Report> {
    let seed = drill.seed;
    let method = format!(
        "{} rows per job, three JobManagers, three workers, checkpoints every 100 ms, seed {seed}; every row arrived exactly once, and no task \
         restarted unless a worker was affected. Failover is from the fault until a majority confirms the next leader over REST; gaps \
         are the longest intervals between commits of output files.",
        drill.rows.count
    );
    let columns = [
        "faults, at ms",
        "failover ms",
        "restarts",
        "undisturbed ms",
        "total ms",
        "undisturbed gap ms",
        "gap ms",
        "rows verified",
    ];
    let mut report = Report::new("faults of a quorum of JobManagers", &method, &columns);
    let jobs = quorum_drill::run(config, drill, |job| eprintln!("{job:?}")).await;
    let jobs = jobs.with_context(|| format!("--seed {seed}"))?;
    for job in &jobs {
        let faults = job.faults.iter().map(|fault| format!("{:?} {}", fault.fault, fault.after_ms));
        let failovers = job.faults.iter().filter_map(|fault| fault.failover_ms).map(|ms| ms.to_string());
        let numbers = [
            Some(job.restarts),
            Some(job.undisturbed_ms),
            Some(job.total_ms),
            job.undisturbed_gap_ms,
            job.longest_gap_ms,
            Some(job.rows as u64),
        ];
        let numbers =
            numbers.map(|number| number.map_or_else(|| "-".to_owned(), |number| number.to_string()));
        let texts = [faults.collect::<Vec<_>>().join(", "), failovers.collect::<Vec<_>>().join(", ")];
        report.row(texts.into_iter().chain(numbers));
    }
    let leader_kills =
        jobs.iter().flat_map(|job| &job.faults).filter(|fault| fault.fault == QuorumFault::KillLeader);
    let failovers_ms: Vec<u64> = leader_kills.filter_map(|fault| fault.failover_ms).collect();
    report.figures = serde_json::json!({ "seed": seed, "jobs": jobs, "failovers_ms": failovers_ms });
    Ok(report)
}

pub async fn network(config: ClusterConfig, drill: NetworkDrill) -> Result<Report> {
    let seed = drill.seed;
    let setup = match drill.loopback {
        true => "on loopback and without network partitions",
        false => "each in a network namespace, beside HDFS in another",
    };
    let jobs = network_drill::run(config, drill, |job| eprintln!("{job:?}")).await;
    let jobs = jobs.with_context(|| format!("--seed {seed}"))?;
    let method = format!(
        "Three JobManagers and three workers, {setup}; a streaming job with checkpoints every 300 ms alongside batch jobs, seed {seed}. Every row \
         arrived exactly once, no task restarted unless a worker was affected, and no deposed leader responded as leader. Healing lasts from the \
         end of the fault until all members agreed, all workers were registered and a new checkpoint of \
         the stream was complete."
    );
    let columns = ["fault", "times", "failover p50 ms", "max ms", "healed p50 ms", "max ms"];
    let mut report = Report::new("faults of processes and links", &method, &columns);
    let hits: Vec<_> = jobs.iter().flat_map(|job| &job.hits).collect();
    for kind in NetworkFault::all(true) {
        let of_kind = hits.iter().filter(|hit| hit.fault == kind);
        let healed: Vec<f64> = of_kind.clone().map(|hit| hit.healed_ms as f64).collect();
        let failovers: Vec<f64> = of_kind.filter_map(|hit| hit.failover_ms).map(|ms| ms as f64).collect();
        if healed.is_empty() {
            continue;
        }
        let format_quantile = |numbers: &[f64], fraction: f64| match numbers {
            [] => String::new(),
            numbers => format!("{:.0}", quantile(numbers, fraction)),
        };
        report.row([
            kind.to_string(),
            healed.len().to_string(),
            format_quantile(&failovers, 0.5),
            format_quantile(&failovers, 1.0),
            format_quantile(&healed, 0.5),
            format_quantile(&healed, 1.0),
        ]);
    }
    report.figures = serde_json::json!({ "seed": seed, "jobs": jobs });
    Ok(report)
}

pub async fn exactly_once(config: ClusterConfig, drill: ExactlyOnceDrill) -> Result<Report> {
    let seed = drill.seed;
    let method = format!(
        "{} records from Kafka through windows and updating joins to Kafka and Parquet, three workers, seed {seed}; every row of \
         every job arrived exactly once, and no transaction or file was left.",
        drill.records
    );
    let columns = ["faults, at ms", "undisturbed ms", "total ms", "rows verified"];
    let mut report = Report::new("faults of workers, JobManager, Kafka and connections", &method, &columns);
    let jobs = exactly_once::run(config, drill, |job| eprintln!("{job:?}")).await;
    let jobs = jobs.with_context(|| format!("--seed {seed}"))?;
    for job in &jobs {
        let faults: Vec<String> = job.faults.iter().map(|(fault, ms)| format!("{fault:?} {ms}")).collect();
        let numbers = [job.undisturbed_ms, job.total_ms, job.rows as u64];
        report.row([faults.join(", ")].into_iter().chain(numbers.map(|number| number.to_string())));
    }
    report.figures = serde_json::json!({ "seed": seed, "jobs": jobs });
    Ok(report)
}

//! Kills the leader at random times while pipelines of two schedules run, and checks every run's output.
//!
//! In each pipeline, `load` waits for a file and appends a row to the partition of its time. `count` runs
//! after it and appends the number of rows that it finds there. Appending makes a repeated run visible.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use chrono::Utc;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::json;

use crate::{
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
    wait::until,
};

/// Time for creating the schedules before the first is due.
const LEAD_TIME: Duration = Duration::from_secs(5);

/// The size of the drill.
#[derive(Debug, Clone, Copy)]
pub struct ScheduleDrill {
    pub pipelines: usize,
    pub interval: Duration,
    /// Number of scheduled times of each schedule.
    pub times: u32,
    /// The longest pause between two kills.
    pub calm_max: Duration,
    pub seed: u64,
}

/// What happened in a drill whose output was right.
#[derive(Debug, Clone, Copy, serde::Serialize)]
pub struct Outcome {
    pub runs: usize,
    pub kills: usize,
}

/// Runs the drill on three JobManagers. Fails unless each time has exactly one output, made in order.
pub async fn run(mut config: ClusterConfig, drill: ScheduleDrill) -> Result<Outcome> {
    config.members = 3;
    let cluster = Cluster::start(config).await?;
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let first = now_ms() + LEAD_TIME.as_millis() as u64;
    let interval_ms = drill.interval.as_millis() as u64;
    let times: Vec<u64> = (0..u64::from(drill.times)).map(|index| first + index * interval_ms).collect();
    let last = *times.last().context("the drill needs a scheduled time")?;
    let mut names = Vec::new();
    for pipeline in 0..drill.pipelines {
        names.extend(add_pipeline(&cluster, folder, pipeline, interval_ms, first, last).await?);
    }

    let (_, kills) =
        tokio::try_join!(deliver(folder, &times, drill), kill_leaders(&cluster, last + interval_ms, drill))?;

    for name in &names {
        let has_ended = async || {
            let schedule = cluster.get(&format!("/v1/schedules/{name}")).await?;
            let ends = schedule["ends"].as_object().into_iter().flatten();
            Ok(ends.filter_map(|(_, count)| count.as_u64()).sum::<u64>() >= times.len() as u64)
        };
        until(&format!("the runs of `{name}`"), has_ended).await.with_logs(|| cluster.logs())?;
        let expected: BTreeMap<_, _> = times.iter().map(|time| (*time, "1\n".to_owned())).collect();
        let found = partitions(&folder.join(name))?;
        let runs = cluster.get(&format!("/v1/schedules/{name}/runs")).await?;
        ensure!(found == expected, "`{name}` wrote {found:?}\n{runs}\n{}", cluster.logs());
    }
    Ok(Outcome { runs: names.len() * times.len(), kills })
}

/// Returns the wall-clock time in milliseconds since the Unix epoch.
pub fn now_ms() -> u64 {
    Utc::now().timestamp_millis() as u64
}

async fn add_pipeline(
    cluster: &Cluster,
    folder: &Path,
    pipeline: usize,
    interval_ms: u64,
    first: u64,
    last: u64,
) -> Result<[String; 2]> {
    let (load, count) = (format!("load{pipeline}"), format!("count{pipeline}"));
    let folder = folder.display();
    let table = |name: &str| {
        format!(
            "CREATE TABLE {name} (n BIGINT, scheduled STRING) PARTITIONED BY (scheduled)
             WITH ('connector' = 'filesystem', 'path' = '{folder}/{name}', 'format' = 'csv');"
        )
    };
    let time = "scheduled = '${scheduled.epoch_ms}'";
    let schedule = json!({
        "name": load,
        "script": format!("{} INSERT INTO {load} PARTITION ({time}) VALUES (1);", table(&load)),
        "every": format!("{interval_ms} ms"),
        "start": first,
        "end": last,
        "when": [{ "kind": "exists", "path": format!("{folder}/in/${{scheduled.epoch_ms}}/_SUCCESS") }],
        "overlap": "queue",
        "catchUp": "all",
    });
    cluster.post("/v1/schedules", &schedule).await?;
    let insert = format!("INSERT INTO {count} PARTITION ({time}) SELECT COUNT(*) FROM {load} WHERE {time};");
    let schedule = json!({
        "name": count,
        "script": format!("{} {} {insert}", table(&load), table(&count)),
        "after": [load],
        "overlap": "queue",
        "catchUp": "all",
    });
    cluster.post("/v1/schedules", &schedule).await?;
    Ok([load, count])
}

/// Writes each time's file up to half an interval late. Fails if a run has not waited for it.
async fn deliver(folder: &Path, times: &[u64], drill: ScheduleDrill) -> Result<()> {
    let mut random = StdRng::seed_from_u64(drill.seed);
    for time in times {
        let due = time + drill.interval.mul_f64(random.random_range(0.0..0.5)).as_millis() as u64;
        tokio::time::sleep(Duration::from_millis(due.saturating_sub(now_ms()))).await;
        for pipeline in 0..drill.pipelines {
            let output = folder.join(format!("load{pipeline}/scheduled={time}"));
            ensure!(!output.exists(), "{} was written before its input came", output.display());
        }
        let input = folder.join(format!("in/{time}"));
        fs::create_dir_all(&input)?;
        fs::write(input.join("_SUCCESS"), "")?;
    }
    Ok(())
}

/// Kills and restarts the leader again and again until `end_ms`. Returns how often.
async fn kill_leaders(cluster: &Cluster, end_ms: u64, drill: ScheduleDrill) -> Result<usize> {
    let mut random = StdRng::seed_from_u64(!drill.seed);
    let end = Instant::now() + Duration::from_millis(end_ms.saturating_sub(now_ms()));
    let mut kills = 0;
    while Instant::now() < end {
        tokio::time::sleep(drill.calm_max.mul_f64(random.random_range(0.2..1.0))).await;
        let leader = cluster.leader(&[]).await?;
        cluster.with_job_managers(|nodes| nodes[leader].kill());
        cluster.leader(&[leader]).await?;
        cluster.replace_job_manager(leader).await?;
        cluster.wait_for_planning().await?;
        kills += 1;
    }
    Ok(kills)
}

/// Returns the committed text of each partition, keyed by scheduled time.
fn partitions(table: &Path) -> Result<BTreeMap<u64, String>> {
    let mut texts = BTreeMap::<u64, String>::new();
    for folder in fs::read_dir(table)? {
        let folder = folder?;
        let name = folder.file_name().to_string_lossy().into_owned();
        let Some(time) = name.strip_prefix("scheduled=") else { continue };
        for file in fs::read_dir(folder.path())? {
            let file = file?;
            if !file.file_name().to_string_lossy().starts_with(['.', '_']) {
                texts.entry(time.parse()?).or_default().push_str(&fs::read_to_string(file.path())?);
            }
        }
    }
    Ok(texts)
}

//! The quorum drill: injects faults into three JobManagers during a checkpointed streaming job.
//!
//! It kills or pauses the leader, kills other members and workers, and rescales the job. The output must hold
//! every row exactly once, and faults that affect only JobManagers must not restart a deployed job.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use serde_json::Value;

use crate::{
    logs::WithLogs as _,
    node::Node,
    processes::{Cluster, ClusterConfig},
    stream_drill::{self, Baseline, JobRun, SourceRows},
};

pub const MEMBERS: usize = 3;
/// Two workers have enough slots for the job, so one is spare.
pub const WORKERS: usize = 3;
pub const SLOTS: u32 = 1;
/// How long the leader is paused: long enough to elect a new one and for workers to start looking for it.
const LEADER_PAUSE: Duration = Duration::from_secs(6);

const PARALLELISM_MAX: u32 = WORKERS as u32 * SLOTS;
/// How long to wait for the job to be running before it can be rescaled.
const RESCALE_TIMEOUT: Duration = Duration::from_secs(180);
const MISSED_JOBS_MAX: u32 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A kind of fault in the quorum drill. Killed processes are always restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub enum Fault {
    KillLeader,
    /// Pauses the leader until another is elected. Once resumed, it must not act as leader.
    StopLeader,
    KillFollower,
    KillLeaderAndWorker,
    /// Kills the leader and one follower, so there is no leader until one is back.
    KillMajority,
    /// Kills all members, which must then recover from their disks.
    KillAll,
    /// Changes the job's parallelism without killing anything.
    Rescale,
    /// Kills the leader as soon as it has accepted a rescale request.
    RescaleAndKillLeader,
}

impl Fault {
    pub const ALL: [Fault; 8] = [
        Fault::KillLeader,
        Fault::StopLeader,
        Fault::KillFollower,
        Fault::KillLeaderAndWorker,
        Fault::KillMajority,
        Fault::KillAll,
        Fault::Rescale,
        Fault::RescaleAndKillLeader,
    ];

    fn rescales(self) -> bool {
        matches!(self, Fault::Rescale | Fault::RescaleAndKillLeader)
    }

    /// Returns whether the fault is allowed to increase the job's restart count.
    fn may_restart_tasks(self) -> bool {
        matches!(self, Fault::KillLeaderAndWorker | Fault::RescaleAndKillLeader)
    }
}

/// The parameters of a quorum drill.
#[derive(Debug, Clone)]
pub struct QuorumDrill {
    pub rows: SourceRows,
    /// The number of jobs to run, one after another.
    pub jobs: u32,
    /// The number of faults per job.
    pub faults: u32,
    /// The kinds of fault to choose from at random.
    pub kinds: Vec<Fault>,
    /// Determines the order, targets and timing of the faults.
    pub seed: u64,
}

/// The report of one injected fault and the recovery from it.
#[derive(Debug, Clone, Copy, serde::Serialize)]
pub struct FaultReport {
    pub fault: Fault,
    /// Time from job submission to the fault.
    pub after_ms: u64,
    /// Time from the fault until a majority confirmed a leader, if the fault forced an election.
    pub failover_ms: Option<u64>,
    /// The job's new parallelism, if it was rescaled.
    pub rescaled_to: Option<u32>,
}

/// The report of one job whose output passed the checks.
#[derive(Debug, Clone, serde::Serialize)]
pub struct JobReport {
    pub faults: Vec<FaultReport>,
    pub restarts: u64,
    pub total_ms: u64,
    /// Duration of the same job without faults.
    pub undisturbed_ms: u64,
    /// The longest gap between two commits of output, or `None` if all output appeared at once.
    pub longest_gap_ms: Option<u64>,
    /// The longest gap in the run without faults.
    pub undisturbed_gap_ms: Option<u64>,
    /// The number of output rows that were verified.
    pub rows: usize,
}

/// Runs the drill and calls `report` after each job. An error names the seed and the job that failed.
pub async fn run(
    mut config: ClusterConfig,
    drill: QuorumDrill,
    mut report: impl FnMut(&JobReport),
) -> Result<Vec<JobReport>> {
    let folder = tempfile::Builder::new().prefix("thalweg-quorum-drill-").tempdir()?;
    let checkpoints = folder.path().join("checkpoints");
    std::fs::create_dir(&checkpoints)?;
    stream_drill::configure(&mut config, &format!("file://{}", checkpoints.display()));
    // Keep the quorum's files out of the checkpoint directory, which must end up empty.
    let shared = format!("file://{}/shared", folder.path().display());
    config.options.0.insert("high-availability.storageDir".to_owned(), shared);
    config.members = MEMBERS;
    let baseline = Baseline::run(config, drill.rows, folder.path()).await?;
    let Baseline { cluster, mut runner, expected, time: baseline, longest_gap: baseline_gap } = baseline;
    let mut random = StdRng::seed_from_u64(drill.seed);
    let mut outcomes = Vec::new();
    // The faults fall within this time from a job's start.
    let (mut span, mut missed) = (baseline, 0);
    for number in 0.. {
        if outcomes.len() == drill.jobs as usize {
            break;
        }
        let kind = || drill.kinds.choose(&mut random).copied().unwrap_or(Fault::KillLeader);
        let kinds: Vec<Fault> = std::iter::repeat_with(kind).take(drill.faults as usize).collect();
        let mut moments: Vec<Duration> =
            kinds.iter().map(|_| span.mul_f64(random.random_range(0.0..1.0))).collect();
        moments.sort();
        let worker = random.random_range(0..WORKERS);
        let steps: Vec<u32> = kinds.iter().map(|_| random.random_range(1..PARALLELISM_MAX)).collect();
        let describe = || format!("seed {}, job {number}: {kinds:?} at {moments:?}", drill.seed);
        let mut fault_reports = Vec::new();
        // A leader that stops during the deployment leaves part of a region, which the next must restart.
        let (mut was_deployed, mut faults_while_deploying) = (false, 0);
        let inject_faults = async |start: Instant| {
            for ((moment, fault), step) in moments.iter().zip(&kinds).zip(&steps) {
                tokio::time::sleep_until((start + *moment).into()).await;
                was_deployed = was_deployed || is_deployed(&cluster).await;
                faults_while_deploying += u64::from(!was_deployed);
                let after_ms = start.elapsed().as_millis() as u64;
                let rescaling =
                    async { if fault.rescales() { rescale(&cluster, *step).await } else { Ok(None) } };
                let rescaled_to = rescaling.await.with_context(|| format!("{fault:?}"))?;
                let failover =
                    inject(&cluster, *fault, worker).await.with_context(|| format!("{fault:?}"))?;
                cluster.wait_for_planning().await?;
                let failover_ms = failover.map(|time| time.as_millis() as u64);
                fault_reports.push(FaultReport { fault: *fault, after_ms, failover_ms, rescaled_to });
            }
            Ok(())
        };
        let result = runner.stream(&format!("disturbed{number}"), &expected, inject_faults).await;
        let JobRun { total, job, longest_gap } =
            result.with_context(describe).with_logs(|| cluster.logs())?;
        let deleted = stream_drill::wait_for_checkpoint_deletion(&checkpoints).await;
        deleted.with_context(describe).with_logs(|| cluster.logs())?;
        let details = cluster.get(&format!("/v1/jobs/{job}")).await?;
        let outcome = JobReport {
            faults: fault_reports,
            restarts: details["restarts"].as_u64().unwrap_or_default(),
            total_ms: total.as_millis() as u64,
            undisturbed_ms: baseline.as_millis() as u64,
            longest_gap_ms: longest_gap.map(|gap| gap.as_millis() as u64),
            undisturbed_gap_ms: baseline_gap.map(|gap| gap.as_millis() as u64),
            rows: expected.len(),
        };
        let may_restart = kinds.iter().any(|fault| fault.may_restart_tasks());
        ensure!(
            may_restart || outcome.restarts <= faults_while_deploying,
            "{}: {} restarts without a lost worker\n{}",
            describe(),
            outcome.restarts,
            cluster.logs()
        );
        // The run without faults may have been slowed by other load. A job that ended before it could be
        // rescaled does not count.
        let was_rescaled = outcome.faults.iter().any(|fault| fault.rescaled_to.is_some());
        if kinds.first().is_some_and(|fault| fault.rescales()) && !was_rescaled {
            missed += 1;
            ensure!(missed <= MISSED_JOBS_MAX, "{}: {missed} jobs in a row were not rescaled", describe());
            span /= 2;
            continue;
        }
        (span, missed) = (baseline, 0);
        report(&outcome);
        outcomes.push(outcome);
    }
    Ok(outcomes)
}

/// Returns whether a leader reports all tasks of the current job as running or finished.
async fn is_deployed(cluster: &Cluster) -> bool {
    let Ok(overview) = cluster.get("/v1/jobs/overview").await else { return false };
    overview["jobs"].as_array().into_iter().flatten().filter(|job| job["end-time"] == -1).all(|job| {
        let count = |state: &str| job["tasks"][state].as_u64().unwrap();
        job["state"] == "RUNNING" && count("running") + count("finished") == count("total")
    })
}

/// Injects the fault and brings all processes back. Returns the failover time if there was an election.
async fn inject(cluster: &Cluster, fault: Fault, worker: usize) -> Result<Option<Duration>> {
    let leader = cluster.leader(&[]).await?;
    let other = (leader + 1) % MEMBERS;
    let signal = |index: usize, signal: i32| cluster.with_job_managers(|nodes| nodes[index].signal(signal));
    let kill = |index: usize| cluster.with_job_managers(|nodes: &[Node]| nodes[index].kill());
    let start = Instant::now();
    match fault {
        Fault::KillFollower => {
            kill(other);
            cluster.replace_job_manager(other).await?;
            Ok(None)
        }
        Fault::Rescale => Ok(None),
        Fault::KillLeader | Fault::RescaleAndKillLeader => {
            kill(leader);
            cluster.leader(&[leader]).await?;
            let failover = start.elapsed();
            cluster.replace_job_manager(leader).await?;
            Ok(Some(failover))
        }
        Fault::StopLeader => {
            signal(leader, libc::SIGSTOP);
            let led = cluster.leader(&[leader]).await;
            let failover = start.elapsed();
            tokio::time::sleep_until((start + LEADER_PAUSE).into()).await;
            signal(leader, libc::SIGCONT);
            led.map(|_| Some(failover))
        }
        Fault::KillLeaderAndWorker => {
            cluster.kill_worker(worker);
            kill(leader);
            cluster.leader(&[leader]).await?;
            let failover = start.elapsed();
            cluster.replace_job_manager(leader).await?;
            cluster.replace_worker(worker).await?;
            Ok(Some(failover))
        }
        Fault::KillAll => {
            (0..MEMBERS).for_each(kill);
            for member in 0..MEMBERS {
                cluster.replace_job_manager(member).await?;
            }
            cluster.leader(&[]).await?;
            Ok(Some(start.elapsed()))
        }
        Fault::KillMajority => {
            kill(leader);
            kill(other);
            cluster.replace_job_manager(other).await?;
            cluster.leader(&[leader]).await?;
            let failover = start.elapsed();
            cluster.replace_job_manager(leader).await?;
            Ok(Some(failover))
        }
    }
}

/// Raises the running job's parallelism by `step`, wrapping around within `1..=PARALLELISM_MAX`. Returns the
/// new parallelism, or `None` if the job ended first.
async fn rescale(cluster: &Cluster, step: u32) -> Result<Option<u32>> {
    let deadline = Instant::now() + RESCALE_TIMEOUT;
    loop {
        let jobs = cluster.get("/v1/jobs/overview").await?;
        let mut jobs = jobs["jobs"].as_array().into_iter().flatten();
        let Some(job) = jobs.find(|job| job["end-time"] == -1) else { return Ok(None) };
        let path = format!(
            "/v1/jobs/{}/resource-requirements",
            job["jid"].as_str().context("the job has no `jid`")?
        );
        let mut wanted = cluster.get(&path).await?;
        let before = parallelism(&wanted);
        let next = (before + step).saturating_sub(1) % PARALLELISM_MAX + 1;
        for vertex in wanted.as_object_mut().into_iter().flat_map(|vertices| vertices.values_mut()) {
            vertex["parallelism"]["upperBound"] = next.into();
        }
        // A job without vertices is still being planned.
        let response = if before > 0 { Some(cluster.put(&path, &wanted).await) } else { None };
        match response {
            Some(Ok(())) => {
                let now = parallelism(&cluster.get(&path).await?);
                return Ok((now == next).then_some(next));
            }
            Some(Err(refused)) if !refused.to_string().contains("not-running") => return Err(refused),
            // The job is not running yet, or is about to end.
            _ => ensure!(Instant::now() < deadline, "the job did not start running in time"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the highest parallelism among a job's vertices, or 0 if it has none.
fn parallelism(requirements: &Value) -> u32 {
    let bounds = requirements.as_object().into_iter().flat_map(|vertices| vertices.values());
    bounds.filter_map(|vertex| vertex["parallelism"]["upperBound"].as_u64()).max().unwrap_or(0) as u32
}

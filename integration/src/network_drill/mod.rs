//! The network drill: runs a quorum, workers and HDFS in separate network namespaces and injects faults.
//!
//! It partitions the network and kills, pauses and restarts processes while a streaming job and a series of
//! batch jobs run. It checks that:
//!
//! - the cluster heals in time after each fault;
//! - a deposed leader does not respond as leader;
//! - no task restarts unless the fault affects a worker or interrupts a deployment;
//! - the output holds every row exactly once, with no leftover files.

mod fault;
mod healing;
mod testbed;
mod workload;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use thalweg_graph::JobId;

pub use self::{
    fault::Fault,
    testbed::{SLOTS, WORKERS},
};
use self::{
    fault::FaultParams,
    testbed::Testbed,
    workload::{FinishedJob, Workload},
};
use crate::{logs::WithLogs as _, processes::ClusterConfig};

/// The minimum duration of a network partition or process pause.
const TIME_MIN: Duration = Duration::from_millis(500);
/// The maximum delay before the next fault.
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// The estimated recovery time per fault, used to make the streaming job run long enough.
const TIME_TO_HEAL: Duration = Duration::from_secs(2);

/// The parameters of a network drill.
#[derive(Debug, Clone)]
pub struct NetworkDrill {
    /// The total number of faults to inject.
    pub faults: usize,
    /// An upper bound, because the streaming job may finish before all its faults are injected.
    pub faults_per_job: usize,
    /// The kinds of fault to inject. They are shuffled, and each occurs once before any repeats.
    pub kinds: Vec<Fault>,
    /// The maximum duration of a partition or pause. It must exceed the cluster's timeouts to trigger them.
    pub time_max: Duration,
    /// Runs on loopback and the local disk, which needs neither root nor Java, but allows no partitions.
    pub loopback: bool,
    /// Determines the order, targets and timing of the faults.
    pub seed: u64,
}

/// The report of one injected fault and the recovery from it.
#[derive(Debug, Clone, Copy, serde::Serialize)]
pub struct FaultReport {
    pub fault: Fault,
    /// Time from the streaming job's submission to the fault.
    pub after_ms: u64,
    /// Time from the fault until a majority confirmed a new leader, if the fault forced an election.
    pub failover_ms: Option<u64>,
    /// Time from the end of the fault until the cluster had healed.
    pub healed_ms: u64,
    /// The streaming job's total restart count after healing.
    pub restarts: u64,
}

/// The report of one streaming job and the batch jobs that ran alongside it.
#[derive(Debug, Clone, serde::Serialize)]
pub struct JobReport {
    pub hits: Vec<FaultReport>,
    pub stream_ms: u64,
    /// The duration of each batch job.
    pub batches_ms: Vec<u64>,
    /// The total restart count of all batch jobs.
    pub batch_restarts: u32,
    /// The number of verified output rows of the streaming job.
    pub rows: usize,
}

/// Runs the drill and calls `report` after each streaming job. An error names the seed and the job that
/// failed.
pub async fn run(
    config: ClusterConfig,
    drill: NetworkDrill,
    mut report: impl FnMut(&JobReport),
) -> Result<Vec<JobReport>> {
    let possible = Fault::all(!drill.loopback);
    if let Some(kind) = drill.kinds.iter().find(|kind| !possible.contains(kind)) {
        bail!("the fault `{kind}` is not possible on loopback");
    }
    let network = if drill.loopback { None } else { Some(Arc::new(testbed::network()?)) };
    let testbed = Testbed::start(config, network).await?;
    let time = (drill.time_max + TIME_TO_HEAL) * drill.faults_per_job as u32;
    let workload = Workload::prepare(time).await.context("cannot compute the expected results")?;
    let mut random = StdRng::seed_from_u64(drill.seed);
    let (mut jobs, mut deck, mut hit) = (Vec::<JobReport>::new(), Vec::new(), 0);
    while hit < drill.faults && !drill.kinds.is_empty() {
        let wanted = drill.faults_per_job.min(drill.faults - hit);
        while deck.len() < wanted {
            let mut more = drill.kinds.clone();
            more.shuffle(&mut random);
            // Faults are drawn from the end of the deck, so refill it at the front.
            deck.splice(0..0, more);
        }
        let faults = deck.split_off(deck.len() - wanted);
        let number = jobs.len();
        let round = Round { testbed: &testbed, workload: &workload, number, time_max: drill.time_max };
        let disturbed = round.run(&faults, &mut random).await;
        let disturbed = disturbed
            .with_context(|| format!("seed {}, job {number}", drill.seed))
            .with_logs(|| testbed.cluster.logs())?;
        // If the job finished early, its remaining faults carry over to the next round.
        deck.extend(&faults[disturbed.hits.len()..]);
        hit += disturbed.hits.len();
        report(&disturbed);
        jobs.push(disturbed);
    }
    Ok(jobs)
}

/// One streaming job and the batch jobs that run alongside it.
struct Round<'a> {
    testbed: &'a Testbed,
    workload: &'a Workload,
    number: usize,
    time_max: Duration,
}

impl Round<'_> {
    async fn run(&self, faults: &[Fault], random: &mut StdRng) -> Result<JobReport> {
        let Self { testbed, workload, number, .. } = self;
        let table = format!("stream{number}");
        let stream = workload.start_stream(testbed, &table).await?;
        let (start, job, stop) = (Instant::now(), stream.job, AtomicBool::new(false));
        let name = format!("batch{number}");
        let batches = async {
            let ran = workload.batches(testbed, &name, &stop).await;
            // If a batch job failed, stop injecting faults.
            stop.store(true, Relaxed);
            ran
        };
        let inject_faults = async {
            let disturbed = self.inject_faults(job, start, faults, &stop, random).await;
            stop.store(true, Relaxed);
            disturbed
        };
        let (batches, hits) = tokio::join!(batches, inject_faults);
        let hits = hits?;
        let batches: Vec<FinishedJob> = batches.with_context(|| format!("{hits:?}"))?;
        let ended = stream.wait().await.with_context(|| format!("the stream, {hits:?}"))?;
        let rows = workload.check_stream(testbed, &table).await.with_context(|| format!("{hits:?}"))?;
        workload::wait_for_cleanup(&testbed.files, "checkpoints", |_| false).await?;
        healing::wait_until_idle(&testbed.cluster).await?;
        let batch_restarts = batches.iter().map(|batch| batch.restarts).sum();
        let may_restart = hits.iter().any(|hit| hit.fault.may_restart_tasks());
        ensure!(
            may_restart
                || batches.iter().all(|batch| batch.restarts == u32::from(batch.restarted_while_deploying)),
            "{batch_restarts} batch job restarts although no worker was affected: {hits:?}"
        );
        Ok(JobReport {
            hits,
            stream_ms: ended.time.as_millis() as u64,
            batches_ms: batches.iter().map(|batch| batch.time.as_millis() as u64).collect(),
            batch_restarts,
            rows,
        })
    }

    /// Injects the faults in order and waits for the cluster to heal after each. Stops early if the streaming
    /// job finishes.
    async fn inject_faults(
        &self,
        job: JobId,
        start: Instant,
        faults: &[Fault],
        stop: &AtomicBool,
        random: &mut StdRng,
    ) -> Result<Vec<FaultReport>> {
        let cluster = &self.testbed.cluster;
        let mut hits = Vec::new();
        let (_, mut restarts) =
            healing::wait_until_healed(cluster, job).await.context("before the first fault")?;
        for fault in faults.iter().copied() {
            let pause = PAUSE_MAX.min(self.time_max).mul_f64(random.random_range(0.0..1.0));
            tokio::time::sleep(pause).await;
            let worker = random.random_range(0..WORKERS);
            let other = (worker + random.random_range(1..WORKERS)) % WORKERS;
            let params = FaultParams { worker, other, time: random.random_range(TIME_MIN..self.time_max) };
            let status = cluster.get(&format!("/v1/jobs/{job}/status")).await?["status"].clone();
            if status == "FINISHED" || stop.load(Relaxed) {
                break;
            }
            let after = start.elapsed();
            eprintln!("stream {}: {fault}, {params:?}, after {} ms", self.number, after.as_millis());
            let describe =
                || format!("{fault}, {params:?}, after {} ms, following {hits:?}", after.as_millis());
            let failover = fault.inject(self.testbed, params).await.with_context(describe)?;
            let (healed, now) = healing::wait_until_healed(cluster, job).await.with_context(describe)?;
            ensure!(
                fault.may_restart_tasks() || now == restarts,
                "{} restarts although no worker was affected: {}",
                now - restarts,
                describe()
            );
            restarts = now;
            hits.push(FaultReport {
                fault,
                after_ms: after.as_millis() as u64,
                failover_ms: failover.map(|time| time.as_millis() as u64),
                healed_ms: healed.as_millis() as u64,
                restarts,
            });
        }
        Ok(hits)
    }
}

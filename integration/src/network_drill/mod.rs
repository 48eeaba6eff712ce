//! The network drill: runs a quorum, workers and HDFS in separate network namespaces and injects faults.
//!
//! It partitions the network and kills, pauses and restarts processes while a streaming job and a series of
//! batch jobs run. It checks that:
//!
//! - the cluster heals in time after each fault;
//! - a deposed leader does not respond as leader;
//! - no task restarts unless the fault affects a worker;
//! - the output holds every row exactly once, with no leftover files.

mod fault;
mod healing;
mod place;
mod workload;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use rand::{Rng as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use thalweg_graph::JobId;

use self::{
    fault::Draw,
    place::Place,
    workload::{Ended, Workload},
};
pub use self::{
    fault::Fault,
    place::{SLOTS, WORKERS},
};
use crate::processes::ClusterConfig;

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
    /// Determines the order, targets and timing of the faults.
    pub seed: u64,
}

/// The report of one injected fault and the recovery from it.
#[derive(Debug, Clone, Copy, serde::Serialize)]
pub struct Hit {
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
pub struct Disturbed {
    pub hits: Vec<Hit>,
    pub stream_ms: u64,
    /// The duration of each batch job.
    pub batches_ms: Vec<u64>,
    /// The total restart count of all batch jobs.
    pub batch_restarts: u32,
    /// The number of verified output rows of the streaming job.
    pub rows: usize,
}

/// The report of a whole network drill.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Outcome {
    /// The reason why namespaces could not be created, in which case network faults were skipped.
    pub without_network: Option<String>,
    pub jobs: Vec<Disturbed>,
}

/// Runs the drill and calls `report` after each round. An error names the seed and the job that failed.
pub async fn run(
    config: ClusterConfig,
    drill: NetworkDrill,
    mut report: impl FnMut(&Disturbed),
) -> Result<Outcome> {
    let (network, without_network) = match place::network() {
        Ok(network) => (Some(Arc::new(network)), None),
        Err(error) => (None, Some(format!("{error:#}"))),
    };
    if let Some(why) = &without_network {
        eprintln!(
            "no network namespaces, hence processes on loopback, no cut links, no storage behind a link: {why}"
        );
    }
    let possible = Fault::all(network.is_some());
    let kinds: Vec<Fault> = drill.kinds.iter().copied().filter(|kind| possible.contains(kind)).collect();
    let place = Place::start(config, network).await?;
    let time = (drill.time_max + TIME_TO_HEAL) * drill.faults_per_job as u32;
    let workload = Workload::prepare(time).await.context("the answers")?;
    let mut random = StdRng::seed_from_u64(drill.seed);
    let (mut jobs, mut deck, mut hit) = (Vec::<Disturbed>::new(), Vec::new(), 0);
    while hit < drill.faults && !kinds.is_empty() {
        let wanted = drill.faults_per_job.min(drill.faults - hit);
        while deck.len() < wanted {
            let mut more = kinds.clone();
            more.shuffle(&mut random);
            // Faults are drawn from the end of the deck, so refill it at the front.
            deck.splice(0..0, more);
        }
        let faults = deck.split_off(deck.len() - wanted);
        let number = jobs.len();
        let round = Round { place: &place, workload: &workload, number, time_max: drill.time_max };
        let disturbed = round.run(&faults, &mut random).await;
        let disturbed = disturbed
            .with_context(|| format!("seed {}, job {number}", drill.seed))
            .with_context(|| place.cluster.logs())?;
        // If the job finished early, its remaining faults carry over to the next round.
        deck.extend(&faults[disturbed.hits.len()..]);
        hit += disturbed.hits.len();
        report(&disturbed);
        jobs.push(disturbed);
    }
    Ok(Outcome { without_network, jobs })
}

/// One streaming job and the batch jobs that run alongside it.
struct Round<'a> {
    place: &'a Place,
    workload: &'a Workload,
    number: usize,
    time_max: Duration,
}

impl Round<'_> {
    async fn run(&self, faults: &[Fault], random: &mut StdRng) -> Result<Disturbed> {
        let Self { place, workload, number, .. } = self;
        let table = format!("stream{number}");
        let stream = workload.start_stream(place, &table).await?;
        let (start, job, stop) = (Instant::now(), stream.job, AtomicBool::new(false));
        let name = format!("batch{number}");
        let batches = async {
            let ran = workload.batches(place, &name, &stop).await;
            // If a batch job failed, stop injecting faults.
            stop.store(true, Relaxed);
            ran
        };
        let disturb = async {
            let disturbed = self.disturb(job, start, faults, &stop, random).await;
            stop.store(true, Relaxed);
            disturbed
        };
        let (batches, hits) = tokio::join!(batches, disturb);
        let hits = hits?;
        let batches: Vec<Ended> = batches.with_context(|| format!("{hits:?}"))?;
        let ended = stream.wait().await.with_context(|| format!("the stream, {hits:?}"))?;
        let rows = workload.check_stream(place, &table).await.with_context(|| format!("{hits:?}"))?;
        workload::until_only(&place.files, "checkpoints", |_| false).await?;
        healing::at_rest(&place.cluster).await?;
        let batch_restarts = batches.iter().map(|batch| batch.restarts).sum();
        let may_restart = hits.iter().any(|hit| hit.fault.takes_tasks());
        ensure!(
            may_restart || batch_restarts == 0,
            "{batch_restarts} restarts of batches without a worker out of reach: {hits:?}"
        );
        Ok(Disturbed {
            hits,
            stream_ms: ended.time.as_millis() as u64,
            batches_ms: batches.iter().map(|batch| batch.time.as_millis() as u64).collect(),
            batch_restarts,
            rows,
        })
    }

    /// Injects the faults in order and waits for the cluster to heal after each. Stops early if the streaming
    /// job finishes.
    async fn disturb(
        &self,
        job: JobId,
        start: Instant,
        faults: &[Fault],
        stop: &AtomicBool,
        random: &mut StdRng,
    ) -> Result<Vec<Hit>> {
        let cluster = &self.place.cluster;
        let mut hits = Vec::new();
        let (_, mut restarts) = healing::healed(cluster, job).await.context("before anything happened")?;
        for fault in faults.iter().copied() {
            let pause = PAUSE_MAX.min(self.time_max).mul_f64(random.random_range(0.0..1.0));
            tokio::time::sleep(pause).await;
            let worker = random.random_range(0..WORKERS);
            let other = (worker + random.random_range(1..WORKERS)) % WORKERS;
            let draw = Draw { worker, other, time: random.random_range(TIME_MIN..self.time_max) };
            let status = cluster.get(&format!("/v1/jobs/{job}/status")).await?["status"].clone();
            if status == "FINISHED" || stop.load(Relaxed) {
                break;
            }
            let after = start.elapsed();
            eprintln!("stream {}: {fault}, {draw:?}, after {} ms", self.number, after.as_millis());
            let describe = || format!("{fault}, {draw:?}, after {} ms, behind {hits:?}", after.as_millis());
            let failover = fault.strike(self.place, draw).await.with_context(describe)?;
            let (healed, now) = healing::healed(cluster, job).await.with_context(describe)?;
            ensure!(
                fault.takes_tasks() || now == restarts,
                "{} restarts without a worker out of reach: {}",
                now - restarts,
                describe()
            );
            restarts = now;
            hits.push(Hit {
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

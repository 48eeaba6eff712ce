//! A short exactly-once drill that injects every kind of fault. `make drill-exactly-once` is the long
//! version.

use thalweg_integration::{
    binary::binary,
    exactly_once::{self, ExactlyOnceDrill, Fault},
    processes::ClusterConfig,
    random,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_is_exactly_once_under_every_kind_of_fault() {
    let kinds = Fault::ALL.to_vec();
    let faults = kinds.len() as u32;
    let drill = ExactlyOnceDrill { records: 200_000, faults, faults_per_job: 3, kinds, seed: random::seed() };
    // The test harness shows the seed if the test fails.
    eprintln!("seed {}", drill.seed);
    let config = ClusterConfig::new(binary(), exactly_once::WORKERS, exactly_once::SLOTS);
    let jobs = exactly_once::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap();
    let hit: Vec<Fault> = jobs.iter().flat_map(|job| job.faults.iter().map(|(fault, _)| *fault)).collect();
    assert!(Fault::ALL.iter().all(|fault| hit.contains(fault)), "{hit:?}");
}

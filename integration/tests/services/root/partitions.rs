//! A short network drill with two partitions and a rolling restart. `make drill-network` is the long version.

use std::time::Duration;

use thalweg_integration::{
    binary::binary,
    network_drill::{self, Fault, NetworkDrill},
    processes::ClusterConfig,
    random,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_is_exactly_once_under_partitions_and_member_restarts() {
    let kinds = vec![Fault::CutLeader, Fault::CutWorkerFromLeader, Fault::RestartMembers];
    let faults = kinds.len();
    let time_max = Duration::from_secs(2);
    let seed = random::seed();
    let drill = NetworkDrill { faults, faults_per_job: faults, kinds, time_max, loopback: false, seed };
    // The test harness shows the seed if the test fails.
    eprintln!("seed {}", drill.seed);
    let config = ClusterConfig::new(binary(), network_drill::WORKERS, network_drill::SLOTS);
    let jobs = network_drill::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap();
    let hits: usize = jobs.iter().map(|job| job.hits.len()).sum();
    assert_eq!(hits, faults, "{jobs:?}");
}

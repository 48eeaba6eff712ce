//! A short batch drill that kills workers during running jobs. `make drill` runs longer and on more data.

use thalweg_integration::{
    batch_drill::{self, BatchDrill},
    binary::binary,
    processes::ClusterConfig,
    random,
    tpch::Scale,
};

/// Covers all three kinds of job with pipelined and with blocking exchanges. The second TPC-H query has a
/// vertex with two consumers.
const KILLS: u32 = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_worker_changes_no_outcome() {
    let drill = BatchDrill { scale: Scale::Hundredth, kills: KILLS, seed: random::seed() };
    // The test harness shows the seed if the test fails.
    println!("seed {}", drill.seed);
    batch_drill::run(ClusterConfig::new(binary(), batch_drill::WORKERS, batch_drill::SLOTS), drill, |kill| {
        println!("{kill:?}")
    })
    .await
    .unwrap();
}

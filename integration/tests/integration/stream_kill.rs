//! A short streaming drill that kills workers during a checkpointed job. `make drill-stream` is the long
//! version.

use thalweg_integration::{
    binary::binary,
    processes::ClusterConfig,
    random,
    stream_drill::{self, StreamDrill},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streaming_output_is_exactly_once_when_workers_are_killed() {
    let drill = StreamDrill { rows: 3_000_000, jobs: 2, kills: 2, seed: random::seed(), checkpoints: None };
    // The test harness shows the seed if the test fails.
    eprintln!("seed {}", drill.seed);
    let config = ClusterConfig::new(binary(), stream_drill::WORKERS, stream_drill::SLOTS);
    stream_drill::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap();
}

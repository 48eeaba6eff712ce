//! Short streaming drills that kill workers during a checkpointed job. `make drill-stream` is the long
//! version.

use thalweg_integration::{
    deployment::cluster_config,
    hadoop::Hdfs,
    stream_drill::{self, StreamDrill},
};

async fn drill(jobs: u32, kills: u32, checkpoints: Option<String>) {
    let drill = StreamDrill { rows: 3_000_000, jobs, kills, seed: rand::random(), checkpoints };
    // The test harness shows the seed if the test fails.
    eprintln!("seed {}", drill.seed);
    let config = cluster_config(stream_drill::WORKERS, stream_drill::SLOTS);
    stream_drill::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streaming_output_is_exactly_once_when_workers_are_killed() {
    drill(2, 2, None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streaming_job_recovers_from_checkpoints_in_hdfs() {
    let folder = "/checkpoints-of-streams";
    drill(1, 1, Some(Hdfs::shared().url_of(folder))).await;
    let left = Hdfs::shared().client().files(folder).await.unwrap();
    assert!(left.is_empty(), "jobs that have finished leave no checkpoints: {left:?}");
}

//! Short drills that kill workers while checkpoints or tables are in HDFS.

use thalweg_integration::{
    folder_drill::{self, FolderDrill, Storage},
    hadoop::Hdfs,
    random,
    stream_drill::{self, StreamDrill},
};

use super::cluster_config;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streaming_job_recovers_from_checkpoints_in_hdfs() {
    let folder = "/checkpoints-of-streams";
    let checkpoints = Some(Hdfs::shared().url_of(folder));
    let drill = StreamDrill { rows: 3_000_000, jobs: 1, kills: 1, seed: random::seed(), checkpoints };
    // The test harness shows the seed if the test fails.
    eprintln!("seed {}", drill.seed);
    let config = cluster_config(stream_drill::WORKERS, stream_drill::SLOTS);
    stream_drill::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap();
    let left = Hdfs::shared().client().files(folder).await.unwrap();
    assert!(left.is_empty(), "jobs that have finished leave no checkpoints: {left:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_hdfs_into_hdfs() {
    let (hdfs, base) = (Hdfs::shared(), "/watched-folder");
    let storage = Storage::Hdfs(hdfs.client(), base.to_owned(), hdfs.url_of(base));
    let drill = FolderDrill { files: 60, kills: 1, seed: random::seed(), storage };
    eprintln!("seed {}", drill.seed);
    let config = cluster_config(folder_drill::WORKERS, folder_drill::SLOTS);
    let outcome = folder_drill::run(config, drill).await.unwrap();
    assert!((5..=6).contains(&outcome.partitions), "{outcome:?}");
}

//! Runs the watched-directory drill on local disk and on HDFS.

use thalweg_integration::{
    deployment::cluster_config,
    folder_drill::{self, FolderDrill, Outcome, Storage},
    hadoop::Hdfs,
};

async fn drill(files: u32, kills: usize, storage: Storage) -> Outcome {
    let drill = FolderDrill { files, kills, seed: rand::random(), storage };
    eprintln!("seed {}", drill.seed);
    let config = cluster_config(folder_drill::WORKERS, folder_drill::SLOTS);
    let outcome = folder_drill::run(config, drill).await.unwrap();
    eprintln!("{outcome:?}");
    outcome
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_is_exactly_once_and_in_few_files_when_workers_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    // The files span 20 minutes of event time, with one partition per minute.
    let outcome = drill(240, 3, Storage::Local(folder.path().to_owned())).await;
    assert!((20..=21).contains(&outcome.partitions), "{outcome:?}");
    assert!(outcome.committed_early >= 10, "partitions are complete while the job runs: {outcome:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_hdfs_into_hdfs() {
    let hdfs = Hdfs::shared();
    let base = "/watched-folder";
    let outcome = drill(60, 1, Storage::Hdfs(hdfs.client(), base.to_owned(), hdfs.url_of(base))).await;
    assert!((5..=6).contains(&outcome.partitions), "{outcome:?}");
}

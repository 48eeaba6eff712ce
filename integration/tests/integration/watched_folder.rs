//! Runs the watched-directory drill on local disk.

use thalweg_integration::{
    binary::binary,
    folder_drill::{self, FolderDrill, Storage},
    processes::ClusterConfig,
    random,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_is_exactly_once_and_in_few_files_when_workers_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    // The files span 20 minutes of event time, with one partition per minute.
    let storage = Storage::Local(folder.path().to_owned());
    let drill = FolderDrill { files: 240, kills: 3, seed: random::seed(), storage };
    eprintln!("seed {}", drill.seed);
    let config = ClusterConfig::new(binary(), folder_drill::WORKERS, folder_drill::SLOTS);
    let outcome = folder_drill::run(config, drill).await.unwrap();
    assert!((20..=21).contains(&outcome.partitions), "{outcome:?}");
}

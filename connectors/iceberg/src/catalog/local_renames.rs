//! Waits for the commits that Iceberg's Java library has in flight on a local disk.
//!
//! That library writes `<uuid>.metadata.json`, checks that the next version's name is free, and renames the
//! file. On a local disk the rename replaces a version that was created since the check. So a version is
//! final only once the temporary files that existed at its creation are gone.

use std::{fs, io, path::PathBuf, time::Duration};

use tokio::time::{Instant, sleep};
use uuid::Uuid;

/// An older temporary file was left by a process that was killed.
const RENAME_TIME_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Returns when the temporary files that are now in the local directory `folder` are renamed or deleted.
pub async fn wait_for_renames(folder: PathBuf) -> io::Result<()> {
    let deadline = Instant::now() + RENAME_TIME_MAX;
    for file in tokio::task::spawn_blocking(move || recent_temporary_files(folder)).await?? {
        while tokio::fs::try_exists(&file).await? && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// `FileSystem::list` would fetch the status of thousands of manifests for each commit.
fn recent_temporary_files(folder: PathBuf) -> io::Result<Vec<PathBuf>> {
    let is_temporary = |name: &str| {
        name.ends_with(".metadata.json")
            && name.split_once('.').is_some_and(|(id, _)| Uuid::try_parse(id).is_ok())
    };
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        if entry.file_name().to_str().is_some_and(is_temporary)
            && age().is_none_or(|age| age < RENAME_TIME_MAX)
        {
            files.push(entry.path());
        }
    }
    Ok(files)
}

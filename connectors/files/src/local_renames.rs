//! Waits for the commits that Spark has in flight in a Delta log or an Iceberg Hadoop catalog on a local disk.
//!
//! Spark writes a temporary file, checks that the next version's name is free, and renames the file. On a local
//! disk the rename replaces a version that was created since the check. So a version is final only once the
//! temporary files that existed at its creation are gone.

use std::{fs, io, path::PathBuf, time::Duration};

use thalweg_connector_core::{
    error::{Error, Result},
    storage::Location,
};
use tokio::time::{Instant, sleep};

/// An older temporary file belongs to a process that is paused or was killed.
const RENAME_TIME_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Returns whether another engine's rename can replace a file there.
pub fn can_be_replaced(location: &Location) -> bool {
    location.file_system.root() == "file://"
}

/// Returns when the temporary files that are now in the local directory `folder` are gone. Deletes those that
/// stay for too long, so that their rename fails.
pub async fn wait_for_renames(
    folder: &str,
    is_temporary: impl Fn(&str) -> bool + Send + 'static,
) -> Result<()> {
    let (path, started) = (PathBuf::from(folder), Instant::now());
    let waiting = async {
        for (file, age) in tokio::task::spawn_blocking(move || temporary_files(path, is_temporary)).await?? {
            while tokio::fs::try_exists(&file).await? {
                if age + started.elapsed() < RENAME_TIME_MAX {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                tracing::warn!(file = %file.display(), "deleting another engine's unfinished commit");
                match tokio::fs::remove_file(&file).await {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
        }
        Ok(())
    };
    waiting.await.map_err(|error| Error::from_io("wait for other commits in", folder, error))
}

/// Returns the files with their ages. `FileSystem::list` would fetch the status of thousands of other files.
fn temporary_files(
    folder: PathBuf,
    is_temporary: impl Fn(&str) -> bool,
) -> io::Result<Vec<(PathBuf, Duration)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(&is_temporary) {
            let age = entry.metadata().ok().and_then(|status| status.modified().ok()?.elapsed().ok());
            files.push((entry.path(), age.unwrap_or_default()));
        }
    }
    Ok(files)
}

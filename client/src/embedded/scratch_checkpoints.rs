//! Removes the checkpoints that embedded jobs take in the temporary directory, unless someone may want them.
//!
//! While a job runs, its process locks the file `<job>.lock` beside the job's directory. A file that nobody
//! locks marks what a killed run left. A directory without such a file is never removed: its job has failed,
//! its user asked to retain it, or another job was restored from it.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use thalweg_graph::{
    JobGraph, JobId, JobStatus, Options,
    options::{self, CheckpointRetention},
    replay::Replay,
};
use thalweg_scheduler::JobProgress;
use tokio::sync::watch;

const LOCK: &str = "lock";

type Progress = watch::Receiver<Arc<JobProgress>>;
type Claims = Mutex<BTreeMap<JobId, Claim>>;

/// The default checkpoint directory of embedded mode, which all runs on a host share.
pub struct ScratchCheckpoints {
    root: PathBuf,
    claims: Arc<Claims>,
    has_run_a_job: bool,
}

/// A running job's hold on its directory. Dropping it removes the directory unless the job has failed.
pub struct Claim {
    job: JobId,
    folder: PathBuf,
    retention: CheckpointRetention,
    progress: Option<Progress>,
    _lock: Option<File>,
}

impl ScratchCheckpoints {
    pub fn under(tmp_dir: &Path) -> Self {
        let user = fs::metadata("/proc/self").ok().map(|process| process.uid());
        Self { root: root_of(user, tmp_dir), claims: Arc::default(), has_run_a_job: false }
    }

    pub fn url(&self) -> String {
        format!("file://{}", self.root.display())
    }

    /// Keeps the directory of a killed run for good if `options` restore from it. The checkpoints of the
    /// restored job go on using its files.
    pub fn keep_restore_point(&self, options: &Options) {
        let path = options.get(&options::RECOVERY_PATH).unwrap_or_default();
        for job in path.split('/').filter_map(|name| name.parse::<JobId>().ok()) {
            // Most restore points have no lock.
            let _ = fs::remove_file(self.root.join(format!("{job}.{LOCK}")));
        }
    }

    /// Claims the directory of a job that is about to start, if its checkpoints or undo logs are ours to remove.
    pub fn claim(&mut self, graph: &JobGraph) -> Option<Claim> {
        self.has_run_a_job = true;
        let JobGraph { job, options, .. } = graph;
        let takes_checkpoints = !options.get(&options::CHECKPOINT_INTERVAL).ok()?.is_zero();
        let has_files = takes_checkpoints || Replay::of(options) == Replay::Bounded;
        if !has_files || options.get(&options::CHECKPOINT_DIR).ok()? != self.url() {
            return None;
        }
        if takes_checkpoints {
            self.sweep();
        }
        let folder = self.root.join(job.to_string());
        let retention = options.choice().ok()?;
        let lock = match retention {
            CheckpointRetention::Always => return None,
            // Whoever asks for checkpoints to outlive a failure also wants them after a crash.
            CheckpointRetention::OnFailure if options.0.contains_key(options::CHECKPOINT_RETENTION.name) => {
                None
            }
            // If the directory cannot be written, the job's first checkpoint says so.
            _ => lock(&self.root, &folder).ok(),
        };
        Some(Claim { job: *job, folder, retention, progress: None, _lock: lock })
    }

    /// Holds a claim until its job ends, or until [`close`](Self::close).
    pub fn release_at_end(&self, mut claim: Claim, mut progress: Progress) {
        let (job, claims) = (claim.job, self.claims.clone());
        claim.progress = Some(progress.clone());
        locked(&claims).insert(job, claim);
        tokio::spawn(async move {
            if progress.wait_for(|progress| progress.status.is_terminal()).await.is_ok() {
                // Dropped under the lock, so that `close` cannot return while files are being removed.
                tokio::task::spawn_blocking(move || drop(locked(&claims).remove(&job)));
            }
        });
    }

    /// Releases all claims, and removes what killed runs left.
    ///
    /// That waits until now, or until a job takes checkpoints, because a later statement may restore from it.
    pub fn close(&self) {
        locked(&self.claims).clear();
        if self.has_run_a_job {
            self.sweep();
        }
    }

    fn sweep(&self) {
        for file in fs::read_dir(&self.root).into_iter().flatten().flatten().map(|entry| entry.path()) {
            let is_lock = file.extension().is_some_and(|extension| extension == LOCK)
                && file.file_stem().is_some_and(|job| job.to_string_lossy().parse::<JobId>().is_ok());
            // A job that has just failed removes its file before it unlocks it.
            if is_lock && File::open(&file).is_ok_and(|lock| lock.try_lock().is_ok() && file.exists()) {
                remove(&file.with_extension(""));
            }
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let status = self.progress.as_ref().map(|progress| progress.borrow().status);
        let has_failed = matches!(status, Some(JobStatus::Failing | JobStatus::Failed));
        if has_failed && self.retention != CheckpointRetention::Never && has_checkpoint(&self.folder) {
            // An error means that the job had no lock.
            let _ = fs::remove_file(self.folder.with_extension(LOCK));
        } else {
            remove(&self.folder);
        }
    }
}

/// Creates the locked file under another name first, so that no other run finds it unlocked.
fn lock(root: &Path, folder: &Path) -> io::Result<File> {
    fs::create_dir_all(root)?;
    let unlocked = folder.with_extension("new");
    let file = File::create(&unlocked)?;
    file.lock()?;
    fs::rename(unlocked, folder.with_extension(LOCK))?;
    Ok(file)
}

fn has_checkpoint(folder: &Path) -> bool {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|entry| entry.path().join(thalweg_connectors::checkpoint_storage::MANIFEST).exists())
}

/// Removes a job's directory and then its lock file. After a failure, the next run tries again.
fn remove(folder: &Path) {
    let removed = match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && !folder.exists() => Ok(()),
        removed => removed,
    };
    if let Err(error) = removed.and_then(|()| fs::remove_file(folder.with_extension(LOCK))) {
        tracing::debug!(path = %folder.display(), %error, "cannot remove checkpoints");
    }
}

fn locked(claims: &Claims) -> MutexGuard<'_, BTreeMap<JobId, Claim>> {
    claims.lock().unwrap_or_else(PoisonError::into_inner)
}

/// On a shared machine, the usual directory belongs to whoever took a checkpoint first.
fn root_of(user: Option<u32>, tmp_dir: &Path) -> PathBuf {
    const WRITABLE_BY_ALL: u32 = 0o002;
    let usual = tmp_dir.join("thalweg-checkpoints");
    match user.zip(fs::metadata(&usual).ok()) {
        Some((user, found)) if found.uid() != user && found.mode() & WRITABLE_BY_ALL == 0 => {
            tmp_dir.join(format!("thalweg-checkpoints-{user}"))
        }
        _ => usual,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::DirBuilderExt as _;

    use super::*;

    #[test]
    fn a_second_user_of_the_machine_gets_another_directory() {
        let tmp = tempfile::tempdir().unwrap();
        let first = fs::metadata(&tmp).unwrap().uid();
        let second = first + 1;
        let usual = root_of(Some(second), tmp.path());
        fs::DirBuilder::new().mode(0o755).create(&usual).unwrap();
        assert_eq!(root_of(Some(first), tmp.path()), usual);
        assert_eq!(
            root_of(Some(second), tmp.path()),
            tmp.path().join(format!("thalweg-checkpoints-{second}"))
        );
    }
}

//! The lock that a job holds on a table during its final commit. Other commits and scans wait for it, in any
//! process.
//!
//! The lock is the directory `<table>/.commit-lock`, which is put in place by a rename. Its only entry is
//! named `<job>.<count>`, and the holder raises the count while it works. A waiter that sees no change for
//! [`LEASE`] takes the job for dead. So no clocks are compared, and a new leader of the same job does not wait.

use std::time::Duration;

use thalweg_connector_core::{
    error::{Error, Result},
    storage::{Location, glob::is_glob},
};
use thalweg_graph::JobId;
use tokio::{task::JoinHandle, time::sleep};

use crate::job_folders::{JobFolders, entries, exists, inside};

const NAME: &str = ".commit-lock";
/// Longer than the failover of a JobManager, and than the pause between two tries of a commit.
pub const LEASE: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 30 });
const RENEWAL_INTERVAL: Duration = Duration::from_millis(LEASE.as_secs() * 100);
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(2);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// How often a scan lists a table whose directory keeps changing, as it does under a stream.
const LISTINGS_MAX: usize = 3;

/// Renews a lock until it is dropped. Dropping does not release the lock: the commit may be tried again.
#[derive(Debug)]
pub struct Renewal(JoinHandle<()>);

impl Drop for Renewal {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The result of waiting for a lock.
#[derive(Debug)]
pub enum Acquired {
    Held(Renewal),
    /// The lease of this job has expired. Undo its commit and release its lock, then try again.
    Abandoned(JobId),
}

/// Takes the table's lock for a job, unless the job holds it already.
pub async fn acquire(table: &Location, job: JobId) -> Result<Acquired> {
    let mut waiter = Waiter::default();
    loop {
        if holder(table).await?.is_none() {
            try_to_take(table, job).await?;
        }
        let holder = holder(table).await?.unwrap_or_default();
        if holder.job == Some(job) {
            return Ok(Acquired::Held(Renewal(tokio::spawn(renew(table.clone(), job)))));
        }
        if waiter.has_expired(&holder).await {
            return holder.job.map(Acquired::Abandoned).ok_or_else(|| {
                Error::Invalid(format!(
                    "the table is locked by `{}`, which this user cannot read or no job has made; delete that \
                     directory if no other job commits to the table",
                    table.file_system.url(&inside(&table.path, NAME))
                ))
            });
        }
    }
}

/// Releases the table's lock if the job holds it.
pub async fn release(table: &Location, job: JobId) -> Result<()> {
    // A renewal that is under way may rename the entry once more.
    while let Some(holder) = holder(table).await?.filter(|holder| holder.job == Some(job)) {
        table.file_system.delete(&holder.path).await?;
        remove_if_empty(table).await?;
    }
    table.file_system.delete(&JobFolders::of(table, job).lock_candidate).await
}

/// Returns whether the job holds the table's lock.
pub async fn is_held_by(table: &Location, job: JobId) -> Result<bool> {
    Ok(holder(table).await?.is_some_and(|holder| holder.job == Some(job)))
}

/// Calls `list` at a time when no commit changes the table, so that a scan sees all of a commit or none.
pub async fn between_commits<T, F>(table: &Location, list: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let file_system = table.file_system.as_ref();
    let modified = || async {
        let status = file_system.status(&table.path).await?;
        Ok::<_, Error>(status.filter(|status| status.is_dir).map(|status| status.modified_ms))
    };
    let mut listings = 0;
    while !is_glob(&table.path)
        && let Some(before) = modified().await?
    {
        wait_for_commit(table).await?;
        let listed = list().await;
        listings += 1;
        // Taking and releasing the lock changes the time of the table's directory.
        if listings == LISTINGS_MAX || modified().await? == Some(before) {
            return listed;
        }
    }
    list().await
}

/// Waits until the table's lock is free, or its holder has confirmed its commit.
async fn wait_for_commit(table: &Location) -> Result<()> {
    let (file_system, mut waiter) = (table.file_system.as_ref(), Waiter::default());
    while let Some(holder @ Holder { job: Some(job), .. }) = holder(table).await? {
        let JobFolders { staging, aborted, .. } = JobFolders::of(table, job);
        if !exists(file_system, &staging).await? && !exists(file_system, &aborted).await? {
            break;
        }
        if waiter.has_expired(&holder).await {
            return Err(Error::Invalid(format!(
                "job `{job}` has stopped in the middle of its commit to `{}`, which may have only a part of \
                 its rows; {}",
                table.url(),
                undo_advice(table, job)
            )));
        }
    }
    Ok(())
}

/// Tells a user how to undo a job's unfinished commit.
pub fn undo_advice(table: &Location, job: JobId) -> String {
    let url = table.url().replace('\'', r"'\''");
    format!("run `thalweg transactions undo '{url}' {job}` to restore the table as it was")
}

/// The entry of a lock.
#[derive(Default)]
struct Holder {
    path: String,
    /// `None` if the lock cannot be read, or has an entry that no job has made.
    job: Option<JobId>,
    count: u64,
}

async fn holder(table: &Location) -> Result<Option<Holder>> {
    let lock = inside(&table.path, NAME);
    let entry = match entries(table.file_system.as_ref(), &lock).await {
        Err(Error::PermissionDenied { .. }) => return Ok(Some(Holder::default())),
        entries => entries?.pop(),
    };
    Ok(entry.map(|entry| {
        let (job, count) = entry.name().split_once('.').unwrap_or_default();
        Holder { job: job.parse().ok(), count: count.parse().unwrap_or_default(), path: entry.path.clone() }
    }))
}

async fn try_to_take(table: &Location, job: JobId) -> Result<()> {
    let (lock, candidate) = (inside(&table.path, NAME), JobFolders::of(table, job).lock_candidate);
    table.file_system.create_dirs(&format!("{candidate}/{job}.0")).await?;
    match table.file_system.rename(&candidate, &lock).await {
        Err(Error::AlreadyExists { .. } | Error::NotFound { .. }) => remove_if_empty(table).await,
        renamed => renamed,
    }
}

/// A lock that is held is never empty, so anybody may remove an empty one.
async fn remove_if_empty(table: &Location) -> Result<()> {
    match table.file_system.delete_if_empty(&inside(&table.path, NAME)).await {
        Err(_) if holder(table).await?.is_some() => Ok(()),
        deleted => deleted,
    }
}

async fn renew(table: Location, job: JobId) {
    loop {
        sleep(RENEWAL_INTERVAL).await;
        let renewed = match holder(&table).await {
            Ok(Some(Holder { path, job: holder, count })) if holder == Some(job) => {
                let next = inside(&table.path, &format!("{NAME}/{job}.{}", count + 1));
                table.file_system.rename(&path, &next).await
            }
            other => other.map(drop),
        };
        if let Err(error) = renewed {
            tracing::debug!(%job, table = table.path, error = error.chain(), "cannot renew the lock");
        }
    }
}

/// Measures for how long a lock has not changed. It counts only its own pauses, so an outage of the storage
/// does not expire a lease.
#[derive(Default)]
struct Waiter {
    seen: String,
    unchanged: Duration,
}

impl Waiter {
    /// Returns whether the lease has expired. Otherwise pauses first.
    async fn has_expired(&mut self, holder: &Holder) -> bool {
        if self.seen != holder.path {
            *self = Self { seen: holder.path.clone(), unchanged: Duration::ZERO };
        }
        if self.unchanged >= LEASE {
            return true;
        }
        let pause = self.unchanged.clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
        sleep(pause).await;
        self.unchanged += pause;
        false
    }
}

//! The lock that a job holds during its final commit to a table on a disk or on HDFS. Other commits and scans
//! wait for it, in any process.
//!
//! The lock is the directory `<table>/.commit-lock`, which is put in place by a rename. Its only entry is
//! named `<job>.<count>`, and the holder renews its `lease` by raising the count.

use thalweg_connector_core::{
    error::{Error, Result},
    storage::{Location, glob::is_glob},
};
use thalweg_graph::JobId;

use crate::{
    job_folders::{JobFolders, entries, exists, inside},
    lease::{self, Acquired, LOCK_NAME, Renewal, Waiter},
};

/// How often a scan lists a table whose directory keeps changing, as it does under a stream.
const LISTINGS_MAX: usize = 3;

/// Takes the table's lock for a job, unless the job holds it already.
pub async fn acquire(table: &Location, job: JobId) -> Result<Acquired> {
    let mut waiter = Waiter::default();
    loop {
        if holder(table).await?.is_none() {
            try_to_take(table, job).await?;
        }
        let holder = holder(table).await?.unwrap_or_default();
        if holder.job == Some(job) {
            return Ok(Acquired::Held(Renewal::start(table, job, renew)));
        }
        if waiter.has_expired(&holder.path).await {
            return holder.job.map(Acquired::Abandoned).ok_or_else(|| {
                Error::Invalid(format!(
                    "the table is locked by `{}`, which this user cannot read or no job has made; delete that \
                     directory if no other job commits to the table",
                    table.file_system.url(&inside(&table.path, LOCK_NAME))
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
    }
    // Also without an entry, which a former leader may have deleted just before it stopped.
    remove_if_empty(table).await?;
    table.file_system.delete(&JobFolders::of(table, job).lock_candidate).await
}

/// Returns whether the job holds the table's lock.
pub async fn is_held_by(table: &Location, job: JobId) -> Result<bool> {
    Ok(holder(table).await?.is_some_and(|holder| holder.job == Some(job)))
}

/// Returns whether the lock is gone or another job's. A listing can miss an entry that a renewal renames, so an
/// empty lock does not count.
pub async fn is_lost_by(table: &Location, job: JobId) -> Result<bool> {
    match holder(table).await? {
        Some(holder) => Ok(holder.job != Some(job)),
        None => Ok(!exists(table.file_system.as_ref(), &inside(&table.path, LOCK_NAME)).await?),
    }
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
        if waiter.has_expired(&holder.path).await {
            return Err(lease::stopped_commit(table, job));
        }
    }
    Ok(())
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
    let lock = inside(&table.path, LOCK_NAME);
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
    let (lock, candidate) = (inside(&table.path, LOCK_NAME), JobFolders::of(table, job).lock_candidate);
    // Another leader of the job may rename the candidate at any step, also while it is created.
    let taken = async {
        table.file_system.create_dirs(&format!("{candidate}/{job}.0")).await?;
        table.file_system.rename(&candidate, &lock).await
    };
    match taken.await {
        Err(Error::AlreadyExists { .. } | Error::NotFound { .. }) => remove_if_empty(table).await,
        taken => taken,
    }
}

/// A lock that is held is never empty, so anybody may remove an empty one.
async fn remove_if_empty(table: &Location) -> Result<()> {
    match table.file_system.delete_if_empty(&inside(&table.path, LOCK_NAME)).await {
        Err(_) if holder(table).await?.is_some() => Ok(()),
        deleted => deleted,
    }
}

async fn renew(table: Location, job: JobId) -> Result<()> {
    let Some(Holder { path, count, .. }) = holder(&table).await?.filter(|holder| holder.job == Some(job))
    else {
        return Ok(());
    };
    table.file_system.rename(&path, &inside(&table.path, &format!("{LOCK_NAME}/{job}.{}", count + 1))).await
}

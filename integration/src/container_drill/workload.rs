//! The drill's two jobs, on a folder that all containers share.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};

use super::system::System;
use crate::{
    drill_jobs::{StreamInput, batch_output, batch_script, stream_script},
    stream_drill::{RowCounts, compare},
    wait::{until, until_some},
    yarn::items,
};

pub struct Stream {
    pub job: String,
    folder: PathBuf,
    input: StreamInput,
}

impl Stream {
    /// Submits the job, and waits for its first output.
    pub async fn start(system: &impl System) -> Result<Self> {
        let folder = new_folder(system)?;
        fs::create_dir(folder.join("in"))?;
        let job = submit(system, &folder, &stream_script(&folder.to_string_lossy())).await?;
        let mut stream = Self { job, folder, input: StreamInput::default() };
        stream.advance().await?;
        Ok(stream)
    }

    pub fn feed(&mut self) -> Result<()> {
        let draft = self.folder.join("draft");
        fs::write(&draft, self.input.next_file())?;
        Ok(fs::rename(draft, self.folder.join(format!("in/{}.csv", self.input.files)))?)
    }

    /// Shows that the job works: adds a file and checks all output so far.
    pub async fn advance(&mut self) -> Result<()> {
        self.feed()?;
        self.check().await
    }

    /// Waits for the output of all files, and fails if a row is lost or doubled.
    pub async fn check(&self) -> Result<()> {
        check_output(&self.folder.join("out"), &self.input.expected).await
    }
}

pub struct Batch {
    job: String,
    output: PathBuf,
}

impl Batch {
    /// Submits the job, and waits until a task has started.
    pub async fn start(system: &impl System) -> Result<Self> {
        let folder = new_folder(system)?;
        let output = folder.join("out");
        let job = submit(system, &folder, &batch_script(&output.to_string_lossy())).await?;
        until("the batch job to start", async || {
            let details = system.get(&format!("/v1/jobs/{job}")).await?;
            Ok(items(&details["vertices"]).iter().any(|vertex| vertex["start-time"].as_i64() > Some(0)))
        })
        .await?;
        Ok(Self { job, output })
    }

    /// Waits for the job to finish. Returns its end time in Unix milliseconds.
    pub async fn finish(&self, system: &impl System) -> Result<i64> {
        let (end_ms, details) = until_some("the batch job to end", async || {
            let details = system.get(&format!("/v1/jobs/{}", self.job)).await?;
            Ok(details["end-time"].as_i64().filter(|end_ms| *end_ms > 0).zip(Some(details)))
        })
        .await?;
        ensure!(details["state"] == "FINISHED", "the batch job failed: {}", details["failure"]);
        Ok(end_ms)
    }

    pub async fn check(&self) -> Result<()> {
        check_output(&self.output, &batch_output()).await
    }
}

/// Pods run as another user, so anybody may write in it.
fn new_folder(system: &impl System) -> Result<PathBuf> {
    let folder = system.folder().join(format!("data-{:016x}", rand::random::<u64>()));
    fs::create_dir(&folder)?;
    fs::set_permissions(&folder, Permissions::from_mode(0o777))?;
    Ok(folder)
}

/// Returns the job's id.
async fn submit(system: &impl System, folder: &Path, script: &str) -> Result<String> {
    let file = folder.join("job.sql");
    fs::write(&file, script)?;
    let output = system.client(&["run", "-d", "-p", "2", &file.to_string_lossy()]).await?;
    let job = output.split_whitespace().skip_while(|word| *word != "JobID").nth(1);
    Ok(job.with_context(|| format!("no job id in `{output}`"))?.to_owned())
}

async fn check_output(folder: &Path, expected: &RowCounts) -> Result<()> {
    let count: usize = expected.values().sum();
    let found = until_some(&format!("{count} rows in `{}`", folder.display()), async || {
        let found = committed_lines(folder)?;
        let sum: usize = found.values().sum();
        ensure!(sum >= count, "found {sum}");
        Ok(Some(found))
    })
    .await?;
    compare(expected, &found)
}

fn committed_lines(folder: &Path) -> Result<RowCounts> {
    let mut lines = RowCounts::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().starts_with(['.', '_']) {
            for line in fs::read_to_string(entry.path())?.lines() {
                *lines.entry(line.to_owned()).or_default() += 1;
            }
        }
    }
    Ok(lines)
}

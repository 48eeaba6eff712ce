//! Runs one attempt of a command step, in a working directory of its own.

use std::{
    cell::Cell,
    io,
    path::Path,
    process::Command,
    sync::mpsc,
    time::{Duration, Instant},
};

use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    lease::Lease,
};
use thalweg_graph::{Attempt, FailureKind};
use thalweg_plan::step::CommandStep;
use thalweg_subprocess::{CommandEnd, PAUSE_MAX, run_command};
use tokio::{sync::oneshot, task::spawn_blocking, time::sleep};

use crate::pool::run_blocking;

/// How long a command runs without the worker's lease. The lease often expires during a leader change, and a
/// command cannot wait for it as a sink does.
const WITHOUT_LEASE_MAX: Duration = Duration::from_secs(20);

/// Fails unless the command exits with 0. Dropping the future stops the command, and waits for that.
pub(crate) async fn run(env: &Environment, step: &CommandStep, attempt: Attempt, lease: Lease) -> Result<()> {
    let name = format!("command `{}`", step.program);
    // A new leader deploys a task that it cannot find again, whatever the restart strategy says.
    if attempt.number > step.retries {
        return Err(Error::Invalid(format!(
            "{name} may have run before a failover, and has no retry left: check its effects, then rerun it"
        )));
    }
    let folder = env.user_code.create_dir()?;
    let directory = folder.path.join("work");
    let unwritten = |error| Error::from_io("write to", &directory.display().to_string(), error);
    tokio::fs::create_dir(&directory).await.map_err(unwritten)?;
    for (file, url) in &step.files {
        let copy = env.user_code.fetch(url).await?;
        tokio::fs::copy(&copy.path, directory.join(file)).await.map_err(unwritten)?;
    }

    // The earlier attempt may be on a worker that is cut off, paused, or first one and then the other.
    let since_failure = if attempt.number > 0 { Some(Duration::ZERO) } else { step.since_failed_run };
    let stopped_after = lease.takeover_delay + WITHOUT_LEASE_MAX + PAUSE_MAX;
    let wait = since_failure.and_then(|waited| stopped_after.checked_sub(waited));
    if let Some(wait) = wait.filter(|_| !lease.takeover_delay.is_zero()) {
        let seconds = wait.as_secs();
        tracing::warn!(job = %attempt.job, "{name} waits {seconds} s, in case a lost worker still runs an earlier one");
        sleep(wait).await;
    }
    lease.wait().await;

    let command = command(step, &directory);
    let timeout = step.timeout;
    let logged_name = name.clone();
    let span = tracing::warn_span!("command", job = %attempt.job);
    let (running, stopped) = mpsc::channel();
    // It is dropped after `ended`, which tells the thread to stop.
    let _stopping = WaitOnDrop(stopped);
    let (report, ended) = oneshot::channel();
    spawn_blocking(move || {
        let start = Instant::now();
        let last_held = Cell::new(start);
        let is_cut_off = Cell::new(false);
        let must_stop = || {
            if lease.is_held() {
                last_held.set(Instant::now());
            }
            is_cut_off.set(last_held.get().elapsed() > WITHOUT_LEASE_MAX);
            is_cut_off.get() || report.is_closed() || timeout.is_some_and(|limit| start.elapsed() > limit)
        };
        let end = span.in_scope(|| run_command(&logged_name, command, &must_stop));
        drop(folder);
        drop(running);
        let _ = report.send((end, is_cut_off.get()));
    });
    let (end, is_cut_off) =
        ended.await.map_err(|_| Error::Internal(format!("the thread of {name} has panicked")))?;
    let CommandEnd { status, last_lines, output } = end.map_err(|error| {
        failed(format!("cannot start {name}: {error}; install it on all workers, or name it in `files`"))
    })?;

    // A failure here must not repeat a command that has succeeded.
    if let Some(log) = &step.log
        && let Err(error) = write_log(env, log, output).await
    {
        tracing::warn!(job = %attempt.job, "cannot keep the output of {name}: {}", error.chain());
    }
    let what = match status {
        Some(status) if status.success() => return Ok(()),
        Some(status) => format!("failed ({status})"),
        None if is_cut_off => {
            format!("was stopped because its worker had no leader for {} s", WITHOUT_LEASE_MAX.as_secs())
        }
        None => format!("exceeded its `timeout` of {} s", timeout.unwrap_or_default().as_secs_f64()),
    };
    let printed = if last_lines.is_empty() { "" } else { " after printing: " };
    Err(failed(format!("{name} {what}{printed}{last_lines}")))
}

/// Keeps a cancelled task from ending before its command, because the schedule's next run starts then.
struct WaitOnDrop(mpsc::Receiver<()>);

impl Drop for WaitOnDrop {
    fn drop(&mut self) {
        let _ = run_blocking(|| self.0.recv());
    }
}

fn command(step: &CommandStep, directory: &Path) -> Command {
    let mut command = match step.files.contains_key(&step.program) {
        true => Command::new(directory.join(&step.program)),
        false => Command::new(&step.program),
    };
    // These hold the worker's options and the cluster's secret.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"THALWEG_"))
    {
        command.env_remove(name);
    }
    command.args(&step.arguments).envs(step.environment.iter().cloned()).current_dir(directory);
    command
}

async fn write_log(env: &Environment, url: &str, output: Vec<u8>) -> Result<()> {
    let location = env.file_systems.locate(url)?;
    location.file_system.write_all(vec![(location.path.clone(), vec![output.into()])]).await
}

/// Returns a failure after which the job restarts, if the step has retries left.
fn failed(message: String) -> Error {
    Error::external(FailureKind::Io, io::Error::other(message))
}

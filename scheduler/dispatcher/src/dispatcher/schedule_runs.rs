//! Starts the runs of schedules. A schedule executes a SQL script periodically. Each execution is a *run*,
//! which gets a new *attempt* for every retry.
//!
//! The script is parsed ("opened") in a background task, like any other script. One `StartRun` command in the
//! Raft log then accepts its jobs and links them to the attempt.

use std::{collections::BTreeMap, sync::Arc};

use thalweg_graph::{JobId, Options, catalog::Contents, options::RUN_FAILED_AT, table::SinkOutput};
use thalweg_scheduler_core::{
    access::CALLER,
    clock::Timestamp,
    planner::{Planner, Script},
};
use thalweg_scheduler_quorum::quorum::{AcceptedScript, Command, ScriptRecord};
use thalweg_scheduler_schedules::schedules::{
    self, JobStatement, Repetition, RunValues, Start, WrittenFiles,
};

use super::{
    DispatcherHandle, Error,
    driver::Driver,
    input::Input,
    request::ScriptRequest,
    script::{self, runner},
};

/// The connectors whose files have the job's id in their names, and exist as long as the table has their rows.
const LISTED_CONNECTORS: [&str; 2] = ["filesystem", "hive"];
/// The other connectors that write files.
const LAKE_CONNECTORS: [&str; 2] = ["iceberg", "delta"];
/// The connectors that keep no rows.
const DISCARDING_CONNECTORS: [&str; 2] = ["blackhole", "print"];

/// The parsed script of a run.
pub struct OpenedRun {
    script: Box<dyn Script>,
    record: Box<ScriptRecord>,
    repetition: Repetition,
}

/// Starts parsing a run's script, or postpones the run if too many jobs are waiting or running.
pub(super) fn open(driver: &mut Driver, mut start: Start) {
    if driver.cluster.open_jobs() >= driver.open_jobs_max {
        return driver.cluster.postpone_run(&start, (driver.wall_clock)());
    }
    // A job ends after its command, unless its worker was lost. So a later failure has left no command behind.
    let since_loss_ms = driver.clock.now().since_ms(driver.cluster.worker_lost_at);
    let lost_at = Timestamp((driver.wall_clock)().0.saturating_sub(since_loss_ms));
    start.last_failure = start.last_failure.map(|failed_at| failed_at.min(lost_at));
    let (planner, planning, inbox) = (driver.planner.clone(), driver.planning.clone(), driver.inbox.clone());
    let (cluster, slots) = (driver.options.clone(), driver.cluster.resources.planning_slots());
    let catalogs = driver.cluster.state.catalogs().current().clone();
    let Some(runner::Runner { dispatcher, .. }) = script::runner(driver) else { return };
    let by = driver.cluster.state.schedules().get(&start.run.schedule).map(|record| record.by.clone());
    tokio::spawn(async move {
        let owner = DispatcherHandle { caller: by.clone(), ..dispatcher.clone() }.owner_options().await;
        // Thousands of runs may be due together, so parsing takes a planning permit too. The semaphore is
        // never closed.
        let _permit = planning.acquire_owned().await;
        let mut opened = match owner {
            Ok(owner) => open_run(&start, &owner, planner, &cluster, &catalogs, slots).await,
            // The next leader starts the run.
            Err(Error::NotLeader { .. } | Error::Stopped) => return,
            Err(error) => Err(error.to_string()),
        };
        if let Ok(run) = &mut opened {
            run.record.options.set_or_remove(CALLER, by.as_deref());
            dispatcher.for_script(&run.record.options).audit_script(run.script.as_ref());
        }
        if let Some(inbox) = inbox.upgrade() {
            drop(inbox.send(Input::RunOpened { start: Box::new(start), opened }).await);
        }
    });
}

async fn open_run(
    start: &Start,
    owner: &Options,
    planner: Arc<dyn Planner>,
    cluster: &Options,
    catalogs: &BTreeMap<String, Arc<Contents>>,
    slots: u32,
) -> Result<OpenedRun, String> {
    let mut record = record_of(start, cluster)?;
    record.options.set_owner_from(owner);
    let opened = runner::open(planner.clone(), record.text.clone(), record.options.clone(), slots).await;
    let script = opened.map_err(|error| error.to_string())?;
    let mut descriptions = Vec::new();
    for index in 0..script.statements().len() {
        descriptions.push(script.describe(index).map_err(|error| error.to_string())?);
    }
    let options = record.options.clone().without_owner();
    let statements = JobStatement::all_of(script.statements(), descriptions, &options, catalogs);
    let mut existing = vec![None; start.finished.len()];
    for (statement, count) in start.finished.iter().zip(&mut existing) {
        let Some(WrittenFiles { job, paths, .. }) = statement.files() else { continue };
        let job = job.parse::<JobId>().map_err(|error| error.to_string())?;
        let counted = planner.count_files(job, paths, record.options.owner()).await;
        *count = counted.map_err(|error| format!("cannot check the output of the failed run: {error}"))?;
    }
    let repetition = start.repetition(&statements, &existing)?;
    Ok(OpenedRun { script, record, repetition })
}

/// Builds the run's script, job name and session options.
fn record_of(start: &Start, cluster: &Options) -> Result<Box<ScriptRecord>, String> {
    let request = request_of(start).map_err(|error| error.to_string())?;
    let options = request.session_options(cluster).map_err(|error| error.to_string())?;
    Ok(Box::new(ScriptRecord {
        text: request.script,
        name: request.name,
        options,
        skipped: 0,
        kept: Vec::new(),
    }))
}

/// Substitutes the run's variables. The name of its jobs contains the schedule and the time, so that they can be
/// found after the run's record is evicted.
fn request_of(start: &Start) -> Result<ScriptRequest, schedules::Error> {
    let schedule = start.schedule.as_ref();
    let timing = start.timing()?;
    let values = RunValues { schedule, timing: &timing, time: start.time, arrival: start.arrival.as_deref() };
    let mut request = ScriptRequest::of_schedule(schedule);
    let failed_at = start.last_failure.map(|time| time.0.to_string());
    request.configuration.set_or_remove(RUN_FAILED_AT, failed_at.as_deref());
    Ok(ScriptRequest {
        script: values.script()?,
        name: Some(format!("{} {}", schedule.name, timing.shown(start.time))),
        configuration: values.options(&request.configuration)?,
        parameters: start.parameters.clone(),
        ..request
    })
}

/// Proposes the run's jobs. If the script is invalid or has no jobs, proposes that the attempt fail.
pub(super) fn accept(driver: &mut Driver, start: Start, opened: Result<OpenedRun, String>, now: Timestamp) {
    let at = (driver.wall_clock)();
    // Other jobs may have reached the limit while the script was parsed.
    if opened.is_ok() && driver.cluster.open_jobs() >= driver.open_jobs_max {
        return driver.cluster.postpone_run(&start, at);
    }
    driver.cluster.run_proposed(&start, at);
    let (run, attempt) = (start.run.clone(), start.attempt);
    let refuse = |why: String| {
        let command = schedules::Command::Refuse { run: run.clone(), attempt, why, at };
        Command::Schedule(command)
    };
    let OpenedRun { script, mut record, repetition: Repetition { skipped, rest } } = match opened {
        Ok(opened) => opened,
        Err(why) => return driver.propose(refuse(why), Box::new(|_| {}), now),
    };
    let mut jobs = script::jobs_of(script.as_ref(), record.name.as_deref());
    if jobs.is_empty() {
        let why = "no statement of the script makes a job".to_owned();
        return driver.propose(refuse(why), Box::new(|_| {}), now);
    }
    jobs.drain(..skipped);
    record.skipped = skipped as u32;
    record.kept = jobs.iter().zip(&rest).filter(|(_, (_, is_kept))| *is_kept).map(|(it, _)| it.job).collect();
    let definitions = rest.into_iter().map(|(statement, _)| statement).collect();
    if jobs.is_empty() {
        // The statement that failed has been removed from the script.
        let complete = schedules::Command::Complete { run, attempt, at };
        return driver.propose(Command::Schedule(complete), Box::new(|_| {}), now);
    }
    let Some(runner) = script::runner(driver) else { return };
    let command =
        Command::StartRun { run, attempt, script: record.clone(), jobs: jobs.clone(), definitions, at };
    let decided = move |outcome: Result<(), _>| {
        // On failure, another leader has started the run or will start it.
        if outcome.is_ok() {
            runner.start(AcceptedScript { script: record, jobs }, Some(script));
        }
    };
    driver.propose(command, Box::new(decided), now);
}

/// Adds to the end of a run's job its files, and dates it by the wall clock. The step may start or release other
/// runs, whose time limits would count from the dispatcher's own clock otherwise, and expire at once after the
/// wall clock has jumped.
pub(super) fn complete_end(driver: &Driver, command: &mut Command) {
    if let Command::EndJob { job, at, files, .. } = command
        && driver.cluster.state.schedules().has_job(*job)
    {
        *at = (driver.wall_clock)();
        *files = files.take().or_else(|| written_files(driver, *job));
    }
}

/// Returns `None` if the job has left nothing that a rerun could check or double.
fn written_files(driver: &Driver, job: JobId) -> Option<WrittenFiles> {
    let outputs = driver.cluster.state.job(job)?.commit.as_ref()?;
    let is_of =
        |output: &SinkOutput, connectors: &[&str]| connectors.contains(&output.sink.table.connector());
    let has_key = |output: &SinkOutput| !output.sink.table.primary_key.is_empty();
    let (listed, others): (Vec<_>, Vec<_>) = outputs.iter().partition(|it| is_of(it, &LISTED_CONNECTORS));
    let has_keys = listed.is_empty() && others.iter().all(|it| has_key(it));
    let paths = match others.iter().all(|output| output.committables.is_empty()) {
        true => listed.iter().filter_map(|output| output.sink.table.options.get("path").cloned()).collect(),
        false => Vec::new(),
    };
    // A stream reports no counts, and a leader change can lose them.
    let vertices = driver.cluster.progress(job).map(|progress| progress.vertices).unwrap_or_default();
    let written = Vec::from_iter(vertices.iter().filter_map(|vertex| Some(vertex.written()?.1)));
    let files: u64 = written.iter().map(|it| it.files).sum();
    let is_empty = !written.is_empty() && written.iter().all(|it| it.rows == 0);
    let writes_files = |it: &SinkOutput| is_of(it, &LISTED_CONNECTORS) || is_of(it, &LAKE_CONNECTORS);
    let is_identified = |it: &SinkOutput| {
        (files > 0 && writes_files(it))
            || it.sink.overwrite
            || is_of(it, &DISCARDING_CONNECTORS)
            || (has_key(it) && !is_of(it, &LISTED_CONNECTORS))
    };
    let has_other_rows = !is_empty && !outputs.iter().all(is_identified);
    (files > 0 || has_other_rows || outputs.iter().any(writes_files)).then(|| WrittenFiles {
        job: job.to_string(),
        paths,
        count: if has_keys { 0 } else { files },
        has_other_rows,
    })
}

//! Accepts SQL scripts. A script is parsed in a background task, and all its jobs get their ids up front.
//! Once the quorum has recorded it, `script/runner.rs` runs its statements in order.

mod branches;
pub(super) mod resumption;
pub(super) mod runner;

use futures::TryFutureExt as _;
use thalweg_graph::{JobId, secret::masked_sql};

use self::{resumption::Resumption, runner::Runner};

use thalweg_scheduler_core::{
    access::CALLER,
    catalogs::Author,
    clock::Timestamp,
    planner::{Script, verify_checks},
};
use thalweg_scheduler_quorum::quorum::{
    AcceptedScript, Command, ProposalError, Refusal, ScriptRecord, UnplannedJob,
};

use super::{
    DispatcherHandle, Error,
    driver::Driver,
    input::Input,
    request::{Capacity, Reply, Request, ScriptAccepted, ScriptJob, ScriptRequest},
};

/// Characters of a statement that are used as the default job name.
const NAME_CHARS: usize = 80;

/// Validates the request and starts parsing the script. A known idempotency key is answered immediately.
pub(super) fn open(driver: &mut Driver, request: Box<ScriptRequest>, reply: Reply<ScriptAccepted>) {
    if let Err(error) = request.check_lengths() {
        return drop(reply.send(Err(error)));
    }
    if let Some(response) = stored_response(driver, &request) {
        return reply_again(driver, response, reply);
    }
    if driver.cluster.open_jobs() >= driver.open_jobs_max {
        return drop(reply.send(Err(Error::TooManyJobs(driver.open_jobs_max))));
    }
    if driver.plan_memory.is_full(&driver.cluster.state) {
        return drop(reply.send(Err(Error::PlanMemoryFull)));
    }
    let options = match request.session_options(&driver.options) {
        Ok(options) => options,
        Err(error) => return drop(reply.send(Err(error.into()))),
    };
    if let Err(error) = driver.cluster.check_queue(&options) {
        return drop(reply.send(Err(error)));
    }
    let Some(Runner { dispatcher, planner, slots, .. }) = runner(driver) else {
        return drop(reply.send(Err(Error::Stopped)));
    };
    let inbox = driver.inbox.clone();
    tokio::spawn(async move {
        let verify = |script: Box<dyn Script>| verify_checks(script, dispatcher.rehearsal());
        let open = || runner::open(planner.clone(), request.script.clone(), options.clone(), slots);
        let opened = match open().await {
            // The verification has a session of its own, so that it leaves no trace in the one that runs.
            Ok(script) if script.needs_verification() => open().and_then(verify).await.map(|()| script),
            opened => opened,
        };
        match (opened, inbox.upgrade()) {
            (Ok(script), Some(inbox)) => {
                dispatcher.for_script(&options).audit_script(script.as_ref());
                drop(inbox.send(Input::ScriptOpened { request, script, reply }).await);
            }
            (Ok(_), None) => drop(reply.send(Err(Error::Stopped))),
            (Err(error), _) => drop(reply.send(Err(error.into()))),
        }
    });
}

pub(super) fn capacity(driver: &mut Driver) -> Capacity {
    Capacity {
        slots: driver.cluster.resources.planning_slots(),
        open_jobs: driver.cluster.open_jobs(),
        open_jobs_max: driver.open_jobs_max,
        is_plan_memory_full: driver.plan_memory.is_full(&driver.cluster.state),
    }
}

pub(super) fn jobs_of_key(driver: &Driver, key: &str) -> ScriptAccepted {
    let used = driver.cluster.used_key(key, (driver.wall_clock)());
    accepted(used.map(|used| &used.jobs[..]).unwrap_or_default())
}

fn stored_response(driver: &Driver, request: &ScriptRequest) -> Option<Result<ScriptAccepted, Error>> {
    let key = request.idempotency_key.as_ref()?;
    let used = driver.cluster.used_key(key, (driver.wall_clock)())?;
    Some(match used.fingerprint == fingerprint(request) {
        true => Ok(accepted(&used.jobs)),
        false => Err(Error::KeyReused(key.clone())),
    })
}

/// The first request may still wait for the backup, and its repetition must not be confirmed before it.
fn reply_again(driver: &Driver, response: Result<ScriptAccepted, Error>, reply: Reply<ScriptAccepted>) {
    let writes = response.as_ref().is_ok_and(|accepted| accepted.jobs.iter().any(|job| !job.is_query));
    if !writes {
        return drop(reply.send(response));
    }
    driver.write_ahead.confirm(move |written| {
        drop(reply.send(written.map_err(Error::from).and(response)));
    });
}

/// Hashes a request, to detect an idempotency key that is reused for another script. The hash is stored, so
/// it must be the same in every build.
fn fingerprint(request: &ScriptRequest) -> u64 {
    let ScriptRequest { script, name, configuration, parameters, parallelism, idempotency_key: _ } = request;
    let mut configuration = configuration.overridden_by(&parameters.to_options()).without_owner();
    configuration.0.remove(CALLER);
    let text = serde_json::to_vec(&(script, name, configuration, parallelism));
    xxhash_rust::xxh3::xxh3_64(&text.unwrap_or_default())
}

fn accepted(jobs: &[UnplannedJob]) -> ScriptAccepted {
    let jobs: Vec<_> = jobs
        .iter()
        .map(|entry| ScriptJob {
            jobid: entry.job,
            statement: entry.statement.clone(),
            line: entry.line,
            is_query: entry.is_query,
        })
        .collect();
    ScriptAccepted { jobid: jobs.last().map(|job| job.jobid), jobs, warnings: Vec::new() }
}

/// Assigns ids to the jobs of a parsed script, proposes it, and runs it once it is accepted.
pub(super) fn start(
    driver: &mut Driver,
    request: ScriptRequest,
    script: Box<dyn Script>,
    reply: Reply<ScriptAccepted>,
    now: Timestamp,
) {
    if let Some(response) = stored_response(driver, &request) {
        return reply_again(driver, response, reply);
    }
    let jobs = jobs_of(script.as_ref(), request.name.as_deref());
    let key = request.idempotency_key.clone().map(|key| (key, fingerprint(&request)));
    let Some(runner) = runner(driver) else { return drop(reply.send(Err(Error::Stopped))) };
    if jobs.is_empty() {
        let id = key.map_or_else(rand::random, |(key, fingerprint)| {
            xxhash_rust::xxh3::xxh3_64_with_seed(key.as_bytes(), fingerprint)
        });
        let dispatcher = runner.dispatcher.for_script(&request.configuration);
        tokio::spawn(async move {
            let outcome = runner.fence.run(run_without_jobs(script, id, dispatcher)).await;
            reply.send(outcome.unwrap_or(Err(Error::NotLeader { leader: None })))
        });
        return;
    }
    let options = match request.session_options(&driver.options) {
        Ok(options) => options,
        Err(error) => return drop(reply.send(Err(error.into()))),
    };
    let record = ScriptRecord {
        text: request.script.clone(),
        name: request.name.clone(),
        options,
        skipped: 0,
        kept: Vec::new(),
    };
    let record = Box::new(record);
    let command = Command::AcceptScript { key, script: record.clone(), jobs: jobs.clone(), at: now };
    let decided = move |outcome| match outcome {
        Ok(()) => {
            let _ = reply.send(Ok(accepted(&jobs)));
            runner.start(AcceptedScript { script: record, jobs }, Some(script));
        }
        // A concurrent request with the same key won. Resubmit this one, so that it gets the stored response.
        Err(ProposalError::Refused(Refusal::KeyUsed(_))) => {
            let again = Input::Request(Request::Script(Box::new(request), reply));
            tokio::spawn(async move { drop(runner.dispatcher.inputs.send(again).await) });
        }
        Err(error) => drop(reply.send(Err(error.into()))),
    };
    driver.propose(command, Box::new(decided), now);
}

/// Lists the script's jobs, each with a new random id.
pub(super) fn jobs_of(script: &dyn Script, name: Option<&str>) -> Vec<UnplannedJob> {
    let statements = script.statements().iter().filter(|statement| statement.makes_job);
    let jobs = statements.map(|statement| UnplannedJob {
        job: JobId(rand::random()),
        name: name.map_or_else(|| shortened(&masked_sql(&statement.text)), str::to_owned),
        statement: masked_sql(&statement.text).into_owned(),
        line: statement.line,
        is_query: statement.is_query,
    });
    jobs.collect()
}

pub(super) fn runner(driver: &Driver) -> Option<Runner> {
    let inputs = driver.inbox.upgrade()?;
    Some(Runner {
        dispatcher: DispatcherHandle {
            inputs,
            results: driver.results.clone(),
            history: driver.history.clone(),
            container_system: Default::default(),
            caller: None,
            audit: driver.audit.clone(),
        },
        planner: driver.planner.clone(),
        planning: driver.planning.clone(),
        slots: driver.cluster.resources.planning_slots(),
        resumption: None,
        fence: driver.fence(),
    })
}

/// Resumes a script that a previous leader accepted.
pub(super) fn resume(driver: &Driver, accepted: AcceptedScript) {
    if let Some(runner) = runner(driver) {
        let resumption = Resumption::of(&accepted, &driver.cluster.state, driver.resuming.clone());
        Runner { resumption, ..runner }.start(accepted, None);
    }
}

fn shortened(statement: &str) -> String {
    let line = statement.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(NAME_CHARS) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line,
    }
}

/// Runs a script that has no jobs. The quorum does not record it, only its changes to lasting catalogs. If
/// the client sends it again, with the same `id`, those that were made are skipped.
async fn run_without_jobs(
    mut script: Box<dyn Script>,
    id: u64,
    dispatcher: DispatcherHandle,
) -> Result<ScriptAccepted, Error> {
    let catalogs = dispatcher.catalog_link(Author::Request(id));
    script.use_catalogs(catalogs.clone());
    for index in 0..script.statements().len() {
        let outcome = script.run(index, JobId(0)).await;
        if catalogs.is_cut() {
            return Err(Error::NotLeader { leader: None });
        }
        outcome?;
    }
    Ok(ScriptAccepted::default())
}

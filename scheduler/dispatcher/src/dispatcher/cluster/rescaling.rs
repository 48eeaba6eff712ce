//! Validation of rescale requests, before and after the job is replanned.

use std::collections::BTreeSet;

use thalweg_graph::{
    Failure, FailureKind, JobGraph, JobId, JobStatus, options,
    source::{ReplacedFile, SourceSplits, file_range},
    sql_error::SqlErrorCode,
};
use thalweg_scheduler_core::{access::CALLER, clock::Timestamp};
use thalweg_scheduler_jobs::job_master::Event;
use thalweg_scheduler_quorum::quorum::{AcceptedScript, Command};

use super::{Cluster, autoscaling};
use crate::dispatcher::Error;

impl Cluster {
    /// Checks that a job can be rescaled and returns the script to replan. Returns `None` if the job already
    /// has this parallelism.
    pub fn rescalable(&self, job: JobId, parallelism: u32) -> Result<Option<AcceptedScript>, Error> {
        let master = self.streaming_master(job)?;
        if !matches!(master.status().0, JobStatus::Running | JobStatus::Restarting) {
            return Err(Error::NotRunning(job));
        }
        let graph = &master.execution().graph;
        let accepted = self.script_to_replan(graph)?;
        if autoscaling::parallelism(graph) == parallelism {
            return Ok(None);
        }
        let bounds = self.autoscaler_report(job).map(|report| report.bounds);
        if let Some((min, max)) = bounds.filter(|it| !it.contains(&parallelism)).map(|it| it.into_inner()) {
            let why =
                format!("its autoscaler keeps the parallelism from {min} to {max}: choose one of those");
            return Err(Error::CannotRescale { job, why });
        }
        let mut accepted = accepted.clone();
        graph.pass_on_state(&mut accepted.script.options);
        Ok(Some(accepted))
    }

    /// Returns the graph of a job whose source's schema has changed, its parallelism, and its script unless it is
    /// embedded.
    pub fn replannable(&self, job: JobId) -> Result<(&JobGraph, u32, Option<AcceptedScript>), Error> {
        let graph = &self.streaming_master(job)?.execution().graph;
        Ok((graph, autoscaling::parallelism(graph), self.script_to_replan(graph).ok().cloned()))
    }

    /// Handles the failure of `Effect::Replan`. The job fails if its statement is refused, and else tries again.
    pub fn replan_failed(&mut self, job: JobId, error: &Error, now: Timestamp) {
        let is_refused = matches!(error, Error::Sql(error) if error.code != SqlErrorCode::Io);
        let kind = if is_refused { FailureKind::Deterministic } else { FailureKind::Io };
        let failure = Failure::new(kind, format!("the job cannot follow a schema change: {error}"));
        self.dispatch_event(job, Event::ReplanFailed(failure), now);
    }

    /// Returns the script of a streaming job, or an error if no job of its kind can be rescaled.
    pub(super) fn script_to_replan(&self, graph: &JobGraph) -> Result<&AcceptedScript, Error> {
        let job = graph.job;
        let cannot = |why: &str| Error::CannotRescale { job, why: why.to_owned() };
        if graph.result_columns.is_some() {
            return Err(cannot("it is a query, and its rows are sent to the client"));
        }
        if graph.options.get(&options::CHECKPOINT_INTERVAL)?.is_zero() {
            return Err(cannot(
                "it takes no checkpoints to restore from: set `execution.checkpointing.interval`",
            ));
        }
        let contains_job = |accepted: &&AcceptedScript| accepted.jobs.iter().any(|entry| entry.job == job);
        let accepted = self.state.scripts().find(contains_job);
        let why = "it runs embedded or was submitted as a graph: submit its script to a cluster";
        accepted.ok_or_else(|| cannot(why))
    }

    /// Validates the replanned graph and returns the command that switches the job to it. `stored` is the job's
    /// graph if that is too large for the log, since a new leader then has only its topology.
    pub fn rescaling(&self, mut graph: JobGraph, stored: Option<&JobGraph>) -> Result<Command, Error> {
        let Some(record) = self.state.job(graph.job) else { return Err(Error::UnknownJob(graph.job)) };
        graph.name.clone_from(&record.name);
        // The job keeps what the rules gave it at its start, even if they have changed since.
        if let Some(running) = &record.graph {
            graph.options.set_owner_from(&running.options);
            for name in [CALLER, options::JOB_QUEUE.name, options::JOB_PRIORITY.name] {
                graph.options.set_or_remove(name, running.options.0.get(name).map(String::as_str));
            }
        }
        self.check_files(&graph, stored)?;
        Ok(Command::RescaleJob { graph: self.validate_graph(graph)? })
    }

    /// A bounded scan remembers its place by file, so it cannot go on if the table's files were rewritten.
    fn check_files(&self, planned: &JobGraph, stored: Option<&JobGraph>) -> Result<(), Error> {
        let execution = self.streaming_master(planned.job)?.execution();
        let running = stored.unwrap_or(&execution.graph);
        let unfinished = running.vertices.iter().filter(|vertex| !execution.vertex_finished(vertex.id));
        for scan in unfinished.flat_map(|vertex| &vertex.sources) {
            let earlier = splits_of(running, &scan.table);
            if let Some(replaced) = ReplacedFile::find(scan.names(), earlier, splits_of(planned, &scan.table))
            {
                let why = format!("{replaced}: wait until the job has read `{}`", scan.table);
                return Err(Error::CannotRescale { job: planned.job, why });
            }
            // That would fail the job if it has begun the file. Only a user may take the risk.
            if self.autoscalers.by_job.contains_key(&planned.job)
                && let Some(file) = divided_differently(scan, planned)
            {
                let why =
                    format!("`{file}` would be divided differently: wait until it has read `{}`", scan.table);
                return Err(Error::CannotRescale { job: planned.job, why });
            }
        }
        Ok(())
    }
}

/// Returns a file of the scan that `planned` reads in other ranges.
fn divided_differently<'a>(scan: &'a SourceSplits, planned: &'a JobGraph) -> Option<&'a str> {
    let splits: BTreeSet<_> = splits_of(planned, &scan.table).collect();
    let files: BTreeSet<_> = splits.iter().filter_map(|split| Some(file_range(split)?.0)).collect();
    let gone = scan.names().filter(|split| !splits.contains(split));
    gone.filter_map(file_range).map(|(file, _)| file).find(|file| files.contains(file))
}

fn splits_of<'a>(graph: &'a JobGraph, table: &'a str) -> impl Iterator<Item = &'a str> {
    let scans = graph.vertices.iter().flat_map(|vertex| &vertex.sources);
    scans.filter(move |scan| scan.table == table).flat_map(SourceSplits::names)
}

//! Validation of rescale requests, before and after the job is replanned.

use thalweg_graph::{
    JobGraph, JobId, JobStatus, options,
    source::{ReplacedFile, SourceSplits},
};

use super::Cluster;
use crate::{
    dispatcher::Error,
    quorum::{AcceptedScript, Command},
};

impl Cluster {
    /// Checks that a job can be rescaled and returns the script to replan. Returns `None` if the job already
    /// has this parallelism.
    pub fn rescalable(&self, job: JobId, parallelism: u32) -> Result<Option<AcceptedScript>, Error> {
        let master = self.streaming_master(job)?;
        if !matches!(master.status().0, JobStatus::Running | JobStatus::Restarting) {
            return Err(Error::NotRunning(job));
        }
        let cannot = |why: &str| Err(Error::CannotRescale { job, why: why.to_owned() });
        let graph = &master.execution().graph;
        if graph.result_columns.is_some() {
            return cannot("it is a query, and its rows have already been sent to the client");
        }
        let interval = graph.options.get(&options::CHECKPOINT_INTERVAL)?;
        if interval.is_zero() {
            return cannot("it takes no checkpoints to restore from: set `execution.checkpointing.interval`");
        }
        let configured = graph.options.get(&options::PARALLELISM_DEFAULT)?;
        if configured == parallelism || (configured == 0 && graph.max_parallelism() == parallelism) {
            return Ok(None);
        }
        let contains_job = |accepted: &&AcceptedScript| accepted.jobs.iter().any(|entry| entry.job == job);
        let Some(mut accepted) = self.state.scripts().find(contains_job).cloned() else {
            return cannot("it was submitted as a graph, without its script");
        };
        graph.pass_on_state(&mut accepted.script.options);
        Ok(Some(accepted))
    }

    /// Validates the replanned graph and returns the command that switches the job to it.
    pub fn rescaling(&self, mut graph: JobGraph) -> Result<Command, Error> {
        let Some(record) = self.state.job(graph.job) else { return Err(Error::UnknownJob(graph.job)) };
        graph.name.clone_from(&record.name);
        self.check_files(&graph)?;
        Ok(Command::RescaleJob { graph: self.validate_graph(graph)? })
    }

    /// A bounded scan remembers its place by file, so it cannot go on if the table's files were rewritten.
    fn check_files(&self, planned: &JobGraph) -> Result<(), Error> {
        let execution = self.streaming_master(planned.job)?.execution();
        let unfinished =
            execution.graph.vertices.iter().filter(|vertex| !execution.vertex_finished(vertex.id));
        for scan in unfinished.flat_map(|vertex| &vertex.sources) {
            let earlier = splits_of(&execution.graph, &scan.table);
            if let Some(replaced) = ReplacedFile::find(scan.names(), earlier, splits_of(planned, &scan.table))
            {
                let why = format!("{replaced}: wait until the job has read `{}`", scan.table);
                return Err(Error::CannotRescale { job: planned.job, why });
            }
        }
        Ok(())
    }
}

fn splits_of<'a>(graph: &'a JobGraph, table: &'a str) -> impl Iterator<Item = &'a str> {
    let scans = graph.vertices.iter().flat_map(|vertex| &vertex.sources);
    scans.filter(move |scan| scan.table == table).flat_map(SourceSplits::names)
}

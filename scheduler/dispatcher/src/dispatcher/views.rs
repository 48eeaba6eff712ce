//! Builds the read-only views in [`thalweg_scheduler_core::view`] from the cluster's state.

use std::sync::Arc;

use thalweg_graph::{JobId, JobStatus, VertexId, explain};
use thalweg_scheduler_core::view::{
    InputLocality, JobDetails, JobProgress, JobSummary, Overview, SubtaskDetails, TaskCounts, VertexDetails,
    VertexEventTime, WorkerDetails,
};
use thalweg_scheduler_jobs::job_master::{JobMaster, event_time};
use thalweg_scheduler_quorum::quorum::JobRecord;

use super::{Error, cluster::Cluster, load::JobLoad};

impl Cluster {
    /// Returns a summary of every job in the replicated state, newest first.
    pub fn jobs(&self) -> Vec<JobSummary> {
        let mut jobs: Vec<_> = self.state.jobs().collect();
        jobs.sort_by_key(|(_, record)| std::cmp::Reverse(record.number));
        jobs.into_iter().map(|(job, record)| self.summary(job, record)).collect()
    }

    fn summary(&self, job: JobId, record: &JobRecord) -> JobSummary {
        if let Some(archived) = self.archive.get(&job) {
            return archived.details.summary.clone();
        }
        let master = self.masters.get(&job);
        let mut tasks = TaskCounts::default();
        for vertex in master.iter().flat_map(|master| &master.execution().vertices) {
            tasks.merge(&vertex.counts);
        }
        let status = master.map_or(record.status(), |master| master.status().0);
        let times = master.and_then(|master| master.status().1.values().max());
        let ended = record.end.as_ref().map(|(_, at)| *at);
        JobSummary {
            job,
            name: record.name.clone(),
            status,
            submitted: record.submitted,
            ended,
            changed: ended.or(times.copied()).unwrap_or(record.submitted),
            tasks,
            ownership: self.state.ownership(record),
            is_rejected: record.is_rejected,
        }
    }

    /// Returns a job's details with `plan` left empty.
    pub(super) fn details(&self, job: JobId) -> Option<JobDetails> {
        let record = self.state.job(job)?;
        let master = self.masters.get(&job);
        let graph = master.map(|master| &master.execution().graph);
        let mut status_times = master.map(|master| master.status().1.clone()).unwrap_or_default();
        status_times.insert(JobStatus::Initializing, record.submitted);
        let (failures, failures_truncated) = match master {
            Some(master) => (master.failures().0.iter().cloned().collect(), master.failures().1),
            None => (Vec::new(), false),
        };
        if let Some((end, at)) = &record.end {
            status_times.insert(end.status, *at);
        }
        Some(JobDetails {
            summary: self.summary(job, record),
            mode: graph.map(|graph| graph.mode),
            statement: record.statement.clone(),
            status_times,
            vertices: master.map(vertices).unwrap_or_default(),
            waiting: self.waiting(job, record),
            failure: self.failure(job, record),
            failures,
            failures_truncated,
            restarts: master.map_or(0, JobMaster::restarts),
            parallelism: graph.map_or(0, |graph| graph.max_parallelism()),
            plan: Arc::default(),
            options: graph.map(|graph| Arc::new(graph.options.masked())).unwrap_or_default(),
            checkpoints: master.map(JobMaster::checkpoint_records).unwrap_or_default(),
            checkpoint_counts: master.map(JobMaster::checkpoint_counts).unwrap_or_default(),
            restored: master.and_then(JobMaster::restored),
            workers: master.map(|master| master.ran_on().clone()).unwrap_or_default(),
            is_query: record.is_query,
            has_live_result: graph.is_some_and(|graph| graph.has_live_result()),
            result_columns: graph.and_then(|graph| graph.result_columns.clone()).map(Arc::from),
        })
    }

    /// Returns a job's details, including its plan.
    pub fn job(&mut self, job: JobId) -> Result<Arc<JobDetails>, Error> {
        if let Some(archived) = self.archive.get(&job) {
            return Ok(archived.details.clone());
        }
        let plan = self.plan(job).unwrap_or_default();
        let details = self.details(job).ok_or(Error::UnknownJob(job))?;
        Ok(Arc::new(JobDetails { plan, ..details }))
    }

    /// Returns the directory from which another job would go on where this one is, or has ended.
    pub fn restore_point(&self, job: JobId) -> Result<Option<String>, Error> {
        let record = self.state.job(job).ok_or(Error::UnknownJob(job))?;
        Ok(record.restore_point(self.summary(job, record).status))
    }

    /// Returns the job's plan in Flink's JSON format, which is cached, with its present input locality.
    pub(super) fn plan(&mut self, job: JobId) -> Option<Arc<serde_json::Value>> {
        let master = self.masters.get(&job)?;
        let plan =
            self.plans.entry(job).or_insert_with(|| Arc::new(explain::json(&master.execution().graph)));
        if let Some(locality) = master.input_locality() {
            Arc::make_mut(plan)[InputLocality::PLAN_KEY] = serde_json::json!(locality);
        }
        Some(plan.clone())
    }

    fn waiting(&self, job: JobId, record: &JobRecord) -> Option<String> {
        match record.status() {
            JobStatus::Initializing if self.earlier_open_job(job).is_none() => {
                Some("is being planned".to_owned())
            }
            JobStatus::Initializing => Some("waits for the statements before it".to_owned()),
            _ if let Some(borrower) = self.masters.get(&job).and_then(|it| it.execution().awaited_job()) => {
                Some(format!("waits for memory; behind job `{borrower}`"))
            }
            _ => self.resources.shortfall(job).map(|shortfall| match self.is_reconciling() {
                true => "waits for the known workers to register with the new leader".to_owned(),
                false => self.resources.explain_wait(job, &shortfall),
            }),
        }
    }

    fn failure(&self, job: JobId, record: &JobRecord) -> Option<thalweg_graph::Failure> {
        record.failure().or_else(|| self.masters.get(&job)?.failure()).cloned()
    }

    /// Returns one vertex of a job with its subtasks.
    pub fn vertex(
        &self,
        job: JobId,
        vertex: VertexId,
    ) -> Result<(VertexDetails, Vec<SubtaskDetails>), Error> {
        let unknown = Error::UnknownVertex { job, vertex };
        if let Some(archived) = self.archive.get(&job) {
            return archived.vertex(vertex).ok_or(unknown);
        }
        self.state.job(job).ok_or(Error::UnknownJob(job))?;
        let execution = self.masters.get(&job).map(JobMaster::execution).ok_or(unknown.clone())?;
        if vertex.index() >= execution.vertices.len() {
            return Err(unknown);
        }
        Ok((execution.vertex_details(vertex), execution.subtask_details(vertex)))
    }

    /// Returns the watermark of each vertex and the source that holds it back.
    pub fn event_time(&self, job: JobId) -> Result<Vec<VertexEventTime>, Error> {
        if let Some(archived) = self.archive.get(&job) {
            return Ok(archived.event_time());
        }
        self.state.job(job).ok_or(Error::UnknownJob(job))?;
        let master = self.masters.get(&job);
        Ok(master.map(|master| event_time::explain(master.execution())).unwrap_or_default())
    }

    /// Returns a job's status and its counters per vertex.
    pub fn progress(&self, job: JobId) -> Result<JobProgress, Error> {
        let record = self.state.job(job).ok_or(Error::UnknownJob(job))?;
        if let Some(archived) = self.archive.get(&job) {
            return Ok(archived.progress());
        }
        let master = self.masters.get(&job);
        let execution = master.map(JobMaster::execution);
        let ids = execution.into_iter().flat_map(|execution| {
            execution.vertices.iter().map(|vertex| execution.vertex_progress(vertex.id))
        });
        Ok(JobProgress {
            job,
            status: self.summary(job, record).status,
            waiting: self.waiting(job, record),
            failure: self.failure(job, record),
            restarts: master.map_or(0, JobMaster::restarts),
            has_live_result: execution.is_some_and(|execution| execution.graph.has_live_result()),
            vertices: ids.collect(),
        })
    }

    /// Returns the load of those of `jobs` that have a job master, or with `None` of the running jobs.
    pub fn loads(&self, jobs: Option<Vec<JobId>>) -> Vec<JobLoad> {
        let masters: Vec<_> = match jobs {
            Some(jobs) => jobs.iter().filter_map(|job| self.masters.get(job)).collect(),
            None => self.masters.values().filter(|master| master.status().0 == JobStatus::Running).collect(),
        };
        masters.into_iter().map(JobLoad::of).collect()
    }

    /// Counts the cluster's workers, slots and jobs.
    pub fn overview(&self) -> Overview {
        let (slots_total, slots_free) = self.resources.slots();
        let workers = self.resources.workers().count() as u32;
        let mut overview = Overview { workers, slots_total, slots_free, ..Overview::default() };
        for (_, record) in self.state.jobs() {
            match record.status() {
                JobStatus::Finished => overview.jobs_finished += 1,
                JobStatus::Canceled => overview.jobs_canceled += 1,
                JobStatus::Failed => overview.jobs_failed += 1,
                _ => overview.jobs_running += 1,
            }
        }
        overview
    }

    /// Returns all registered workers, sorted by id.
    pub fn workers(&self) -> Vec<WorkerDetails> {
        let details = self.resources.workers().map(|(id, worker)| WorkerDetails {
            worker: id.clone(),
            host: worker.host.clone(),
            data_address: worker.location.data_address.clone(),
            pid: worker.pid,
            slots: worker.slots,
            free_slots: if self.resources.is_draining(id) { 0 } else { worker.free() },
            memory_bytes: worker.memory_bytes,
            memory_used_bytes: worker.memory_used_bytes,
            last_heard: worker.last_heard,
            allocated: worker.allocations.values().copied().collect(),
        });
        details.collect()
    }
}

fn vertices(master: &JobMaster) -> Vec<VertexDetails> {
    let execution = master.execution();
    execution.vertices.iter().map(|vertex| execution.vertex_details(vertex.id)).collect()
}

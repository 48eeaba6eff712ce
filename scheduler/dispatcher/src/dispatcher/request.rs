//! Requests to the dispatcher, and the JSON bodies for submitting a script.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thalweg_graph::{
    JobGraph, JobId, JobStatus, Options, VertexId,
    options::{self, InvalidValue},
    parameters::Parameters,
};
use thalweg_scheduler_core::catalogs::{self, Catalogs};
use thalweg_scheduler_core::view::{
    JobDetails, JobProgress, JobSummary, Overview, SavepointStatus, SubtaskDetails, VertexDetails,
    VertexEventTime, WorkerDetails,
};
use thalweg_scheduler_core::{
    access::{TokenRecord, rules::Rules},
    graph_schemas,
    planner::RECORDS_DDL,
};
use thalweg_scheduler_jobs::diagnosis::Facts;
use thalweg_scheduler_jobs::job_master::SavepointRequest;
use thalweg_scheduler_jobs::resource_manager::QueueUsage;
use thalweg_scheduler_schedules::schedules::{self, Schedule, Schedules};
use tokio::sync::{oneshot, watch};

use super::{ContainerOverview, Error, load::JobLoad};

/// The quorum stores a script's name and idempotency key with each of its jobs.
const NAME_BYTES_MAX: usize = 1_024;
/// The limit on the names and values of a request's options together.
const CONFIGURATION_BYTES_MAX: usize = 1 << 20;
/// Each unknown name is compared with all known ones, which must not hold up other requests.
const CHECKED_OPTIONS_MAX: usize = 100;
const CHECKED_OPTION_BYTES_MAX: usize = 100;

/// A SQL script to run. Its jobs run one after another.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ScriptRequest {
    pub script: String,
    /// The name for all its jobs. Defaults to a shortened form of each statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Session options, which override those of the cluster.
    #[serde(default)]
    #[schemars(with = "graph_schemas::Options")]
    pub configuration: Options,
    /// The values of the script's `@name`.
    #[serde(default, skip_serializing_if = "Parameters::is_empty")]
    #[schemars(with = "graph_schemas::Parameters")]
    pub parameters: Parameters,
    /// If set, overrides `parallelism.default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parallelism: Option<u32>,
    /// Resubmitting with the same key returns the original response and starts nothing.
    #[serde(default, alias = "idempotency_key", skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

impl ScriptRequest {
    /// Begins the idempotency key of a client that stays to read its queries' rows. The quorum stores the key, so
    /// a new leader can tell such queries from detached ones.
    pub const ATTACHED_KEY_PREFIX: &str = "thalweg-attached-";

    /// Returns a request with the schedule's options and an empty script.
    pub fn of_schedule(schedule: &Schedule) -> Self {
        let mut configuration = schedule.configuration.clone();
        configuration.set_or_remove(RECORDS_DDL, schedules::has_hiveql(schedule).then_some("true"));
        Self { configuration, parallelism: schedule.parallelism, ..Self::default() }
    }

    /// Fails if a field other than the script is too long. The planner limits the script.
    pub fn check_lengths(&self) -> Result<(), Error> {
        for (field, bytes, max) in [
            ("name", self.name.as_ref().map_or(0, String::len), NAME_BYTES_MAX),
            ("idempotencyKey", self.idempotency_key.as_ref().map_or(0, String::len), NAME_BYTES_MAX),
            ("configuration", self.configuration.bytes(), CONFIGURATION_BYTES_MAX),
        ] {
            if bytes > max {
                return Err(Error::LongField { field, bytes, max });
            }
        }
        Ok(())
    }

    /// Returns warnings for the unknown options.
    pub fn option_warnings(&self) -> Vec<String> {
        let names = self.configuration.0.keys().filter(|name| name.len() <= CHECKED_OPTION_BYTES_MAX);
        thalweg_graph::unknown_options::warnings(names.take(CHECKED_OPTIONS_MAX))
    }

    /// Merges the request's options over the cluster's. Options that only the cluster's administrator may set
    /// are left out, and setting one is an error.
    pub fn session_options(&self, cluster: &Options) -> Result<Options, InvalidValue> {
        for (name, value) in &self.configuration.0 {
            if options::is_operators(name) {
                // Mask the value: it may be a secret that was sent by mistake.
                let expected = "to be set by the operator, where the processes are configured".to_owned();
                return Err(InvalidValue { key: name.clone(), value: "******".to_owned(), expected });
            }
            options::check(name, value)?;
        }
        let mut session =
            cluster.of_jobs().overridden_by(&self.configuration).overridden_by(&self.parameters.to_options());
        if let Some(parallelism) = self.parallelism {
            session.0.insert(options::PARALLELISM_DEFAULT.name.to_owned(), parallelism.to_string());
        }
        Ok(session)
    }
}

/// The response to an accepted script.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScriptAccepted {
    /// The id of the last job, if there is one. It finishes only if all the others have finished, and
    /// cancelling it cancels all.
    #[schemars(with = "Option<graph_schemas::JobId>")]
    pub jobid: Option<JobId>,
    /// All jobs, in the order in which they run.
    pub jobs: Vec<ScriptJob>,
    /// Names the unknown options among the first 100 of `configuration`. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// One job of an accepted script.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScriptJob {
    #[schemars(with = "graph_schemas::JobId")]
    pub jobid: JobId,
    pub statement: String,
    /// The line on which the statement starts, counted from 1.
    pub line: u64,
    /// Whether the job returns rows to the client.
    pub is_query: bool,
}

/// What a caller needs to know before it plans a job itself.
#[derive(Debug, Clone, Copy)]
pub struct Capacity {
    /// The slots to plan for.
    pub slots: u32,
    pub open_jobs: usize,
    pub open_jobs_max: usize,
    pub is_plan_memory_full: bool,
}

pub(crate) type Reply<T> = oneshot::Sender<Result<T, Error>>;

/// Takes what it needs from the schedules, and replies by itself.
pub(crate) type ScheduleReader = Box<dyn FnOnce(Result<&Schedules, Error>) + Send>;

/// Reads the lasting catalogs and replies to its caller.
pub(crate) type CatalogsReader = Box<dyn FnOnce(Result<&Catalogs, Error>) + Send>;

/// A request from a [`DispatcherHandle`](super::DispatcherHandle), with the channel for its reply.
pub enum Request {
    Submit(Box<JobGraph>, Reply<JobId>),
    Script(Box<ScriptRequest>, Reply<ScriptAccepted>),
    JobsOfKey(String, Reply<ScriptAccepted>),
    Capacity(Reply<Capacity>),
    Cancel(JobId, Reply<()>),
    NotePlannings(JobId, u32, Reply<()>),
    WithdrawPlannings(Reply<()>),
    Savepoint(JobId, SavepointRequest, Reply<()>),
    SavepointStatus(JobId, String, Reply<SavepointStatus>),
    RestorePoint(JobId, Reply<Option<String>>),
    Rescale(JobId, u32, Reply<()>),
    CreateToken(TokenRecord, Reply<()>),
    RevokeToken(String, Reply<()>),
    ChangeSchedule(schedules::Command, Reply<()>),
    ReadSchedules(ScheduleReader),
    SetRules(Arc<Rules>, Reply<()>),
    CheckQueue(Options, Reply<()>),
    Owner(JobId, Reply<Option<String>>),
    UserOf(String, Reply<Option<String>>),
    Jobs(Reply<Vec<JobSummary>>),
    Job(JobId, Reply<Arc<JobDetails>>),
    Status(JobId, Reply<JobStatus>),
    Vertex(JobId, VertexId, Reply<(VertexDetails, Vec<SubtaskDetails>)>),
    EventTime(JobId, Reply<Vec<VertexEventTime>>),
    Facts(JobId, Reply<Facts>),
    /// Of these jobs, or with `None` of the running ones.
    Loads(Option<Vec<JobId>>, Reply<Vec<JobLoad>>),
    Watch(JobId, Reply<watch::Receiver<Arc<JobProgress>>>),
    Overview(Reply<Overview>),
    Workers(Reply<Vec<WorkerDetails>>),
    Queues(Reply<Vec<QueueUsage>>),
    Containers(Reply<ContainerOverview>),
    Catalogs(CatalogsReader),
    ChangeCatalog(Box<catalogs::Command>, Reply<()>),
}

impl Request {
    /// Replies to the request with `error`.
    pub fn refuse(self, error: Error) {
        match self {
            Request::Submit(_, reply) => drop(reply.send(Err(error))),
            Request::Script(_, reply) | Request::JobsOfKey(_, reply) => drop(reply.send(Err(error))),
            Request::Capacity(reply) => drop(reply.send(Err(error))),
            Request::Cancel(_, reply) | Request::Savepoint(_, _, reply) | Request::Rescale(_, _, reply) => {
                drop(reply.send(Err(error)));
            }
            Request::CreateToken(_, reply) | Request::RevokeToken(_, reply) => drop(reply.send(Err(error))),
            Request::NotePlannings(_, _, reply) | Request::WithdrawPlannings(reply) => {
                drop(reply.send(Err(error)));
            }
            Request::ChangeSchedule(_, reply) => drop(reply.send(Err(error))),
            Request::ReadSchedules(read) => read(Err(error)),
            Request::SavepointStatus(_, _, reply) => drop(reply.send(Err(error))),
            Request::RestorePoint(_, reply) => drop(reply.send(Err(error))),
            Request::SetRules(_, reply) | Request::CheckQueue(_, reply) => drop(reply.send(Err(error))),
            Request::UserOf(_, reply) | Request::Owner(_, reply) => drop(reply.send(Err(error))),
            Request::Jobs(reply) => drop(reply.send(Err(error))),
            Request::Job(_, reply) => drop(reply.send(Err(error))),
            Request::Status(_, reply) => drop(reply.send(Err(error))),
            Request::Vertex(_, _, reply) => drop(reply.send(Err(error))),
            Request::EventTime(_, reply) => drop(reply.send(Err(error))),
            Request::Facts(_, reply) => drop(reply.send(Err(error))),
            Request::Loads(_, reply) => drop(reply.send(Err(error))),
            Request::Watch(_, reply) => drop(reply.send(Err(error))),
            Request::Overview(reply) => drop(reply.send(Err(error))),
            Request::Workers(reply) => drop(reply.send(Err(error))),
            Request::Queues(reply) => drop(reply.send(Err(error))),
            Request::Containers(reply) => drop(reply.send(Err(error))),
            Request::Catalogs(look) => look(Err(error)),
            Request::ChangeCatalog(_, reply) => drop(reply.send(Err(error))),
        }
    }
}

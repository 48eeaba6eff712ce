//! The table of public REST operations. The router, `/openapi.json` and several tests are generated from it.

use std::sync::LazyLock;

use axum::{
    Json,
    routing::{MethodRouter, delete, get, patch, post, put},
};
use serde_json::Value;

use super::{
    accumulators, aggregated,
    api::Api,
    artifact_runs, artifacts, catalogs, checkpoint_details, checkpoints, cluster, containers, job_list,
    job_logs, job_manager, jobs, metrics, openapi, outcome, quorum, rescale,
    route::{BodyLimit, Responder, Route, ServedBy},
    savepoint_disposal, savepoints, schedules, sql, subtasks, tokens, vertices, workers,
};

use crate::access::Role;

/// Default body limit, in bytes.
const DEFAULT_BODY_BYTES: usize = 64 << 10;
/// Body limit for a script: the largest script, with room for JSON escapes and the other fields.
const SCRIPT_BODY_BYTES: usize = 40 << 20;

/// Body limit for a schedule, with room for JSON escapes in its script.
const SCHEDULE_BODY_BYTES: usize = 2 << 20;

/// Body limit for a change to a catalog, which may drop a database with all its tables.
const CATALOG_BODY_BYTES: usize = 4 << 20;

const fn route(
    method: &'static str,
    path: &'static str,
    schema: &'static str,
    summary: &'static str,
    handler: fn() -> MethodRouter<Api>,
) -> Route {
    Route {
        method,
        path,
        summary,
        parameters: &[],
        status: 200,
        body: "",
        body_max: BodyLimit::Bytes(DEFAULT_BODY_BYTES),
        schema,
        media: "application/json",
        responder: Responder::Handler(handler),
        served_by: ServedBy::Leader,
        role: Role::Read,
    }
}

/// Requires the `submit` role, for routes that start or stop jobs or return their rows.
const fn needs_submit(route: Route) -> Route {
    Route { role: Role::Submit, ..route }
}

/// Requires the `admin` role, for routes that manage the cluster or its tokens.
const fn needs_admin(route: Route) -> Route {
    Route { role: Role::Admin, ..route }
}

/// Lets every member serve a route whose response describes that member or is the same on all.
const fn on_any_member(route: Route) -> Route {
    Route { served_by: ServedBy::AnyMember, ..route }
}

/// Declares a Flink operation that is not implemented and returns 501.
const fn unsupported(method: &'static str, path: &'static str, why: &'static str) -> Route {
    Route {
        method,
        path,
        summary: "Unsupported Flink operation. The error names an alternative.",
        parameters: &[],
        status: 501,
        body: "",
        body_max: BodyLimit::Bytes(DEFAULT_BODY_BYTES),
        schema: "Error",
        media: "application/json",
        responder: Responder::Unsupported(why),
        served_by: ServedBy::Leader,
        // The explanation is not sensitive, so the lowest role is enough.
        role: Role::Read,
    }
}

const METRICS: &[&str] = &["get"];
const RUN: &[&str] = &[
    "entry-class",
    "entryClass",
    "program-args",
    "programArg",
    "programArgs",
    "programArgsList",
    "parallelism",
    "savepointPath",
    "allowNonRestoredState",
    "claimMode",
    "restoreMode",
    "jobId",
];
const NO_WORKER_LOG: &str = "`/jobs/{jobid}/logs` has the workers' lines about a job; the whole log is on the host that `/taskmanagers/{taskmanagerid}` shows";
const NO_JOB_LOG: &str = "`/jobs/{jobid}/logs` returns the lines about a job";
const NO_RESCALE: &str = "rescale a streaming job with `PUT /jobs/{jobid}/resource-requirements`, and find the checkpoint it restored at `/jobs/{jobid}/checkpoints`";
const NO_APPLICATION: &str =
    "there are no applications: each statement of a script is a job of its own, listed at `/jobs/overview`";
const NO_DATA_SET: &str = "there are no cluster data sets: jobs share data through their sinks";

#[rustfmt::skip]
pub const ROUTES: &[Route] = &[
    route("get", "/overview", "Overview", "Returns the numbers of workers, slots and jobs.", || get(cluster::overview)),
    on_any_member(route("get", "/config", "Config", "Returns the dashboard configuration.", || get(cluster::config))),
    needs_admin(route("delete", "/cluster", "Empty", "Stops the JobManager and the workers that it has started.", || delete(cluster::stop))),
    route("get", "/datasets", "DataSets", "Lists the cluster's data sets: there are none.", || get(cluster::data_sets)),
    unsupported("delete", "/datasets/{datasetid}", NO_DATA_SET),
    unsupported("get", "/datasets/delete/{triggerid}", NO_DATA_SET),

    on_any_member(route("get", "/jobmanager/config", "JobManagerConfig", "Returns the JobManager's options.", || get(job_manager::config))),
    on_any_member(route("get", "/jobmanager/environment", "Environment", "Returns the JobManager's version and process details.", || get(job_manager::environment))),
    on_any_member(route("get", "/jobmanager/logs", "Logs", "Lists the JobManager's logs: the newest lines, which are kept in memory.", || get(job_manager::logs))),
    on_any_member(Route { media: "text/plain", ..route("get", "/jobmanager/logs/{logfile}", "", "Returns one of the JobManager's logs.", || get(job_manager::log_file)) }),
    on_any_member(Route { media: "text/plain", ..route("get", "/jobmanager/log", "", "Returns the newest lines of the JobManager's log.", || get(job_manager::log)) }),
    unsupported("get", "/jobmanager/stdout", "the JobManager writes nothing to standard output: its log is at `/jobmanager/log`"),
    Route { parameters: METRICS, ..route("get", "/jobmanager/metrics", "Measurements", "Returns the metrics of the JobManager.", || get(job_manager::metrics)) },
    on_any_member(route("get", "/jobmanager/thread-dump", "Threads", "Returns the JobManager's threads and their states, without stacks.", || get(job_manager::threads))),

    on_any_member(route("get", "/quorum", "Quorum", "Returns this member's view of the quorum.", || get(quorum::status))),
    needs_admin(on_any_member(Route { body: "QuorumMemberAddress", ..route("post", "/quorum/members", "Quorum", "Adds a JobManager to the quorum.", || post(quorum::add)) })),
    needs_admin(on_any_member(route("delete", "/quorum/members/{member}", "Quorum", "Removes a JobManager from the quorum.", || delete(quorum::remove)))),

    needs_admin(route("get", "/tokens", "Tokens", "Lists the tokens without their secrets or digests.", || get(tokens::list))),
    needs_admin(Route { status: 201, body: "TokenRequest", ..route("post", "/tokens", "TokenCreated", "Creates a token. Only this response contains its secret.", || post(tokens::create)) }),
    needs_admin(route("delete", "/tokens/{token}", "Empty", "Revokes a token.", || delete(tokens::revoke))),

    route("get", "/catalogs", "Catalogs", "Lists the lasting catalogs.", || get(catalogs::list)),
    Route { parameters: &["known"], ..route("get", "/catalogs/{catalog}", "Catalog", "Returns the databases, tables and views of a lasting catalog.", || get(catalogs::contents)) },
    needs_submit(Route { body: "CatalogChange", body_max: BodyLimit::Bytes(CATALOG_BODY_BYTES), ..route("patch", "/catalogs/{catalog}", "Empty", "Changes a lasting catalog, if it still has the given version.", || patch(catalogs::change)) }),

    route("get", "/jars", "Artifacts", "Lists the uploaded artifacts.", || get(artifacts::list)),
    needs_submit(Route { body: "ArtifactUpload", body_max: BodyLimit::Upload, ..route("post", "/jars/upload", "ArtifactUploaded", "Uploads a SQL script, a zip archive of scripts or the executable of a program.", || post(artifacts::upload)) }),
    needs_submit(route("delete", "/jars/{jarid}", "Empty", "Removes an artifact.", || delete(artifacts::remove))),
    needs_submit(Route { parameters: RUN, body: "ArtifactRun", ..route("post", "/jars/{jarid}/run", "ArtifactStarted", "Runs a script of an artifact, or an uploaded program.", || post(artifact_runs::run)) }),
    needs_submit(Route { parameters: RUN, body: "ArtifactRun", ..route("post", "/jars/{jarid}/plan", "JobPlan", "Returns the plan of the first job of an artifact's script without running it.", || post(artifact_runs::plan)) }),
    unsupported("post", "/jars/{jarid}/run-application", NO_APPLICATION),

    route("get", "/jobs", "Jobs", "Lists the jobs' ids and states.", || get(job_list::ids)),
    unsupported("post", "/jobs", "a Flink job graph consists of JVM classes, which Thalweg cannot run: send SQL to `/sql/jobs`, or upload it to `/jars/upload`"),
    route("get", "/jobs/overview", "JobsOverview", "Lists a summary of each job.", || get(job_list::overview)),
    Route { parameters: &["get", "agg", "jobs"], ..route("get", "/jobs/metrics", "AggregatedMetrics", "Returns metrics aggregated across jobs.", || get(aggregated::of_jobs)) },
    route("get", "/jobs/{jobid}", "Job", "Returns a job's details.", || get(jobs::details)),
    needs_submit(Route { parameters: &["mode"], status: 202, ..route("patch", "/jobs/{jobid}", "Empty", "Cancels a job.", || patch(jobs::cancel)) }),
    route("get", "/jobs/{jobid}/status", "JobStatus", "Returns a job's state.", || get(jobs::status)),
    route("get", "/jobs/{jobid}/plan", "JobPlan", "Returns a job's plan.", || get(jobs::plan)),
    route("get", "/jobs/{jobid}/config", "JobConfig", "Returns a job's options.", || get(jobs::config)),
    Route { parameters: &["maxExceptions", "failureLabelFilter"], ..route("get", "/jobs/{jobid}/exceptions", "JobExceptions", "Returns a job's recent failures.", || get(jobs::exceptions)) },
    route("get", "/jobs/{jobid}/execution-result", "ExecutionResult", "Returns a job's outcome.", || get(outcome::execution_result)),
    Route { parameters: &["includeSerializedValue"], ..route("get", "/jobs/{jobid}/accumulators", "JobAccumulators", "Returns a job's accumulators: there are none.", || get(accumulators::of_job)) },
    Route { parameters: METRICS, ..route("get", "/jobs/{jobid}/metrics", "Measurements", "Returns the metrics of a job.", || get(metrics::of_job)) },
    Route { parameters: &["timeout"], ..route("get", "/jobs/{jobid}/wait", "JobEnd", "Waits for a job's end.", || get(jobs::wait)) },
    Route { media: "text/event-stream", ..route("get", "/jobs/{jobid}/progress", "", "Streams a job's progress as server-sent events until its end.", || get(jobs::progress)) },
    route("get", "/jobs/{jobid}/event-time", "EventTime", "Returns each vertex's watermark and the split that holds it back.", || get(metrics::event_time)),
    route("get", "/jobs/{jobid}/restore-point", "RestorePoint", "Returns the checkpoint or savepoint from which another job would go on.", || get(checkpoints::restore_point)),
    route("get", "/jobs/{jobid}/why", "Diagnosis", "Explains why a job waits, restarts, is slow or late, or has failed.", || get(jobs::why)),
    route("get", "/jobs/{jobid}/logs", "JobLogs", "Returns the log lines about a job from all JobManagers and workers.", || get(job_logs::merged)),
    route("get", "/jobs/{jobid}/jobmanager/config", "JobManagerConfig", "Returns the options of a job's JobManager.", || get(job_manager::config_of_job)),
    route("get", "/jobs/{jobid}/jobmanager/environment", "Environment", "Returns the version and process details of a job's JobManager.", || get(job_manager::environment_of_job)),
    unsupported("get", "/jobs/{jobid}/jobmanager/log-url", NO_JOB_LOG),
    unsupported("get", "/jobs/{jobid}/taskmanagers/{taskmanagerid}/log-url", NO_WORKER_LOG),
    unsupported("patch", "/jobs/{jobid}/clientHeartbeat", "a job keeps running without its client: cancel it with `PATCH /jobs/{jobid}`"),
    route("get", "/jobs/{jobid}/resource-requirements", "ResourceRequirements", "Returns the parallelism of a job's vertices.", || get(rescale::requirements)),
    needs_submit(Route { body: "ResourceRequirements", ..route("put", "/jobs/{jobid}/resource-requirements", "Empty", "Rescales a streaming job.", || put(rescale::require)) }),
    unsupported("patch", "/jobs/{jobid}/rescaling", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescaling/{triggerid}", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/overview", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/history", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/summary", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/details/{uuid}", NO_RESCALE),

    route("get", "/jobs/{jobid}/checkpoints", "Checkpoints", "Returns a streaming job's recent checkpoints, newest first.", || get(checkpoints::list)),
    needs_submit(Route { status: 202, body: "CheckpointRequest", ..route("post", "/jobs/{jobid}/checkpoints", "Triggered", "Takes a checkpoint now.", || post(checkpoints::trigger)) }),
    route("get", "/jobs/{jobid}/checkpoints/config", "CheckpointConfig", "Returns a job's checkpoint configuration.", || get(checkpoints::config)),
    route("get", "/jobs/{jobid}/checkpoints/details/{checkpointid}", "Checkpoint", "Returns the details of a recent checkpoint.", || get(checkpoint_details::of_checkpoint)),
    route("get", "/jobs/{jobid}/checkpoints/details/{checkpointid}/subtasks/{vertexid}", "CheckpointSubtasks", "Returns a checkpoint's statistics for the subtasks of a vertex.", || get(checkpoint_details::of_vertex)),
    route("get", "/jobs/{jobid}/checkpoints/{triggerid}", "TriggerStatus", "Returns the status of a triggered checkpoint.", || get(savepoints::status)),
    needs_submit(Route { status: 202, body: "SavepointRequest", ..route("post", "/jobs/{jobid}/savepoints", "Triggered", "Takes a savepoint.", || post(savepoints::trigger)) }),
    route("get", "/jobs/{jobid}/savepoints/{triggerid}", "TriggerStatus", "Returns the status of a triggered savepoint.", || get(savepoints::status)),
    needs_submit(Route { status: 202, body: "StopRequest", ..route("post", "/jobs/{jobid}/stop", "Triggered", "Stops a job with a savepoint.", || post(savepoints::stop)) }),
    needs_submit(Route { body: "DisposalRequest", ..route("post", "/savepoint-disposal", "Triggered", "Removes a savepoint with all its files.", || post(savepoint_disposal::trigger)) }),
    route("get", "/savepoint-disposal/{triggerid}", "TriggerStatus", "Returns the status of a savepoint disposal.", || get(savepoint_disposal::status)),

    route("get", "/jobs/{jobid}/vertices/{vertexid}", "Vertex", "Returns a vertex with its subtasks.", || get(vertices::details)),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/accumulators", "VertexAccumulators", "Returns a vertex's accumulators: there are none.", || get(accumulators::of_vertex)),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/backpressure", "Backpressure", "Returns the backpressure of a vertex's subtasks.", || get(metrics::backpressure)),
    unsupported("get", "/jobs/{jobid}/vertices/{vertexid}/flamegraph", "stacks are not sampled: point a profiler such as `perf` at the worker's process, whose host and id `/taskmanagers/{taskmanagerid}` shows"),
    Route { parameters: METRICS, ..route("get", "/jobs/{jobid}/vertices/{vertexid}/metrics", "Measurements", "Returns a vertex's metrics per subtask.", || get(metrics::of_vertex)) },
    Route { parameters: METRICS, ..route("get", "/jobs/{jobid}/vertices/{vertexid}/jm-operator-metrics", "Measurements", "Returns a vertex's JobManager-side metrics: there are none.", || get(vertices::metrics_at_job_manager)) },
    route("get", "/jobs/{jobid}/vertices/{vertexid}/watermarks", "Measurements", "Returns the watermarks of a vertex's subtasks.", || get(metrics::watermarks)),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/taskmanagers", "VertexWorkers", "Returns a vertex's subtasks by worker.", || get(vertices::by_worker)),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasktimes", "SubtaskTimes", "Returns when a vertex's subtasks were deployed and when they ended.", || get(subtasks::times)),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/accumulators", "SubtasksAccumulators", "Returns the accumulators of a vertex's subtasks: there are none.", || get(accumulators::of_subtasks)),
    Route { parameters: &["get", "agg", "subtasks"], ..route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/metrics", "AggregatedMetrics", "Returns metrics aggregated across a vertex's subtasks.", || get(aggregated::of_subtasks)) },
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}", "Subtask", "Returns a subtask's current attempt.", || get(subtasks::current)),
    Route { parameters: METRICS, ..route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}/metrics", "Measurements", "Returns the metrics of a subtask.", || get(metrics::of_subtask)) },
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}/attempts/{attempt}", "Subtask", "Returns one attempt of a subtask. Only the current attempt is kept.", || get(subtasks::attempt)),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}/attempts/{attempt}/accumulators", "AttemptAccumulators", "Returns the accumulators of an attempt: there are none.", || get(accumulators::of_attempt)),

    route("get", "/containers", "Containers", "Lists the containers that the cluster has or waits for.", || get(containers::list)),
    route("get", "/taskmanagers", "Workers", "Lists the workers.", || get(workers::list)),
    Route { parameters: &["get", "agg", "taskmanagers"], ..route("get", "/taskmanagers/metrics", "AggregatedMetrics", "Returns metrics aggregated across workers.", || get(aggregated::of_workers)) },
    route("get", "/taskmanagers/{taskmanagerid}", "Worker", "Returns one worker.", || get(workers::details)),
    Route { parameters: METRICS, ..route("get", "/taskmanagers/{taskmanagerid}/metrics", "Measurements", "Returns the metrics of a worker.", || get(workers::metrics)) },
    unsupported("get", "/taskmanagers/{taskmanagerid}/logs", NO_WORKER_LOG),
    unsupported("get", "/taskmanagers/{taskmanagerid}/logs/{logfile}", NO_WORKER_LOG),
    unsupported("get", "/taskmanagers/{taskmanagerid}/log", NO_WORKER_LOG),
    unsupported("get", "/taskmanagers/{taskmanagerid}/stdout", NO_WORKER_LOG),
    unsupported("get", "/taskmanagers/{taskmanagerid}/thread-dump", "workers do not report their threads to the JobManager: look at its process on the host that `/taskmanagers/{taskmanagerid}` shows"),

    unsupported("get", "/applications/overview", NO_APPLICATION),
    unsupported("get", "/applications/{applicationid}", NO_APPLICATION),
    unsupported("post", "/applications/{applicationid}/cancel", NO_APPLICATION),
    unsupported("get", "/applications/{applicationid}/exceptions", NO_APPLICATION),
    unsupported("get", "/applications/{applicationid}/jobmanager/config", NO_APPLICATION),

    Route { parameters: &["after", "limit", "group"], ..route("get", "/schedules", "Schedules", "Lists a summary of each schedule, or a page of them.", || get(schedules::list)) },
    needs_submit(Route { parameters: &["dryRun"], body: "ApplyRequest", body_max: BodyLimit::Bytes(SCRIPT_BODY_BYTES), ..route("patch", "/schedules", "ScheduleChanges", "Creates, replaces and removes schedules in one step.", || patch(schedules::apply)) }),
    needs_submit(Route { parameters: &["dryRun"], status: 201, body: "ScheduleRequest", body_max: BodyLimit::Bytes(SCHEDULE_BODY_BYTES), ..route("post", "/schedules", "Schedule", "Creates a schedule. With `dryRun`, only returns its next times.", || post(schedules::create)) }),
    route("get", "/schedules/{schedule}", "Schedule", "Returns a schedule and its next times.", || get(schedules::details)),
    needs_submit(Route { parameters: &["dryRun", "basedOn"], body: "ScheduleRequest", body_max: BodyLimit::Bytes(SCHEDULE_BODY_BYTES), ..route("put", "/schedules/{schedule}", "Schedule", "Replaces a schedule's definition.", || put(schedules::replace)) }),
    needs_submit(route("delete", "/schedules/{schedule}", "Empty", "Removes a schedule. Its running jobs continue.", || delete(schedules::remove))),
    needs_submit(route("post", "/schedules/{schedule}/pause", "Empty", "Pauses a schedule.", || post(schedules::pause))),
    needs_submit(route("post", "/schedules/{schedule}/resume", "Empty", "Resumes a paused schedule.", || post(schedules::resume))),
    needs_submit(Route { status: 202, body: "TriggerRequest", ..route("post", "/schedules/{schedule}/trigger", "Triggering", "Starts a run of a schedule immediately.", || post(schedules::trigger)) }),
    needs_submit(Route { parameters: &["dryRun"], status: 202, body: "BackfillRequest", ..route("post", "/schedules/{schedule}/backfill", "Backfilling", "Runs a schedule for each of its past times in a range.", || post(schedules::backfill)) }),
    needs_submit(Route { parameters: &["dryRun"], status: 202, body: "RerunRequest", ..route("post", "/schedules/{schedule}/rerun", "Rerunning", "Starts a schedule's failed runs again.", || post(schedules::rerun)) }),
    needs_submit(Route { status: 202, body: "CancelRunsRequest", ..route("post", "/schedules/{schedule}/cancel", "Empty", "Cancels a schedule's active and queued runs.", || post(schedules::cancel)) }),
    route("get", "/schedules/{schedule}/runs", "ScheduleRuns", "Returns a schedule's recent runs, newest first.", || get(schedules::runs)),
    route("get", "/schedules/{schedule}/runs/{run}", "ScheduleRun", "Returns one of a schedule's recent runs.", || get(schedules::run)),
    route("get", "/schedules/{schedule}/graph", "Schedules", "Lists a schedule with all its upstream and downstream schedules.", || get(schedules::graph)),

    needs_submit(Route { status: 202, body: "ScriptRequest", body_max: BodyLimit::Bytes(SCRIPT_BODY_BYTES), ..route("post", "/sql/jobs", "ScriptAccepted", "Runs a SQL script.", || post(sql::submit)) }),
    needs_submit(Route { body: "ScriptRequest", body_max: BodyLimit::Bytes(SCRIPT_BODY_BYTES), ..route("post", "/sql/check", "ScriptChecked", "Checks the syntax and options of a submission, and runs nothing.", || post(sql::check)) }),
    needs_submit(Route { parameters: &["token", "format"], ..route("get", "/sql/jobs/{jobid}/result", "ResultPage", "Returns a page of a query's rows, or all as an Arrow IPC stream.", || get(sql::result)) }),
    on_any_member(route("get", "/openapi.json", "Description", "Returns this OpenAPI document.", || get(openapi_document))),
];

/// Serves `/openapi.json`. The handler lives here because it is both listed in the table and built from it.
async fn openapi_document() -> Json<&'static Value> {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| openapi::describe(ROUTES));
    Json(&DOCUMENT)
}

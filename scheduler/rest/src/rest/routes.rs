//! The table of public REST operations. The router, `/openapi.json`, the table in `docs/operations/rest.md`
//! and several tests are generated from it.

use std::sync::LazyLock;

use super::{
    accumulators, aggregated, artifact_runs, artifacts, backpressure, catalogs, checkpoint_details,
    checkpoints, cluster, containers, exceptions, job_list, job_logs, job_manager, jobs, metrics, openapi,
    outcome, quorum, rescale,
    route::{BodyLimit, Route, route, unsupported},
    rules, savepoint_disposal, savepoints, schedules, sql, subtasks, tokens, vertices, workers,
};

/// Body limit for a script: the largest script, with room for JSON escapes and the other fields.
const SCRIPT_BODY_BYTES: usize = 40 << 20;

/// Body limit for a schedule, with room for JSON escapes in its script.
const SCHEDULE_BODY_BYTES: usize = 2 << 20;

/// Body limit for a change to a catalog, which may drop a database with all its tables.
const CATALOG_BODY_BYTES: usize = 4 << 20;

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

/// The operations of all tables in this crate.
pub static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| [table()].concat());

#[rustfmt::skip]
fn table() -> Vec<Route> { vec![
    route("get", "/overview", "Returns the numbers of workers, slots and jobs.", cluster::overview),
    route("get", "/config", "Returns the dashboard configuration.", cluster::config).on_any_member(),
    route("delete", "/cluster", "Stops only the leader and the workers that it has started. Responses in flight get 5 s.", cluster::stop).needs_admin(),
    route("get", "/datasets", "Lists the cluster's data sets: there are none.", cluster::data_sets),
    unsupported("delete", "/datasets/{datasetid}", NO_DATA_SET),
    unsupported("get", "/datasets/delete/{triggerid}", NO_DATA_SET),

    route("get", "/jobmanager/config", "Returns the JobManager's options.", job_manager::config).on_any_member(),
    route("get", "/jobmanager/environment", "Returns the JobManager's version and process details. `jvm` is null and `classpath` is empty.", job_manager::environment).on_any_member(),
    route("get", "/jobmanager/logs", "Lists the JobManager's logs. There is only `jobmanager.log`.", job_manager::logs).on_any_member(),
    route("get", "/jobmanager/logs/{logfile}", "Returns one of the JobManager's logs.", job_manager::log_file).media("text/plain").on_any_member(),
    route("get", "/jobmanager/log", "Returns the last megabyte of the JobManager's log, which is kept in memory.", job_manager::log).media("text/plain").on_any_member(),
    unsupported("get", "/jobmanager/stdout", "the JobManager writes nothing to standard output: its log is at `/jobmanager/log`"),
    route("get", "/jobmanager/metrics", "Returns the metrics of the JobManager. It has only `numRegisteredTaskManagers`, `numRunningJobs`, `taskSlotsTotal` and `taskSlotsAvailable`.", job_manager::metrics).parameters(METRICS),
    route("get", "/jobmanager/thread-dump", "Returns the JobManager's threads and their states, without stacks. It needs `/proc`.", job_manager::threads).on_any_member(),

    route("get", "/quorum", "Asks every member for its state and log position. Returns 404 `no-quorum` if the state is only in memory.", quorum::status).on_any_member(),
    route("post", "/quorum/members", "Adds a JobManager to the quorum, or moves a member to another address. Send it to the leader.", quorum::add).on_any_member().needs_admin(),
    route("delete", "/quorum/members/{member}", "Removes a JobManager from the quorum. Send it to the leader.", quorum::remove).on_any_member().needs_admin(),

    route("get", "/tokens", "Lists the tokens without their secrets or digests.", tokens::list).needs_admin(),
    route("post", "/tokens", "Creates a token. Only this response contains its secret.", tokens::create).status(201).needs_admin(),
    route("delete", "/tokens/{token}", "Revokes a token.", tokens::revoke).needs_admin(),

    route("get", "/catalogs", "Lists the lasting catalogs.", catalogs::list),
    route("get", "/catalogs/{catalog}", "Returns the databases, tables and views of a lasting catalog. If `known` is its version, only the version is returned.", catalogs::contents).parameters(&["known"]),
    route("patch", "/catalogs/{catalog}", "Applies all edits to a lasting catalog or none, if its version is still `basedOn`.", catalogs::change).body_max(BodyLimit::Bytes(CATALOG_BODY_BYTES)).needs_submit(),

    route("get", "/jars", "Lists the uploaded artifacts. `entry` has an artifact's scripts, and `executables` says whether the cluster takes executables.", artifacts::list),
    route("post", "/jars/upload", "Uploads a SQL script, a zip archive of scripts or the executable of a program. It takes one file in the field `jarfile`, and sanitizes its name. `filename` is the bare id.", artifacts::upload).body_max(BodyLimit::Upload).needs_submit(),
    route("delete", "/jars/{jarid}", "Removes an artifact. Returns 409 `artifact-in-use` for an executable that an open job or a schedule names.", artifacts::remove).needs_submit(),
    route("post", "/jars/{jarid}/run", "Runs a script of an artifact, or an uploaded program. `jobs` lists all its jobs, and `jobid` stands for the script.", artifact_runs::run).parameters(RUN).needs_submit(),
    route("post", "/jars/{jarid}/plan", "Returns the plan of the first job of an artifact's script without running it.", artifact_runs::plan).parameters(RUN).needs_submit(),
    unsupported("post", "/jars/{jarid}/run-application", NO_APPLICATION),

    route("get", "/jobs", "Lists the jobs' ids and states.", job_list::ids),
    unsupported("post", "/jobs", "a Flink job graph consists of JVM classes, which Thalweg cannot run: send SQL to `/sql/jobs`, or upload it to `/jars/upload`"),
    route("get", "/jobs/overview", "Lists a summary of each job.", job_list::overview),
    route("get", "/jobs/metrics", "Returns metrics aggregated across jobs. Without `jobs`, it covers those that have not ended.", aggregated::of_jobs).parameters(&["get", "agg", "jobs"]),
    route("get", "/jobs/{jobid}", "Returns a job's details. It adds `owner`, `queue`, `statement`, `waiting`, `failure` and `restarts`.", jobs::details),
    route("patch", "/jobs/{jobid}", "Cancels a job. `mode` can only be `cancel`.", jobs::cancel).parameters(&["mode"]).status(202).needs_submit(),
    route("get", "/jobs/{jobid}/status", "Returns a job's state.", jobs::status),
    route("get", "/jobs/{jobid}/plan", "Returns a job's plan. Each node lists its operators as text in `plan`.", jobs::plan),
    route("get", "/jobs/{jobid}/config", "Returns a job's options.", jobs::config),
    route("get", "/jobs/{jobid}/exceptions", "Returns a job's last `web.exception-history-size` failures, without labels. `exceptionName` is the kind of failure, and `stacktrace` is its message. The task and the worker are null for a failure outside a task.", exceptions::list).parameters(&["maxExceptions", "failureLabelFilter"]),
    route("get", "/jobs/{jobid}/execution-result", "Returns a job's outcome. `failure-cause` has no serialized exception, and `net-runtime` counts from the submission.", outcome::execution_result),
    route("get", "/jobs/{jobid}/accumulators", "Returns a job's accumulators: there are none.", accumulators::of_job).parameters(&["includeSerializedValue"]),
    route("get", "/jobs/{jobid}/metrics", "Returns the metrics of a job. It has only `uptime`, `numRestarts`, a stream's checkpoint metrics, `numBytesInputLocated`, `numBytesInputLocal` and `localInputShare`.", metrics::of_job).parameters(METRICS),
    route("get", "/jobs/{jobid}/wait", "Waits for a job's end, or for `timeout`, which is at most 60 s.", jobs::wait).parameters(&["timeout"]),
    route("get", "/jobs/{jobid}/progress", "Streams a job's progress as server-sent events until its end.", jobs::progress).media("text/event-stream"),
    route("get", "/jobs/{jobid}/event-time", "Returns each vertex's watermark and the split that holds it back.", metrics::event_time),
    route("get", "/jobs/{jobid}/restore-point", "Returns a job's newest checkpoint or savepoint, also after its end and a leader change. It is null if the job has taken none, or has finished other than by `stop`. Retention decides whether the files still exist.", checkpoints::restore_point),
    route("get", "/jobs/{jobid}/why", "Explains why a job waits, restarts, is slow or late, or has failed.", jobs::why),
    route("get", "/jobs/{jobid}/logs", "Returns the log lines about a job from all JobManagers and workers. `gaps` names the processes whose lines are missing.", job_logs::merged),
    route("get", "/jobs/{jobid}/warnings", "Returns the logged warnings about a job's result.", job_logs::warnings),
    route("get", "/jobs/{jobid}/jobmanager/config", "Returns the options of a job's JobManager.", job_manager::config_of_job),
    route("get", "/jobs/{jobid}/jobmanager/environment", "Returns the version and process details of a job's JobManager.", job_manager::environment_of_job),
    unsupported("get", "/jobs/{jobid}/jobmanager/log-url", NO_JOB_LOG),
    unsupported("get", "/jobs/{jobid}/taskmanagers/{taskmanagerid}/log-url", NO_WORKER_LOG),
    unsupported("patch", "/jobs/{jobid}/clientHeartbeat", "a job keeps running without its client: cancel it with `PATCH /jobs/{jobid}`"),
    route("get", "/jobs/{jobid}/resource-requirements", "Returns the parallelism of a job's vertices.", rescale::requirements),
    route("put", "/jobs/{jobid}/resource-requirements", "Restores a stream from its latest checkpoint at the parallelism `upperBound`. All parallel vertices share it, even those that the request omits. `lowerBound` has no effect. Returns 409 `cannot-rescale` for a job without checkpoints.", rescale::require).needs_submit(),
    unsupported("patch", "/jobs/{jobid}/rescaling", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescaling/{triggerid}", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/overview", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/history", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/summary", NO_RESCALE),
    unsupported("get", "/jobs/{jobid}/rescales/details/{uuid}", NO_RESCALE),

    route("get", "/jobs/{jobid}/checkpoints", "Returns a stream's last ten checkpoints and savepoints, newest first. `counts` covers all, but `summary` only those ten, without percentiles.", checkpoints::list),
    route("post", "/jobs/{jobid}/checkpoints", "Takes a checkpoint now. It stores only changes, whatever the `checkpointType`.", checkpoints::trigger).status(202).needs_submit(),
    route("get", "/jobs/{jobid}/checkpoints/config", "Returns a job's checkpoint configuration. `state_backend` is `auto`, `memory` or `lsm`, and `checkpoint_storage` is the base directory.", checkpoints::config),
    route("get", "/jobs/{jobid}/checkpoints/details/{checkpointid}", "Returns the details of a recent checkpoint. `tasks` has sizes and counts per vertex.", checkpoint_details::of_checkpoint),
    route("get", "/jobs/{jobid}/checkpoints/details/{checkpointid}/subtasks/{vertexid}", "Returns a checkpoint's statistics for the subtasks of a vertex. It has no acknowledgement times, and no statistics while the checkpoint is in progress.", checkpoint_details::of_vertex),
    route("get", "/jobs/{jobid}/checkpoints/{triggerid}", "Returns the status of a triggered checkpoint. `operation.location` has its directory, in place of Flink's checkpoint id.", savepoints::status),
    route("post", "/jobs/{jobid}/savepoints", "Takes a savepoint. Both values of `formatType` give one format, which restores at any parallelism and into any state backend.", savepoints::trigger).status(202).needs_submit(),
    route("get", "/jobs/{jobid}/savepoints/{triggerid}", "Returns the status of a triggered savepoint. `failure-cause.stack-trace` is the error message.", savepoints::status),
    route("post", "/jobs/{jobid}/stop", "Stops a job with a savepoint.", savepoints::stop).status(202).needs_submit(),
    route("post", "/savepoint-disposal", "Removes a savepoint with all its files. It fails for a checkpoint, which belongs to its job.", savepoint_disposal::trigger).needs_submit(),
    route("get", "/savepoint-disposal/{triggerid}", "Returns the status of a savepoint disposal. The leader remembers its own last 256.", savepoint_disposal::status),

    route("get", "/jobs/{jobid}/vertices/{vertexid}", "Returns a vertex with its subtasks. It has no `aggregated` or `status-duration`, and adds `skipped-records` and `spilled-bytes`.", vertices::details),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/accumulators", "Returns a vertex's accumulators: there are none.", accumulators::of_vertex),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/backpressure", "Returns the backpressure of a vertex's subtasks. It is measured continuously, not sampled on request.", backpressure::of_vertex),
    unsupported("get", "/jobs/{jobid}/vertices/{vertexid}/flamegraph", "stacks are not sampled: point a profiler such as `perf` at the worker's process, whose host and id `/taskmanagers/{taskmanagerid}` shows"),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/metrics", "Returns a vertex's metrics per subtask.", metrics::of_vertex).parameters(METRICS),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/jm-operator-metrics", "Returns a vertex's JobManager-side metrics: there are none.", metrics::of_vertex_at_job_manager).parameters(METRICS),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/watermarks", "Returns the watermarks of a vertex's subtasks. A source reports its output watermark.", metrics::watermarks),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/taskmanagers", "Returns a vertex's subtasks by worker. It has no `aggregated`.", vertices::by_worker),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasktimes", "Returns when a vertex's subtasks were deployed and when they ended.", subtasks::times),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/accumulators", "Returns the accumulators of a vertex's subtasks: there are none.", accumulators::of_subtasks),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/metrics", "Returns metrics aggregated across a vertex's subtasks.", aggregated::of_subtasks).parameters(&["get", "agg", "subtasks"]),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}", "Returns a subtask's current attempt.", subtasks::current),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}/metrics", "Returns the metrics of a subtask.", metrics::of_subtask).parameters(METRICS),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}/attempts/{attempt}", "Returns one attempt of a subtask. Only the current attempt and a running speculative one are kept.", subtasks::attempt),
    route("get", "/jobs/{jobid}/vertices/{vertexid}/subtasks/{subtaskindex}/attempts/{attempt}/accumulators", "Returns the accumulators of an attempt: there are none.", accumulators::of_attempt),

    route("get", "/queues", "Lists the queues, with the usage of each user.", cluster::queues),
    route("get", "/rules", "Returns the queues and access rules.", rules::show).needs_admin(),
    route("put", "/rules", "Replaces the queues and access rules.", rules::replace).needs_admin(),
    route("get", "/containers", "Lists the containers that the cluster has or waits for. It omits YARN's ApplicationMaster, and the JobManagers on Mesos and Kubernetes. `excluded-hosts` are those where containers repeatedly failed to start, or a disk failed.", containers::list),
    route("get", "/taskmanagers", "Lists the workers. A worker's one memory pool is reported as managed memory. There are no resource profiles.", workers::list),
    route("get", "/taskmanagers/metrics", "Returns metrics aggregated across workers.", aggregated::of_workers).parameters(&["get", "agg", "taskmanagers"]),
    route("get", "/taskmanagers/{taskmanagerid}", "Returns one worker. `allocatedSlots` lists jobs without resources.", workers::details),
    route("get", "/taskmanagers/{taskmanagerid}/metrics", "Returns the metrics of a worker. It has only `Status.Flink.Memory.Managed.Used`, `Status.Flink.Memory.Managed.Total`, `slotsTotal` and `slotsAvailable`.", workers::metrics).parameters(METRICS),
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

    route("get", "/schedules", "Lists a summary of each schedule, or a page of them.", schedules::list).parameters(&["after", "limit", "group"]),
    route("patch", "/schedules", "Creates and replaces schedules, all or none. `prune` removes the other schedules of `group`, and `adopt` takes schedules from other groups. `requireOverlap` refuses an existing group that has none of them.", schedules::apply).parameters(&["dryRun"]).body_max(BodyLimit::Bytes(SCRIPT_BODY_BYTES)).needs_submit(),
    route("post", "/schedules", "Creates a schedule. With `dryRun`, only returns its next times. An identical schedule may already exist, but a different one gives `schedule-exists`.", schedules::create).parameters(&["dryRun"]).status(201).body_max(BodyLimit::Bytes(SCHEDULE_BODY_BYTES)).needs_submit(),
    route("get", "/schedules/{schedule}", "Returns a schedule and its next times.", schedules::details),
    route("put", "/schedules/{schedule}", "Replaces a schedule's definition. An omitted `group` is kept. It fails if `basedOn` is given and is not the schedule's `revision`.", schedules::replace).parameters(&["dryRun", "basedOn"]).body_max(BodyLimit::Bytes(SCHEDULE_BODY_BYTES)).needs_submit(),
    route("delete", "/schedules/{schedule}", "Removes a schedule, unless another waits for it. Its running jobs continue.", schedules::remove).needs_submit(),
    route("post", "/schedules/{schedule}/pause", "Pauses a schedule.", schedules::pause).needs_submit(),
    route("post", "/schedules/{schedule}/resume", "Resumes a paused schedule. The times during the pause count as missed.", schedules::resume).needs_submit(),
    route("post", "/schedules/{schedule}/trigger", "Starts a run of a schedule immediately.", schedules::trigger).status(202).needs_submit(),
    route("post", "/schedules/{schedule}/backfill", "Runs a schedule for each of its past times in a range. Returns `backfill-goes-on` while another backfill is in progress.", schedules::backfill).parameters(&["dryRun"]).status(202).needs_submit(),
    route("post", "/schedules/{schedule}/rerun", "Starts a schedule's failed runs again.", schedules::rerun).parameters(&["dryRun"]).status(202).needs_submit(),
    route("post", "/schedules/{schedule}/cancel", "Cancels a schedule's active and queued runs.", schedules::cancel).status(202).needs_submit(),
    route("get", "/schedules/{schedule}/runs", "Returns a schedule's active runs and its last 50 ended ones, newest first.", schedules::runs),
    route("get", "/schedules/{schedule}/runs/{run}", "Returns one of a schedule's recent runs.", schedules::run),
    route("get", "/schedules/{schedule}/graph", "Lists a schedule with all its upstream and downstream schedules.", schedules::graph),

    route("post", "/sql/jobs", "Runs a SQL script. Its jobs run in sequence.", sql::submit).status(202).body_max(BodyLimit::Bytes(SCRIPT_BODY_BYTES)).needs_submit(),
    route("get", "/sql/jobs", "Returns the jobs that were submitted with an idempotency key. It answers even while the submission waits for the backup.", sql::jobs_of_key).parameters(&["idempotencyKey"]).needs_submit(),
    route("post", "/sql/check", "Checks the syntax and options of a submission, binds its checks, and runs nothing.", sql::check).body_max(BodyLimit::Bytes(SCRIPT_BODY_BYTES)).needs_submit(),
    route("get", "/sql/jobs/{jobid}/result", "Returns a page of up to 1,000 rows of a query. With `format=arrow`, it returns all rows as an Arrow IPC stream.", sql::result).returns::<sql::ResultPage>().parameters(&["token", "format"]).needs_submit(),
    route("get", "/openapi.json", "Returns this OpenAPI document.", openapi::document).on_any_member(),
]}

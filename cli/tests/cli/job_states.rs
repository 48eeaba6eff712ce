//! Provokes each state that `list`, `why` and REST can show, and tests what a failed job leaves behind.

use std::{fs, process::Stdio};

use ::thalweg::remote::Rest;
use http::Method;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::{
    jobs::{TABLES, job_ids, submit, submit_with},
    site::{Process, Site, free_port, wait_until},
};

/// Workers report often, and one that a test has paused never counts as lost.
pub const HEARTBEATS: &str = "heartbeat.interval: 200 ms\nheartbeat.timeout: 10 min";

/// Its subtasks can share a slot.
pub const ENDLESS: &str = "INSERT INTO nowhere SELECT id FROM numbers;";
/// Needs two slots at once.
pub const ENDLESS_PAIR: &str =
    "SET 'parallelism.default' = '2'; INSERT INTO nowhere SELECT COUNT(*) FROM numbers GROUP BY id;";

/// A JobManager, to which a test adds workers.
pub struct Cluster {
    job_manager: Option<Process>,
    rest: Rest,
    runtime: Runtime,
    pub site: Site,
}

impl Cluster {
    pub fn start(configuration: &str) -> Self {
        Self::start_with(configuration, &["jobmanager"])
    }

    pub fn start_with(configuration: &str, command: &[&str]) -> Self {
        let site = Site::for_cluster();
        site.configure(&format!("{HEARTBEATS}\n{configuration}"));
        if !configuration.contains("parallelism.default") {
            site.configure("parallelism.default: 1");
        }
        let job_manager = site.start("jobmanager", command);
        job_manager.wait_for_output("this JobManager leads");
        let output = job_manager.wait_for_output("ready at");
        let address = output.split("ready at http://").nth(1).unwrap().split_whitespace().next().unwrap();
        let rest = Rest::new(address, &Default::default()).unwrap();
        Self { job_manager: Some(job_manager), rest, runtime: Runtime::new().unwrap(), site }
    }

    pub fn get(&self, path: &str) -> Value {
        self.runtime.block_on(self.rest.ask(Method::GET, path, None)).unwrap_or_default()
    }

    /// Waits for a finding, and returns its paragraph in the output of `thalweg why`.
    pub fn finding(&self, job: &str, code: &str) -> String {
        let has_it =
            |why: &Value| why["findings"].as_array().into_iter().flatten().any(|it| it["code"] == code);
        wait_until(code, || self.get(&format!("/jobs/{job}/why")), has_it);
        let tag = format!("[{code}] ");
        let shown = wait_until(code, || self.site.stdout(&["why", job]), |shown| shown.contains(&tag));
        shown.split("\n\n").find(|paragraph| paragraph.starts_with(&tag)).unwrap().to_owned()
    }

    /// Waits for a state that lasts, and checks that every place shows it.
    pub fn state(&self, job: &str, state: &str) {
        wait_until(state, || self.get(&format!("/jobs/{job}/status")), |now| now["status"] == state);
        assert_eq!(self.get(&format!("/jobs/{job}"))["state"], state);
        for (path, id, field) in [("/jobs/overview", "jid", "state"), ("/jobs", "id", "status")] {
            let listed = self.get(path);
            let entry = listed["jobs"].as_array().unwrap().iter().find(|entry| entry[id] == job).unwrap();
            assert_eq!(entry[field], state, "{path}");
        }
        for shown in [self.site.stdout(&["list", "-a"]), self.site.stdout(&["why", job])] {
            let line = shown.lines().find(|line| line.contains(job)).unwrap();
            assert!(line.ends_with(&format!("({state})")), "{shown}");
        }
    }

    fn request_cancellation(&self, job: &str) {
        self.runtime.block_on(self.rest.ask(Method::PATCH, &format!("/jobs/{job}"), None)).unwrap();
    }

    pub fn wait_for_rows_read(&self, job: &str, rows: u64) {
        let has_read = |job: &Value| job["vertices"][0]["metrics"]["read-records"] == rows;
        wait_until("the rows to be read", || self.get(&format!("/jobs/{job}")), has_read);
    }

    pub fn job_manager_log(&self) -> String {
        self.job_manager.as_ref().unwrap().output()
    }
}

/// Starts a worker and waits for its registration. Returns it with its id.
pub fn worker(site: &Site, name: &str, slots: u32) -> (Process, String) {
    let process = site.start_server(name, &["worker", "--slots", &slots.to_string()]);
    let output = process.wait_for_output("registered with the JobManager");
    let id = output.lines().find_map(|line| line.strip_prefix("Worker ")?.split(' ').next()).unwrap();
    let id = id.to_owned();
    (process, id)
}

/// Starts an attached `run`, and returns it with the id of its first job.
fn attach(site: &Site, statements: &str) -> (Process, String) {
    site.write("attached.sql", &format!("{TABLES}\n{statements}"));
    let run = site.start("run", &["run", "attached.sql"]);
    let job = wait_until("a job id", || job_ids(&run.output()), |jobs| !jobs.is_empty()).remove(0);
    (run, job)
}

/// Declares a table that watches the directory of its name, and creates that directory.
pub fn watched(site: &Site, name: &str) -> String {
    fs::create_dir_all(site.path(name)).unwrap();
    format!(
        "CREATE TABLE {name} (x BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem',
         'path' = '$SITE/{name}', 'format' = 'csv', 'source.monitor-interval' = '100 ms');"
    )
}

/// Puts a file into a watched directory, all at once.
pub fn deliver(site: &Site, name: &str, rows: &str) {
    site.write("arriving", rows);
    fs::rename(site.path("arriving"), site.path(name)).unwrap();
}

fn count_by_minute(table: &str) -> String {
    format!(
        "INSERT INTO nowhere SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE {table}, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
         GROUP BY window_start, window_end;"
    )
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "no `{part}` in:\n{text}"));
}

#[test]
fn a_job_says_what_it_waits_for() {
    let cluster = Cluster::start("scheduler.queues: 'single: jobs=1'");
    let site = &cluster.site;
    let jobs = submit_with(site, &format!("SET 'scheduler.queue' = 'single'; {ENDLESS} {ENDLESS}"), &[]);
    assert_has(&cluster.finding(&jobs[0], "no-workers"), &["0 workers", "`thalweg worker`"]);
    cluster.state(&jobs[0], "CREATED");
    assert_has(&cluster.finding(&jobs[1], "earlier-statement"), &[&jobs[0]]);
    cluster.state(&jobs[1], "INITIALIZING");

    let savepoint = site.start("savepoint", &["savepoint", &jobs[0]]);
    savepoint.wait_for_output("Start a worker");

    let _worker = worker(site, "worker", 1);
    assert_eq!(savepoint.wait().0, Some(0));
    cluster.finding(&jobs[0], "healthy");
    cluster.state(&jobs[0], "RUNNING");
    let queued = submit(site, &format!("SET 'scheduler.queue' = 'single'; {ENDLESS}"));
    assert_has(&cluster.finding(&queued, "queue-full"), &["queue `single`"]);
    let wide = submit(site, ENDLESS_PAIR);
    assert_has(&cluster.finding(&wide, "too-few-slots"), &["needs 2 slots", "`slot.request.timeout`"]);
    for job in [&queued, &wide] {
        site.stdout(&["cancel", job]);
    }
    cluster.finding(&wide, "canceled");
    cluster.state(&wide, "CANCELED");

    let (run, short) = attach(site, "INSERT INTO nowhere VALUES (1);");
    let finding = cluster.finding(&short, "slots-taken");
    assert_has(&finding, &[&format!("behind job `{}`", jobs[0])]);
    let listed = site.run(&["list"]);
    assert_has(&listed.stderr, &[&format!("Job {short} is waiting"), &format!("behind job `{}`", jobs[0])]);
    assert!(!listed.stdout.contains("behind"), "{}", listed.stdout);
    for line in finding.trim_start_matches("[slots-taken]").lines() {
        run.wait_for_output(line.trim());
    }
    site.stdout(&["cancel", &jobs[0]]);
    assert_eq!(run.wait().0, Some(0));
    cluster.finding(&short, "finished");
    cluster.state(&short, "FINISHED");

    let shrunk = submit(site, &format!("SET 'parallelism.default' = '2'; {ENDLESS}"));
    cluster.finding(&shrunk, "healthy");
    let unknown = site.run(&["why", &"0".repeat(32)]);
    assert!(unknown.code == 1 && unknown.stderr.contains(&"0".repeat(32)), "{}", unknown.stderr);
}

#[test]
fn a_batch_job_that_waits_between_its_tasks_is_not_running() {
    let cluster = Cluster::start("");
    let (worker, _) = worker(&cluster.site, "worker", 1);
    worker.signal(libc::SIGSTOP);
    let batch = submit(
        &cluster.site,
        "SET 'parallelism.default' = '2'; SET 'execution.batch-shuffle-mode' = 'ALL_EXCHANGES_BLOCKING';
         CREATE TABLE few (id BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '100');
         INSERT INTO nowhere SELECT COUNT(*) FROM few GROUP BY id;",
    );
    cluster.state(&batch, "RUNNING");
    let urgent = submit(&cluster.site, &format!("SET 'scheduler.priority' = '9'; {ENDLESS}"));
    cluster.state(&urgent, "RUNNING");
    worker.signal(libc::SIGCONT);
    cluster.state(&batch, "CREATED");
    cluster.finding(&batch, "slots-taken");
    cluster.site.stdout(&["cancel", &urgent]);
    cluster.state(&batch, "FINISHED");
}

#[test]
fn an_elastic_cluster_says_why_it_does_not_grow() {
    let mut cluster = Cluster::start_with("", &["jobmanager", "--workers", "0..1"]);
    cluster.state(&submit(&cluster.site, ENDLESS), "RUNNING");
    let second = submit(&cluster.site, ENDLESS);
    assert_has(&cluster.finding(&second, "waits-for-workers"), &["slot maximum is 1"]);
    let job_manager = cluster.job_manager.take().unwrap();
    job_manager.signal(libc::SIGTERM);
    job_manager.wait();
}

#[test]
fn an_embedded_job_says_that_it_has_too_few_slots() {
    let site = Site::new();
    let too_many = std::thread::available_parallelism().unwrap().get() + 1;
    let start = |statement: &str| {
        let script = format!("{TABLES} SET 'parallelism.default' = '{too_many}'; {statement}");
        site.start("sql", &["sql", "-e", &script])
    };
    let output =
        start("SELECT COUNT(*) FROM numbers GROUP BY id;").wait_for_output("Lower `parallelism.default`");
    assert_has(&output, &["is waiting: needs"]);
    // Subtasks that exchange no rows share slots instead.
    start("CREATE TABLE console (id BIGINT) WITH ('connector' = 'print'); INSERT INTO console SELECT id FROM numbers;")
        .wait_for_output("+I[");
}

#[test]
fn a_job_without_its_worker_is_restarting_until_it_has_another() {
    let cluster = Cluster::start("");
    let (first, id) = worker(&cluster.site, "first", 1);
    let (run, job) = attach(&cluster.site, ENDLESS);
    cluster.finding(&job, "healthy");
    drop(first);
    // The restart delay is over when the job asks for a slot.
    cluster.finding(&job, "no-workers");
    cluster.state(&job, "RESTARTING");
    let reason = format!("worker `{id}` is lost");
    assert_has(&cluster.finding(&job, "restarting"), &["1 restart so far", &reason]);
    assert_has(&run.wait_for_output("Start a worker"), &["restart", &reason]);

    let _second = worker(&cluster.site, "second", 1);
    cluster.state(&job, "RUNNING");
    assert_has(&cluster.finding(&job, "restarted"), &[&reason]);
}

#[test]
fn exponential_delay_starts_afresh_after_a_time_without_failures() {
    let cluster = Cluster::start("restart-strategy.exponential-delay.attempts-before-reset-backoff: 1");
    let [forgiving, strict] = ["1 ms", "1 h"].map(|threshold| {
        let option = "restart-strategy.exponential-delay.reset-backoff-threshold";
        submit(&cluster.site, &format!("SET '{option}' = '{threshold}'; {ENDLESS}"))
    });
    for round in ["first", "second"] {
        let worker = worker(&cluster.site, round, 2);
        [&forgiving, &strict].iter().for_each(|job| cluster.state(job, "RUNNING"));
        drop(worker);
        cluster.state(&forgiving, "RESTARTING");
    }
    assert_has(&cluster.finding(&strict, "failed"), &["after 1 restart"]);
    assert_has(&cluster.finding(&forgiving, "restarting"), &["2 restarts so far"]);
}

#[test]
fn a_silent_worker_holds_up_the_start_and_the_end_of_jobs() {
    let cluster = Cluster::start("restart-strategy.type: none");
    let site = &cluster.site;
    let (paused, id) = worker(site, "paused", 1);
    let (killed, _) = worker(site, "killed", 1);
    let pair = submit(site, ENDLESS_PAIR);
    cluster.finding(&pair, "healthy");
    paused.signal(libc::SIGSTOP);
    assert_has(&cluster.finding(&pair, "worker-silent"), &[&id]);
    drop(killed);
    cluster.state(&pair, "FAILING");
    assert_has(&cluster.finding(&pair, "ending"), &["is failing", "is lost", "to stop"]);
    paused.signal(libc::SIGCONT);
    cluster.state(&pair, "FAILED");

    paused.signal(libc::SIGSTOP);
    let job = submit(site, ENDLESS);
    cluster.state(&job, "RUNNING");
    assert_has(&cluster.finding(&job, "starting"), &["1 task"]);
    cluster.request_cancellation(&job);
    cluster.state(&job, "CANCELLING");
    assert_has(&cluster.finding(&job, "ending"), &["is being cancelled"]);
}

#[test]
fn a_new_leader_says_that_it_takes_the_job_over() {
    let port = free_port();
    let mut cluster = Cluster::start_with(
        &format!(
            "high-availability.type: raft\nhigh-availability.raft.members: 1@127.0.0.1:{port}\n\
             high-availability.raft.member: 1\nhigh-availability.raft.dir: $SITE/member"
        ),
        &["jobmanager", "-D", &format!("rest.port={port}")],
    );
    let (worker, _) = worker(&cluster.site, "worker", 1);
    let job = submit(&cluster.site, ENDLESS);
    cluster.finding(&job, "healthy");
    worker.signal(libc::SIGSTOP);
    cluster.job_manager = None;
    let _next = cluster.site.start("next", &["jobmanager", "-D", &format!("rest.port={port}")]);
    // The leader waits only ten seconds for the worker, so one response must show both.
    let why = wait_until("a leader", || cluster.get(&format!("/jobs/{job}/why")), Value::is_object);
    assert!(why["state"] == "RECONCILING" && why["findings"][0]["code"] == "leader-change", "{why}");
    worker.signal(libc::SIGCONT);
    let logs = cluster.site.run(&["logs", "-m", &format!("127.0.0.1:{port}"), &job]);
    assert_has(&logs.stderr, &["lines of jobmanager are missing", "begins after the job did"]);
}

/// Submits a job whose sink takes 200 rows per second and subtask, after an exchange by one of `keys` keys.
fn submit_throttled(site: &Site, keys: u32, options: &str) -> String {
    let statements = format!(
        "SET 'parallelism.default' = '2'; {options}
         CREATE TABLE flood (k BIGINT, at AS PROCTIME()) WITH ('connector' = 'datagen',
           'rows-per-second' = '1000000', 'fields.k.min' = '1', 'fields.k.max' = '{keys}');
         CREATE TABLE narrow (n BIGINT) WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '200');
         INSERT INTO narrow SELECT COUNT(*) OVER (PARTITION BY k ORDER BY at) FROM flood;"
    );
    submit(site, &statements)
}

#[test]
fn a_slow_job_names_its_bottleneck() {
    let cluster = Cluster::start("");
    let site = &cluster.site;
    let _worker = worker(site, "worker", 5);
    let checkpoints = "SET 'execution.checkpointing.interval' = '2 s';";
    let even = submit_throttled(site, 1000, checkpoints);
    let impatient = "SET 'execution.checkpointing.timeout' = '100 ms';
                     SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000';";
    let skewed = submit_throttled(site, 1, &format!("{checkpoints} {impatient}"));

    let waits_for_sink =
        |text: &String| text.contains("Sink: narrow` limits") && text.contains("`Source: flood");
    let bottleneck = wait_until("backpressure", || cluster.finding(&even, "bottleneck"), waits_for_sink);
    assert_has(&bottleneck, &["Writing to `narrow`"]);
    let sink = format!("/jobs/{even}/vertices/{:032x}/backpressure", 2);
    wait_until(
        "a busy sink",
        || cluster.get(&sink),
        |it| it["subtasks"][0]["busyRatio"].as_f64() > Some(0.9),
    );
    assert_has(&cluster.finding(&skewed, "skew"), &["Sink: narrow", "the others 0 on average"]);
    assert_has(&cluster.finding(&skewed, "checkpoints-fail"), &["not complete within 100ms"]);

    // No barrier passes between the rows that one input row gives.
    let multiplying = format!(
        "SET 'parallelism.default' = '1'; {checkpoints}
         CREATE TABLE flood (word STRING) WITH ('connector' = 'datagen', 'fields.word.length' = '1');
         CREATE TABLE narrow (word STRING) WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '200');
         INSERT INTO narrow SELECT w FROM flood, UNNEST(SPLIT(REPEAT(word || ',', 5000), ',')) AS t(w);"
    );
    cluster.finding(&submit(site, &multiplying), "checkpoints-slow");
}

#[test]
fn a_query_whose_rows_are_not_read_blames_its_client() {
    let cluster = Cluster::start("");
    let _worker = worker(&cluster.site, "worker", 1);
    let query =
        "CREATE TABLE flood (text STRING) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000');
                 SELECT text FROM flood;";
    cluster.site.write("query.sql", query);
    let mut command = cluster.site.command(&["run", "-o", "csv", "query.sql"]);
    let mut client = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let jobs = wait_until("the job", || cluster.get("/jobs"), |jobs| jobs["jobs"][0].is_object());
    cluster.finding(jobs["jobs"][0]["id"].as_str().unwrap(), "slow-client");
    client.kill().unwrap();
    client.wait().unwrap();
}

#[test]
fn a_late_job_names_the_input_that_it_waits_for() {
    let cluster = Cluster::start("");
    let site = &cluster.site;
    let _worker = worker(site, "worker", 3);
    let tables = ["empty", "early", "later"].map(|name| watched(site, name)).concat();
    deliver(site, "early/1.csv", "1,2026-01-01 09:00:00\n");
    deliver(site, "later/1.csv", "1,2026-01-01 12:00:00\n");
    let both = "CREATE VIEW all_rows AS SELECT * FROM early UNION ALL SELECT * FROM later;";
    let [empty, union, later] = ["empty", "all_rows", "later"]
        .map(|table| submit(site, &format!("{tables} {both} {}", count_by_minute(table))));

    assert_has(&cluster.finding(&empty, "no-watermark"), &["`Source: empty`", "idle-timeout"]);
    let is_still = |text: &String| text.contains("has not moved");
    let held_back = wait_until("a standstill", || cluster.finding(&union, "watermark-held-back"), is_still);
    assert_has(&held_back, &["by split `early`", "3 h behind split `later`"]);
    assert_has(&cluster.finding(&later, "watermark-still"), &["`Source: later`"]);
    let explained = site.stdout(&["sql", "-t", "remote", "-e", &format!("EXPLAIN WATERMARK '{later}'")]);
    assert!(explained.contains("2026-01-01 12:00:00") && !explained.contains("none yet"), "{explained}");
    deliver(site, "later/2.csv", "2,2026-01-01 11:00:00\n");
    assert_has(&cluster.finding(&later, "late-rows"), &["1 row "]);
    let warnings = || cluster.get(&format!("/jobs/{later}/warnings")).to_string();
    wait_until("the warning", warnings, |warnings| warnings.contains("dropped late rows"));
}

/// Returns a job that divides by the numbers in the directory `input`, and takes checkpoints on request.
fn dividing(site: &Site, input: &str) -> String {
    let table = watched(site, input);
    format!(
        "SET 'execution.checkpointing.interval' = '1 h'; {table} INSERT INTO nowhere SELECT 6 / x FROM {input};"
    )
}

/// Waits until the job runs, and takes a checkpoint.
fn checkpoint(cluster: &Cluster, job: &str) {
    cluster.state(job, "RUNNING");
    cluster.site.stdout(&["checkpoint", job]);
}

const ZERO: &str = "0,2026-01-01 00:00:00\n";

#[test]
fn a_failed_job_goes_on_as_its_message_says() {
    let cluster = Cluster::start("");
    let site = &cluster.site;
    let _worker = worker(site, "worker", 1);
    let script = |rollover: &str, divisor: &str| {
        format!(
            "SET 'execution.checkpointing.interval' = '200 ms'; {}
             CREATE TABLE quotients (q BIGINT) WITH ('connector' = 'filesystem', 'path' = '$SITE/out',
               'format' = 'csv', 'sink.rolling-policy.rollover-interval' = '{rollover}');
             INSERT INTO quotients SELECT 6 / {divisor} FROM divisors;",
            watched(site, "divisors")
        )
    };
    // The first rows are still pending in the sink when the job fails.
    let (run, job) = attach(site, &script("1 h", "x"));
    deliver(site, "divisors/1.csv", "1,2026-01-01 00:00:00\n2,2026-01-01 00:00:00\n");
    cluster.wait_for_rows_read(&job, 2);
    checkpoint(&cluster, &job);
    deliver(site, "divisors/2.csv", ZERO);
    let (code, output) = run.wait();
    assert_eq!(code, Some(1), "{output}");
    let path = output.split("`thalweg run -s ").nth(1).expect(&output).split(' ').next().unwrap();
    assert_has(&cluster.finding(&job, "failed"), &["Divide by zero", path]);
    cluster.state(&job, "FAILED");
    let log = cluster.job_manager_log();
    let errors: Vec<_> = log.lines().filter(|line| line.contains(" ERROR ")).collect();
    assert_eq!(errors.len(), 1, "{log}");
    assert_has(errors[0], &["job failed", &job, "Divide by zero", path]);

    let again = submit_with(site, &script("1 h", "x"), &["-s", path]).remove(0);
    // It may or may not complete a checkpoint of its own first.
    let advice = cluster.finding(&again, "failed");
    let path = advice.split("`thalweg run -s ").nth(1).expect(&advice).split(' ').next().unwrap();

    // Rows that come from the checkpoint are not computed again, so they keep the old divisor.
    let next = submit_with(site, &script("100 ms", "(x + 6)"), &["-s", path]).remove(0);
    let rows = || {
        let files = fs::read_dir(site.path("out")).unwrap().map(|entry| entry.unwrap().path());
        let text: String =
            files.filter(|file| file.is_file()).map(|it| fs::read_to_string(it).unwrap()).collect();
        let mut rows: Vec<_> = text.lines().map(str::to_owned).collect();
        rows.sort();
        (rows, cluster.get(&format!("/jobs/{next}"))["failure"].clone())
    };
    let (rows, failure) =
        wait_until("three rows", rows, |(rows, failure)| rows.len() >= 3 || !failure.is_null());
    assert_eq!(rows, ["1", "3", "6"], "{failure}");
}

#[test]
fn the_retention_decides_which_ends_keep_a_checkpoint() {
    let cluster = Cluster::start("");
    let site = &cluster.site;
    let _worker = worker(site, "worker", 1);
    let cases = [
        (Some("RETAIN_ON_CANCELLATION"), "FAILED", true),
        (Some("RETAIN_ON_CANCELLATION"), "CANCELED", true),
        (Some("DELETE_ON_CANCELLATION"), "FAILED", true),
        (Some("DELETE_ON_CANCELLATION"), "CANCELED", false),
        (Some("NO_EXTERNALIZED_CHECKPOINTS"), "FAILED", false),
        (Some("NO_EXTERNALIZED_CHECKPOINTS"), "CANCELED", false),
        (None, "CANCELED", false),
        // The next three, of the same name, displace this one.
        (None, "FAILED", false),
        (None, "FAILED", true),
        (None, "FAILED", true),
        (None, "FAILED", true),
    ];
    let mut jobs = Vec::new();
    for (number, (retention, end, _)) in cases.into_iter().enumerate() {
        let option = "execution.checkpointing.externalized-checkpoint-retention";
        let set = retention.map(|value| format!("SET '{option}' = '{value}';")).unwrap_or_default();
        let statements = format!("{set} {}", dividing(site, &format!("input{number}")));
        let job = submit_with(site, &statements, &["-N", "nightly"]).remove(0);
        checkpoint(&cluster, &job);
        match end {
            "FAILED" => deliver(site, &format!("input{number}/1.csv"), ZERO),
            _ => cluster.request_cancellation(&job),
        }
        let ended = wait_until(end, || cluster.get(&format!("/jobs/{job}")), |job| job["state"] == end);
        let is_advised = ended["failure"].to_string().contains("thalweg run -s");
        assert_eq!(
            is_advised,
            end == "FAILED" && retention != Some("NO_EXTERNALIZED_CHECKPOINTS"),
            "{ended}"
        );
        jobs.push(job);
    }
    let is_kept = |job: &String| site.path(&format!("checkpoints/{job}/chk-1/_metadata")).exists();
    let expected = cases.map(|(_, _, is_kept)| is_kept);
    wait_until("the removals", || jobs.iter().map(is_kept).collect::<Vec<_>>(), |kept| *kept == expected);
}

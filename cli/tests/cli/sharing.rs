//! Jobs that share the slots, memory and disks of one cluster. None has a restart attempt to spare.

use std::{
    fs,
    io::{self, Write as _},
    net::TcpStream,
};

use serde_json::Value;

use crate::{
    job_states::{Cluster, ENDLESS, deliver, watched, worker},
    jobs::{TABLES, submit, submit_with},
    site::wait_until,
};

const CONFIGURATION: &str = "restart-strategy.type: none\nparallelism.default: 0";
const ENDLESS_COUNT: &str = "INSERT INTO nowhere SELECT COUNT(*) FROM numbers GROUP BY id;";
const IDS: &str = "CREATE TABLE ids (id BIGINT) WITH ('connector' = 'datagen',
    'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '1000');";

/// Runs a query, and returns its sorted rows.
fn query(cluster: &Cluster, statements: &str) -> Vec<String> {
    let site = &cluster.site;
    let script = format!("{TABLES} {IDS} {statements}");
    let sql = site.start("sql", &["sql", "-m", &site.address(), "-o", "csv", "-e", &script]);
    let (code, output) = sql.wait();
    assert_eq!(code, Some(0), "{output}");
    let rows = output.lines().filter(|line| line.rsplit(',').next().unwrap().parse::<i64>().is_ok());
    let mut rows: Vec<_> = rows.map(str::to_owned).collect();
    rows.sort_unstable();
    rows
}

fn assert_sums(cluster: &Cluster, shuffle_mode: &str) {
    let statements = format!(
        "SET 'execution.batch-shuffle-mode' = '{shuffle_mode}';
         SELECT SUM(id) AS total FROM ids GROUP BY id % 2;"
    );
    assert_eq!(query(cluster, &statements), ["250000", "250500"]);
}

fn wait_for_free_slots(cluster: &Cluster, slots: u32) {
    wait_until(
        "the free slots",
        || cluster.get("/overview"),
        |overview| overview["slots-available"] == slots,
    );
}

/// Waits for a job's end, checks that it has finished, and returns its details.
fn finished(cluster: &Cluster, job: &str) -> Value {
    let has_ended = |job: &Value| job["state"] == "FINISHED" || job["state"] == "FAILED";
    let details = wait_until("the job's end", || cluster.get(&format!("/jobs/{job}")), has_ended);
    assert_eq!(details["state"], "FINISHED", "{}", details["failure"]);
    details
}

#[test]
fn a_stream_gets_a_quarter_of_the_slots_and_keeps_its_parallelism_when_restored() {
    let cluster = Cluster::start(CONFIGURATION);
    let site = &cluster.site;
    let start = |flags: &[&str], parallelism: u32| {
        let job = submit_with(site, ENDLESS_COUNT, flags).remove(0);
        cluster.state(&job, "RUNNING");
        assert_eq!(cluster.get(&format!("/jobs/{job}"))["maxParallelism"], parallelism);
        job
    };
    let _first = worker(site, "first", 8);
    let job = start(&[], 2);
    wait_for_free_slots(&cluster, 6);
    let stopped = site.stdout(&["stop", &job]);
    let savepoint = stopped.split_whitespace().find(|word| word.starts_with("file:")).unwrap();

    let _second = worker(site, "second", 8);
    wait_for_free_slots(&cluster, 16);
    start(&["-s", savepoint], 2);
    start(&[], 4);

    let script = format!("SET 'parallelism.default' = '0'; {ENDLESS_COUNT}");
    let job = submit_with(site, &script, &["-p", "3"]).remove(0);
    cluster.state(&job, "RUNNING");
    assert_eq!(cluster.get(&format!("/jobs/{job}"))["maxParallelism"], 4);
}

#[test]
fn queries_run_beside_a_stream_and_pass_one_that_cannot_start() {
    let cluster = Cluster::start(CONFIGURATION);
    let site = &cluster.site;
    let _worker = worker(site, "worker", 4);
    let assert_queries_run = || {
        assert_eq!(query(&cluster, "SELECT id FROM numbers LIMIT 3;").len(), 3);
        assert_sums(&cluster, "ALL_EXCHANGES_PIPELINED");
    };
    let narrow = submit(site, ENDLESS);
    cluster.state(&narrow, "RUNNING");
    assert_queries_run();

    let wide = submit(site, &format!("SET 'parallelism.default' = '4'; {ENDLESS_COUNT}"));
    cluster.finding(&wide, "slots-taken");
    assert_queries_run();
    cluster.state(&wide, "CREATED");
    site.stdout(&["cancel", &narrow]);
    cluster.state(&wide, "RUNNING");
    cluster.state(&narrow, "CANCELED");
    assert!(site.stdout(&["list", "-a", "--long"]).contains("(CANCELED) : - : default\n"));
}

#[test]
fn a_preempted_insert_restarts_and_writes_each_row_once() {
    let cluster = Cluster::start(&format!("{CONFIGURATION}\nscheduler.queues: 'etl: grace=100ms'"));
    let site = &cluster.site;
    let (worker, _) = worker(site, "worker", 2);
    // The insert must not finish before it is preempted.
    worker.signal(libc::SIGSTOP);
    let statements = format!(
        "SET 'scheduler.queue' = 'etl'; SET 'parallelism.default' = '2'; {IDS}
         CREATE TABLE copies (id BIGINT) WITH ('connector' = 'filesystem', 'path' = '$SITE/copies', 'format' = 'csv');
         INSERT INTO copies SELECT id FROM ids;"
    );
    let insert = submit(site, &statements);
    wait_for_free_slots(&cluster, 0);
    submit(site, ENDLESS);
    let is_preempted = |log: &String| log.contains("restarting regions in other slots");
    wait_until("the preemption", || cluster.job_manager_log(), is_preempted);
    worker.signal(libc::SIGCONT);

    let details = finished(&cluster, &insert);
    let vertex = details["vertices"][0]["id"].as_str().unwrap();
    let vertex = cluster.get(&format!("/jobs/{insert}/vertices/{vertex}"));
    assert!(
        vertex["subtasks"].as_array().unwrap().iter().any(|it| it["attempt"].as_u64() > Some(0)),
        "{vertex}"
    );
    let files = fs::read_dir(site.path("copies")).unwrap().map(Result::unwrap);
    let visible = files.filter(|file| !file.file_name().to_string_lossy().starts_with(['.', '_']));
    let text: String = visible.map(|file| fs::read_to_string(file.path()).unwrap()).collect();
    let mut ids: Vec<u32> = text.lines().map(|line| line.parse().unwrap()).collect();
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter(1..=1000));
}

#[test]
fn a_job_finishes_although_a_worker_cannot_write_temporary_files() {
    let cluster = Cluster::start(CONFIGURATION);
    let site = &cluster.site;
    let disk = site.path("disk");
    fs::create_dir(&disk).unwrap();
    let tmp_dirs = format!("-Dio.tmp.dirs={}", disk.display());
    let _broken = site.start_server("broken", &["worker", "--slots", "1", &tmp_dirs]);
    let _healthy = worker(site, "healthy", 1);
    wait_for_free_slots(&cluster, 2);
    // Permissions would not stop root.
    fs::remove_dir_all(&disk).unwrap();
    site.write("disk", "");

    assert_sums(&cluster, "ALL_EXCHANGES_BLOCKING");
    wait_until("the exclusion", || cluster.job_manager_log(), |log| log.contains("a worker is excluded"));
}

fn count_sessions(table: &str) -> String {
    format!(
        "SET 'state.backend.type' = 'memory'; INSERT INTO nowhere SELECT COUNT(*)
         FROM TABLE(SESSION(TABLE {table} PARTITION BY x, DESCRIPTOR(ts), INTERVAL '1' DAY))
         GROUP BY x, window_start, window_end;"
    )
}

#[test]
fn a_small_stream_finishes_beside_sessions_that_hold_most_of_the_memory() {
    const KEYS_PER_FILE: u64 = 8_000;
    let cluster = Cluster::start(&format!("{CONFIGURATION}\ntaskmanager.memory.process.size: 160mb"));
    let site = &cluster.site;
    let (_worker, id) = worker(site, "worker", 2);
    let memory = |name: &str| cluster.get(&format!("/taskmanagers/{id}"))["hardware"][name].as_u64().unwrap();
    let process_bytes = memory("managedMemory");
    let pool_bytes = thalweg_plan::memory::pool_bytes(process_bytes);
    let large = submit(site, &format!("{} {}", watched(site, "visits"), count_sessions("visits")));

    // The large stream's growth shows how many sessions fit into the guaranteed half, but not into the rest.
    let mut keys = 0;
    let mut bytes = 0;
    let mut small_keys = 0;
    let mut small_bytes = 0;
    while bytes + small_bytes <= pool_bytes {
        let rows: String =
            (keys..keys + KEYS_PER_FILE).map(|key| format!("{key},2024-01-01 00:00:00\n")).collect();
        deliver(site, &format!("visits/{keys}.csv"), &rows);
        keys += KEYS_PER_FILE;
        cluster.wait_for_rows_read(&large, keys);
        bytes =
            wait_until("the sessions' memory", || process_bytes - memory("freeMemory"), |used| *used > bytes);
        if bytes < pool_bytes * 45 / 100 {
            small_keys = keys;
            small_bytes = bytes;
        }
    }
    let statements = format!(
        "SET 'execution.runtime-mode' = 'STREAMING';
         CREATE TABLE few (x BIGINT, ts AS TO_TIMESTAMP_LTZ(x, 3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen',
           'fields.x.kind' = 'sequence', 'fields.x.start' = '1', 'fields.x.end' = '{small_keys}'); {}",
        count_sessions("few")
    );
    finished(&cluster, &submit(site, &statements));
    cluster.state(&large, "RUNNING");
}

#[test]
fn a_new_stream_waits_for_sessions_that_cannot_spill_and_both_are_right() {
    const KEYS_PER_FILE: u64 = 4_000;
    let cluster = Cluster::start(&format!("{CONFIGURATION}\ntaskmanager.memory.process.size: 256mb"));
    let site = &cluster.site;
    let (worker, id) = worker(site, "worker", 2);
    let memory = |name: &str| cluster.get(&format!("/taskmanagers/{id}"))["hardware"][name].as_u64().unwrap();
    let process_bytes = memory("managedMemory");
    // A long accumulator makes the state grow in even steps, unlike a hash table.
    let start = |name: &str| {
        let statements = format!(
            "{} CREATE TABLE totals (line STRING) WITH ('connector' = 'print');
             SET 'state.backend.type' = 'memory';
             INSERT INTO totals SELECT '{name} has ' || CAST(SUM(n) AS STRING) || ' characters' FROM (
               SELECT CHAR_LENGTH(MAX(LPAD(CAST(x AS STRING), 1000, '0'))) AS n
               FROM TABLE(SESSION(TABLE {name} PARTITION BY x, DESCRIPTOR(ts), INTERVAL '1' DAY))
               GROUP BY x, window_start, window_end);",
            watched(site, name)
        );
        submit(site, &statements)
    };
    let add_keys = |name: &str, first: u64| {
        let rows: String =
            (first..first + KEYS_PER_FILE).map(|key| format!("{key},2024-01-01 00:00:00\n")).collect();
        deliver(site, &format!("{name}/{first}.csv"), &rows);
        first + KEYS_PER_FILE
    };
    let close_sessions = |job: &str, name: &str, keys: u64| {
        cluster.wait_for_rows_read(job, keys);
        deliver(site, &format!("{name}/last.csv"), "0,2024-02-01 00:00:00\n");
        worker.wait_for_output(&format!("{name} has {keys}000 characters"));
        cluster.state(job, "RUNNING");
        site.stdout(&["cancel", job]);
    };

    let older = start("older");
    let mut older_keys = 0;
    let mut bytes = 0;
    while bytes < thalweg_plan::memory::pool_bytes(process_bytes) * 3 / 4 {
        older_keys = add_keys("older", older_keys);
        cluster.wait_for_rows_read(&older, older_keys);
        bytes =
            wait_until("the sessions' memory", || process_bytes - memory("freeMemory"), |used| *used > bytes);
    }
    let newer = start("newer");
    let mut newer_keys = 0;
    let waits = |job: &Value| job["waiting"].as_str().is_some_and(|reason| reason.contains("memory"));
    loop {
        newer_keys = add_keys("newer", newer_keys);
        let has_stopped =
            |job: &Value| waits(job) || job["vertices"][0]["metrics"]["read-records"] == newer_keys;
        if waits(&wait_until("the rows or the wait", || cluster.get(&format!("/jobs/{newer}")), has_stopped))
        {
            break;
        }
    }
    newer_keys = add_keys("newer", newer_keys);
    assert!(cluster.finding(&newer, "memory-taken").contains(&older));
    assert!(site.run(&["list"]).stderr.contains(&format!("Job {newer} is waiting: waits for memory")));
    // The page's routes are not under `/v1`, where the REST client asks.
    let mut page = TcpStream::connect(site.address()).unwrap();
    page.write_all(b"GET /dashboard/jobs HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").unwrap();
    assert!(io::read_to_string(page).unwrap().contains("waits for memory"));
    older_keys = add_keys("older", older_keys);
    close_sessions(&older, "older", older_keys);
    close_sessions(&newer, "newer", newer_keys);
}

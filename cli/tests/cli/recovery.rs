//! Going on from savepoints and checkpoints, and what embedded runs leave in the temporary directory.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::site::{Process, Site, wait_until};

const ENDLESS: &str = "\
SET 'execution.checkpointing.interval' = '100 ms';
CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');
CREATE TABLE nowhere (id BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO nowhere SELECT id FROM numbers;";

/// Copies the files that arrive in `in` to `seen`.
pub const COPY: &str = "\
SET 'execution.checkpointing.interval' = '100 ms';
CREATE TABLE landing (id INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/in', 'format' = 'json',
  'source.monitor-interval' = '100 ms');
CREATE TABLE seen (id INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/seen', 'format' = 'csv',
  'sink.rolling-policy.rollover-interval' = '100 ms');
INSERT INTO seen SELECT id FROM landing;";

pub fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Moves a file with one row into `in`, so that the job never sees it half written.
pub fn deliver(site: &Site, name: &str, id: &str) {
    site.write("delivery", &format!("{{\"id\":{id}}}\n"));
    fs::create_dir_all(site.path("in")).unwrap();
    fs::rename(site.path("delivery"), site.path("in").join(name)).unwrap();
}

/// Returns all committed rows in order.
pub fn rows(site: &Site) -> Vec<String> {
    let is_visible = |file: &PathBuf| !file.file_name().unwrap().to_string_lossy().starts_with(['.', '_']);
    let files = entries(&site.path("seen")).into_iter().filter(is_visible);
    let text: String = files.map(|file| fs::read_to_string(file).unwrap()).collect();
    let mut rows: Vec<_> = text.lines().map(str::to_owned).collect();
    rows.sort();
    rows
}

/// Waits until the row `id` is committed, and returns all committed rows.
pub fn wait_for_row(site: &Site, id: &str) -> Vec<String> {
    wait_until(id, || rows(site), |rows| rows.iter().any(|row| row == id))
}

/// Returns the completed checkpoints in the directory of an embedded job.
fn checkpoints(job: &Path) -> Vec<PathBuf> {
    entries(job).into_iter().filter(|checkpoint| checkpoint.join("_metadata").exists()).collect()
}

fn newest_checkpoint(job: &Path) -> PathBuf {
    let number = |checkpoint: &PathBuf| {
        checkpoint.to_str().unwrap().rsplit('-').next().unwrap().parse::<u64>().unwrap()
    };
    checkpoints(job).into_iter().max_by_key(number).unwrap()
}

/// Starts an embedded run and waits for its job's first checkpoint. Returns the job's directory too.
fn start_stream(site: &Site, name: &str, arguments: &[&str]) -> (Process, PathBuf) {
    let process = site.start(name, &[&["sql"], arguments].concat());
    let id = || Some(process.output().split_once("Job ID: ")?.1.split_once('\n')?.0.to_owned());
    let job = site.path("tmp/thalweg-checkpoints").join(wait_until("a job", id, Option::is_some).unwrap());
    wait_until("a checkpoint", || checkpoints(&job), |found| !found.is_empty());
    (process, job)
}

fn leftovers(site: &Site) -> Vec<PathBuf> {
    let shared = site.path("tmp/thalweg-checkpoints");
    entries(&site.path("tmp")).into_iter().filter(|entry| *entry != shared).chain(entries(&shared)).collect()
}

#[test]
fn run_goes_on_from_a_savepoint_whose_path_is_relative_to_the_client() {
    let site = Site::for_cluster();
    let _cluster =
        [site.start_server("jobmanager", &["jobmanager"]), site.start_server("worker", &["worker"])];
    site.write("client/copy.sql", COPY);
    let client = |arguments: &[&str]| {
        let ran = site.command(arguments).current_dir(site.path("client")).output().unwrap();
        assert!(ran.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8(ran.stdout).unwrap().split_whitespace().next_back().unwrap().to_owned()
    };
    deliver(&site, "1.json", "1");
    let job = client(&["run", "-d", "-Dparallelism.stream-share=100%", "copy.sql"]);
    wait_for_row(&site, "1");
    client(&["stop", "-p", "kept", &job]);
    let savepoint = entries(&site.path("client/kept")).pop().unwrap();
    let savepoint = savepoint.strip_prefix(site.path("client")).unwrap().to_str().unwrap();

    deliver(&site, "2.json", "2");
    client(&["run", "-d", "-s", savepoint, "-n", "-p", "1", "-N", "resumed", "copy.sql"]);
    assert_eq!(wait_for_row(&site, "2"), ["1", "2"]);
    assert!(site.stdout(&["list"]).contains("resumed"));

    let refused = site.run(&["run", "-s", "", "client/copy.sql"]);
    assert!(refused.code == 2 && refused.stderr.contains("the path is empty"), "{}", refused.stderr);
}

#[test]
fn a_signal_ends_an_embedded_run_with_all_its_checkpoints() {
    let site = Site::new();
    site.write("one.sql", ENDLESS);
    // The client follows only the first of these two jobs.
    site.write(
        "two.sql",
        &format!("SET 'table.dml-sync' = 'false'; {ENDLESS} INSERT INTO nowhere SELECT id FROM numbers;"),
    );
    for (script, signal) in [("one.sql", libc::SIGINT), ("one.sql", libc::SIGTERM), ("two.sql", libc::SIGINT)]
    {
        let (stream, _) = start_stream(&site, "stream", &["-Dparallelism.default=1", "-f", script]);
        stream.signal(signal);
        let (code, output) = stream.wait();
        assert_eq!(code, Some(130), "{output}");
        assert_eq!(leftovers(&site), Vec::<PathBuf>::new(), "{script}, signal {signal}");
    }
}

#[test]
fn the_next_run_removes_what_a_killed_one_left_and_nothing_else() {
    let site = Site::new();
    site.write("endless.sql", ENDLESS);
    let retain = "-Dexecution.checkpointing.externalized-checkpoint-retention=RETAIN_ON_CANCELLATION";
    let (_live, of_live) = start_stream(&site, "live", &["-f", "endless.sql"]);
    let (retaining, of_retaining) = start_stream(&site, "retaining", &[retain, "-f", "endless.sql"]);
    let (killed, of_killed) = start_stream(&site, "killed", &["-f", "endless.sql"]);
    drop((killed, retaining));

    site.stdout(&["sql", "-e", "SELECT 1"]);
    assert!(!of_killed.exists() && !of_killed.with_extension("lock").exists());
    assert!(!checkpoints(&of_retaining).is_empty());
    assert!(of_live.exists() && of_live.with_extension("lock").exists());
    let workers =
        leftovers(&site).into_iter().filter(|left| left.to_string_lossy().contains("thalweg-worker-"));
    assert_eq!(workers.count(), 1, "only the live run has a directory for spilling");
}

#[test]
fn the_checkpoint_of_a_failed_or_killed_run_is_there_to_go_on_from() {
    let site = Site::new();
    site.write("copy.sql", COPY);
    let restore =
        |job: &Path| format!("-Dexecution.state-recovery.path={}", newest_checkpoint(job).display());
    deliver(&site, "1.json", "1");
    let (stream, of_failed) = start_stream(&site, "first", &["-f", "copy.sql"]);
    wait_for_row(&site, "1");
    deliver(&site, "2.json", "not a number");
    assert_eq!(stream.wait().0, Some(1));
    // Another run comes between.
    site.stdout(&["sql", "-e", "SELECT 1"]);

    deliver(&site, "2.json", "2");
    let (stream, of_killed) = start_stream(&site, "second", &[&restore(&of_failed), "-f", "copy.sql"]);
    assert_eq!(wait_for_row(&site, "2"), ["1", "2"]);
    drop(stream);

    deliver(&site, "3.json", "3");
    let _stream = start_stream(&site, "third", &[&restore(&of_killed), "-f", "copy.sql"]);
    assert_eq!(wait_for_row(&site, "3"), ["1", "2", "3"]);
}

/// How the file `backup` becomes the JobManager's log.
#[derive(Clone, Copy, PartialEq)]
enum Restore {
    Command,
    Rename,
    Overwrite,
}

fn restore(site: &Site, how: Restore) {
    let log = site.path("quorum/log.redb");
    if how == Restore::Overwrite {
        fs::copy(site.path("backup"), log).unwrap();
    } else {
        // As if the whole directory were replaced.
        fs::remove_file(site.path("quorum/starts")).unwrap();
        fs::rename(site.path("backup"), log).unwrap();
    }
    if how == Restore::Command {
        site.stdout(&["quorum", "restore", "--yes"]);
    }
}

/// Backs up a JobManager whose stream has written row 1. The stream then writes row 2, gets the command `verb`,
/// and the JobManager starts from the backup. Returns the job's id too.
fn start_from_backup(site: &Site, verb: &str, how: Restore) -> ([Process; 2], String) {
    site.configure("high-availability.raft.dir: $SITE/quorum\nexecution.checkpointing.num-retained: 100");
    site.write("copy.sql", &COPY.replacen("100 ms", "1 h", 1));
    let first = site.start_server("first", &["jobmanager"]);
    let worker = site.start_server("worker", &["worker"]);
    deliver(site, "1.json", "1");
    let job = site.stdout(&["run", "-d", "copy.sql"]).split_whitespace().next_back().unwrap().to_owned();
    commit_row(site, &job, "1");
    drop(first);
    fs::copy(site.path("quorum/log.redb"), site.path("backup")).unwrap();

    let second = site.start_server("second", &["jobmanager"]);
    deliver(site, "2.json", "2");
    commit_row(site, &job, "2");
    if verb == "savepoint" {
        keep_row_in_savepoint(site, &job, "4");
    }
    site.stdout(&[verb, &job]);
    if verb == "cancel" {
        wait_until("the job's end", || site.stdout(&["list", "-a"]), |jobs| jobs.contains("CANCELED"));
        let newest = newest_checkpoint(&site.path("checkpoints").join(&job));
        let submitted = site.stdout(&["run", "-d", "-s", newest.to_str().unwrap(), "copy.sql"]);
        deliver(site, "3.json", "3");
        commit_row(site, submitted.split_whitespace().next_back().unwrap(), "3");
    }
    if verb == "stop" {
        wait_until("the cleanup", || site.path("checkpoints").join(&job).exists(), |exists| !exists);
    }
    drop((second, worker));
    restore(site, how);
    ([site.start_server("restored", &["jobmanager"]), site.start_server("new-worker", &["worker"])], job)
}

/// Delivers a row, and deletes its file once a savepoint holds it. Such a savepoint commits no rows.
fn keep_row_in_savepoint(site: &Site, job: &str, id: &str) {
    deliver(site, "kept.json", id);
    let take = || {
        site.stdout(&["savepoint", job]);
        entries(&site.path("savepoints"))
    };
    wait_until("the sink's state", take, |taken| {
        taken.iter().any(|it| !entries(&it.join("state")).is_empty())
    });
    fs::remove_file(site.path("in/kept.json")).unwrap();
}

/// Takes checkpoints until the row `id` is committed, and returns all committed rows.
fn commit_row(site: &Site, job: &str, id: &str) -> Vec<String> {
    let commit = || (site.run(&["checkpoint", job]).code, rows(site));
    wait_until(id, commit, |(code, rows)| *code == 0 && rows.iter().any(|row| row == id)).1
}

#[test]
fn a_restored_quorum_takes_the_newest_checkpoint_of_a_stream() {
    let site = Site::for_cluster();
    let (_cluster, job) = start_from_backup(&site, "checkpoint", Restore::Command);
    deliver(&site, "3.json", "3");
    assert_eq!(commit_row(&site, &job, "3"), ["1", "2", "3"]);
}

#[test]
fn a_backup_that_is_only_copied_back_takes_a_newer_savepoint() {
    let site = Site::for_cluster();
    let (_cluster, job) = start_from_backup(&site, "savepoint", Restore::Rename);
    deliver(&site, "3.json", "3");
    assert_eq!(commit_row(&site, &job, "3"), ["1", "2", "3", "4"]);
}

#[test]
fn a_stop_without_a_directory_names_the_flag() {
    let site = Site::for_cluster();
    site.write("endless.sql", &format!("SET 'execution.checkpointing.savepoint-dir' = ''; {ENDLESS}"));
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let submitted = site.stdout(&["run", "-d", "endless.sql"]);
    let stop = || site.run(&["stop", submitted.split_whitespace().next_back().unwrap()]).stderr;
    wait_until("the refusal", stop, |error| error.contains("`-p FOLDER`"));
}

#[test]
fn a_stream_that_was_stopped_after_the_backup_fails_and_keeps_its_rows() {
    let site = Site::for_cluster();
    let (cluster, _) = start_from_backup(&site, "stop", Restore::Command);
    cluster[0].wait_for_output("so it may have ended");
    assert_eq!(rows(&site), ["1", "2"]);
}

#[test]
fn a_log_that_is_overwritten_in_place_repeats_no_row() {
    let site = Site::for_cluster();
    let (_cluster, job) = start_from_backup(&site, "checkpoint", Restore::Overwrite);
    deliver(&site, "3.json", "3");
    assert_eq!(commit_row(&site, &job, "3"), ["1", "2", "3"]);
}

#[test]
fn a_stream_that_another_job_has_continued_fails() {
    let site = Site::for_cluster();
    site.configure("execution.checkpointing.externalized-checkpoint-retention: RETAIN_ON_CANCELLATION");
    let (cluster, _) = start_from_backup(&site, "cancel", Restore::Command);
    cluster[0].wait_for_output("another job has continued it");
    assert_eq!(rows(&site), ["1", "2", "3"]);
}

#[test]
fn a_run_that_was_open_in_the_copy_fails_and_pauses_its_schedule() {
    let site = Site::for_cluster();
    site.configure("high-availability.raft.dir: $SITE/quorum");
    site.write(
        "run.sql",
        "CREATE TABLE seen (id INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/seen', 'format' = 'csv');
         INSERT INTO seen VALUES (1);",
    );
    let first = site.start_server("first", &["jobmanager"]);
    site.stdout(&["schedule", "add", "nightly", "run.sql", "--cron", "@yearly", "--retries", "3"]);
    site.stdout(&["schedule", "trigger", "nightly"]);
    wait_until("the run's job", || site.stdout(&["list", "-a"]), |jobs| jobs.contains("nightly"));
    drop(first);
    // A log that is only moved goes on with the run.
    for name in ["backup", "moved"] {
        fs::copy(site.path("quorum/log.redb"), site.path(name)).unwrap();
    }
    fs::rename(site.path("moved"), site.path("quorum/log.redb")).unwrap();
    let second = [site.start_server("second", &["jobmanager"]), site.start_server("worker", &["worker"])];
    wait_for_row(&site, "1");
    drop(second);

    restore(&site, Restore::Command);
    let _restored = site.start_server("restored", &["jobmanager"]);
    let runs = site.stdout(&["schedule", "runs", "nightly"]);
    assert!(runs.contains("paused, because") && runs.contains("this run may have written"), "{runs}");
    assert!(site.stdout(&["list", "-a"]).contains("FAILED"));
}

#[test]
fn the_second_job_from_one_checkpoint_warns() {
    let site = Site::new();
    site.write("copy.sql", COPY);
    deliver(&site, "1.json", "1");
    let retain = "-Dexecution.checkpointing.externalized-checkpoint-retention=RETAIN_ON_CANCELLATION";
    let (original, job) = start_stream(&site, "original", &[retain, "-f", "copy.sql"]);
    drop(original);
    let restore = format!("-Dexecution.state-recovery.path={}", newest_checkpoint(&job).display());
    let start = |name: &str| start_stream(&site, name, &[&restore, "-f", "copy.sql"]).0;
    assert!(!start("first").output().contains("may be written again"));
    start("second").wait_for_output("may be written again");
}

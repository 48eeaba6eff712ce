//! The online backup in a local folder: continuing from it, its lease, and backups that cannot be used.

use std::{collections::BTreeSet, fs, os::unix::fs::PermissionsExt as _};

use thalweg_graph::JobId;

use crate::{
    quorum::Quorum,
    recovery::{COPY, deliver, entries, rows, wait_for_row},
    site::{Process, Site, wait_until},
};

const FOLDER: &str = "backups/etl/.thalweg-backup";
const RUN: &str = "\
CREATE TABLE seen (t STRING) WITH ('connector' = 'filesystem', 'path' = '$SITE/seen', 'format' = 'csv');
INSERT INTO seen VALUES ('${scheduled.time}');";

fn configure(site: &Site) {
    site.write("key", "a key that is long enough");
    fs::set_permissions(site.path("key"), fs::Permissions::from_mode(0o600)).unwrap();
    site.configure(
        "high-availability.backup.dir: $SITE/backups\nhigh-availability.backup.name: etl\n\
         high-availability.backup.lease: 3 s\nsecurity.catalog.key-file: $SITE/key",
    );
}

fn site() -> Site {
    let site = Site::for_cluster();
    configure(&site);
    site
}

/// Starts a JobManager whose own directory is `name`.
fn launch(site: &Site, name: &str, flags: &[&str]) -> Process {
    let folder = format!("-Dhigh-availability.raft.dir={}", site.path(name).display());
    site.start(name, &[&["jobmanager", folder.as_str()], flags].concat())
}

fn start(site: &Site, name: &str, flags: &[&str]) -> Process {
    let process = launch(site, name, flags);
    process.wait_for_output(" ready ");
    process
}

fn start_cluster(site: &Site, name: &str) -> [Process; 2] {
    [start(site, name, &[]), site.start_server(&format!("{name}-worker"), &["worker"])]
}

/// Returns the id of the only open job.
fn listed_job(site: &Site) -> String {
    let find = || {
        site.stdout(&["list"])
            .split_whitespace()
            .find(|word| word.parse::<JobId>().is_ok() && word.len() == 32)
            .map(str::to_owned)
    };
    wait_until("an open job", find, Option::is_some).unwrap()
}

fn copy_directory(site: &Site) {
    fs::create_dir(site.path("copy")).unwrap();
    for file in entries(&site.path("first")).into_iter().filter(|entry| entry.is_file()) {
        fs::copy(&file, site.path("copy").join(file.file_name().unwrap())).unwrap();
    }
}

fn assert_fails(process: Process, reason: &str) {
    let (code, output) = process.wait();
    assert!(code == Some(1) && output.contains(reason), "{output}");
    assert!(!output.contains("control port failed"), "{output}");
}

#[test]
fn a_new_cluster_runs_each_time_once_and_knows_no_revoked_token() {
    let site = site();
    site.write("run.sql", RUN);
    let first = start_cluster(&site, "first");
    let policy = ["--every", "1 s", "--catch-up", "all", "--overlap", "queue"];
    site.stdout(&[&["schedule", "add", "tick", "run.sql"][..], &policy].concat());
    for name in ["kept", "leaked"] {
        site.stdout(&["token", "create", "--role", "read", "--name", name]);
    }
    wait_until("two runs", || rows(&site), |rows| rows.len() >= 2);
    site.stdout(&["token", "revoke", "leaked"]);
    drop(first);
    let before = rows(&site).len();

    let _second = start_cluster(&site, "second");
    let tokens = site.stdout(&["token", "list"]);
    assert!(tokens.contains("kept") && !tokens.contains("leaked"), "{tokens}");
    let times = wait_until("the missed runs", || rows(&site), |rows| rows.len() >= before + 5);
    let second = |time: &String| time.split(':').nth(2).unwrap()[..2].parse::<u32>().unwrap();
    assert!(times.windows(2).all(|pair| (second(&pair[0]) + 1) % 60 == second(&pair[1])), "{times:?}");
}

#[test]
fn a_stream_goes_on_in_each_new_cluster() {
    let site = site();
    site.write("copy.sql", COPY);
    for id in ["1", "2", "3"] {
        deliver(&site, &format!("{id}.json"), id);
        let _cluster = start_cluster(&site, &format!("cluster-{id}"));
        if id == "1" {
            site.stdout(&["run", "-d", "copy.sql"]);
        }
        wait_for_row(&site, id);
    }
    assert_eq!(rows(&site), ["1", "2", "3"]);
}

#[test]
fn a_new_leader_ends_the_query_of_a_dead_client_and_a_restore_ends_a_detached_one_too() {
    let site = site();
    site.write("query.sql", "SELECT 1;");
    let is_cancelled = |job: &str| {
        site.stdout(&["list", "-a"]).lines().any(|line| line.contains(job) && line.contains("CANCELED"))
    };
    // Without a worker, the queries stay open.
    let first = start(&site, "first", &[]);
    let client = site.start("client", &["run", "query.sql"]);
    let attached = listed_job(&site);
    site.stdout(&["run", "-d", "query.sql"]);
    drop((first, client));

    let restarted = start(&site, "first", &["-Dsql-gateway.operation.idle-timeout=1s"]);
    wait_until("the idle timeout", || is_cancelled(&attached), |is_cancelled| *is_cancelled);
    let detached = listed_job(&site);
    // This returns once the backup has all that came before.
    site.stdout(&["token", "create", "--role", "read"]);
    assert!(!is_cancelled(&detached));
    drop(restarted);

    let _restored = start(&site, "second", &[]);
    wait_until("the restore", || is_cancelled(&detached), |is_cancelled| *is_cancelled);
}

#[test]
fn three_empty_members_continue_after_a_leader_change() {
    let quorum = Quorum::new();
    configure(&quorum.site);
    let [first, second, third] = quorum.start_three();
    drop(first);
    quorum.succeed(&["schedule", "add", "later", "script.sql", "--cron", "@daily", "--replace"]);
    drop((second, third));
    for member in ["m1", "m2", "m3"] {
        fs::remove_dir_all(quorum.site.path(member)).unwrap();
    }
    let _members = quorum.start_three();
    assert!(quorum.succeed(&["schedule", "list"]).contains("later"));
}

#[test]
fn a_running_cluster_keeps_its_lease_and_a_stopped_one_releases_it() {
    let site = site();
    let first = start(&site, "first", &["-Dhigh-availability.backup.lease=1h"]);
    first.wait_for_output("found no backup");
    assert_fails(launch(&site, "second", &["-Drest.port=0"]), "holds its lease");
    first.signal(libc::SIGTERM);
    assert_eq!(first.wait().0, Some(0));
    let _second = start(&site, "second", &[]);
}

#[test]
fn a_cluster_that_was_replaced_while_it_hung_stops_and_stays_down() {
    let site = site();
    let first = start(&site, "first", &["-Drest.port=0"]);
    first.signal(libc::SIGSTOP);
    let _second = start(&site, "second", &[]);
    first.signal(libc::SIGCONT);
    assert_fails(first, "has taken it over");
    assert_fails(launch(&site, "first", &["-Drest.port=0"]), "has taken it over");
    site.stdout(&["token", "create", "--role", "read"]);
}

#[test]
fn queries_go_on_and_commits_wait_while_the_backup_fails() {
    let site = site();
    site.write("run.sql", &RUN.replace("${scheduled.time}", "1"));
    let _cluster = start_cluster(&site, "first");
    let obstacle = format!("{FOLDER}/foreign");
    site.write(&obstacle, "");
    wait_until(
        "the failure",
        || site.stdout(&["quorum", "status"]),
        |status| status.contains("backup fails"),
    );
    let insert = site.start("insert", &["run", "run.sql"]);
    wait_until("the job", || site.stdout(&["list", "-a"]), |jobs| jobs.contains("seen"));
    assert!(site.stdout(&["sql", "-m", &site.address(), "-e", "SELECT 6 * 7"]).contains("42"));
    assert!(site.stdout(&["why", &listed_job(&site)]).contains(FOLDER));
    for command in [&["run", "run.sql"][..], &["sql", "-m", &site.address(), "-f", "run.sql"]] {
        let interrupted = site.start(command[0], command);
        interrupted.wait_for_output("The backup fails");
        interrupted.signal(libc::SIGINT);
        let (code, output) = interrupted.wait();
        assert!(code == Some(130) && output.contains("ended as CANCELED"), "{output}");
    }
    assert!(rows(&site).is_empty());
    fs::remove_file(site.path(&obstacle)).unwrap();
    assert_eq!(insert.wait().0, Some(0));
    assert_eq!(rows(&site), ["1"]);
}

#[test]
fn a_backup_is_private_and_is_left_alone_if_it_cannot_be_read() {
    let site = site();
    site.write("run.sql", RUN);
    site.write("into.sql", &RUN.replace("/seen", &format!("/{FOLDER}")).replace("${scheduled.time}", "1"));
    let first = start_cluster(&site, "first");
    site.stdout(&["schedule", "add", "nightly", "run.sql", "--cron", "@yearly"]);
    assert!(site.run(&["run", "into.sql"]).stderr.contains("belongs to a quorum's backup"));
    drop(first);
    let files = || entries(&site.path(FOLDER)).into_iter().collect::<BTreeSet<_>>();
    let before = files();
    assert_eq!(fs::metadata(site.path(FOLDER)).unwrap().permissions().mode() & 0o077, 0);
    assert!(before.iter().all(|file| !String::from_utf8_lossy(&fs::read(file).unwrap()).contains("INSERT")));

    site.write("key", "another key that is long enough");
    assert_fails(launch(&site, "second", &[]), "encrypted with another key");
    site.write("key", "another key that is long enough\na key that is long enough");
    let newest = before.last().unwrap();
    let intact = fs::read(newest).unwrap();
    fs::write(newest, &intact[..intact.len() / 2]).unwrap();
    assert_fails(launch(&site, "second", &[]), "it is damaged");
    assert_eq!(files(), before);

    fs::write(newest, intact).unwrap();
    let _second = start(&site, "second", &[]);
    assert!(site.stdout(&["schedule", "list"]).contains("nightly"));
}

#[test]
fn an_old_copy_lists_its_tokens_and_does_not_replace_the_backup() {
    let site = site();
    let first = start(&site, "first", &[]);
    site.stdout(&["token", "create", "--role", "read", "--name", "leaked"]);
    drop(first);
    copy_directory(&site);
    let folder = format!("-Dhigh-availability.raft.dir={}", site.path("first").display());
    let again = site.start("again", &["jobmanager", &folder]);
    again.wait_for_output(" ready ");
    site.stdout(&["token", "revoke", "leaked"]);
    drop(again);
    assert!(site.stdout(&["quorum", "restore", "copy", "--yes"]).contains("these tokens: leaked"));
    assert_fails(launch(&site, "copy", &[]), "is newer than this quorum's own state");
}

#[test]
fn a_directory_that_is_replaced_by_its_old_copy_repeats_no_job_and_revives_no_token() {
    let site = Site::for_cluster();
    site.write("run.sql", &RUN.replace("${scheduled.time}", "1"));
    let first = start(&site, "first", &[]);
    for name in ["kept", "leaked"] {
        site.stdout(&["token", "create", "--role", "read", "--name", name]);
    }
    site.stdout(&["run", "-d", "run.sql"]);
    drop(first);
    copy_directory(&site);

    let cluster = start_cluster(&site, "first");
    wait_for_row(&site, "1");
    site.stdout(&["token", "revoke", "leaked"]);
    let revoked = || entries(&site.path("checkpoints/quorum/revoked"));
    wait_until("the record", revoked, |files| files.iter().any(|file| file.file_name().unwrap().len() == 64));
    drop(cluster);
    fs::remove_dir_all(site.path("first")).unwrap();
    fs::rename(site.path("copy"), site.path("first")).unwrap();

    let cluster = start_cluster(&site, "first");
    cluster[0].wait_for_output("may have committed since");
    let tokens = site.stdout(&["token", "list"]);
    assert!(tokens.contains("kept") && !tokens.contains("leaked"), "{tokens}");
    assert_eq!(rows(&site), ["1"]);
}

#[test]
fn a_run_that_may_have_delivered_rows_pauses_its_schedule_and_is_not_retried() {
    let site = site();
    let endless = "SET 'execution.runtime-mode' = 'batch';
        CREATE TABLE g (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '1000000000000');
        CREATE TABLE p (n INT) WITH ('connector' = 'print');
        INSERT INTO p SELECT MAX(n) FROM g;";
    site.write("run.sql", endless);
    let first = start_cluster(&site, "first");
    site.stdout(&["schedule", "add", "tick", "run.sql", "--every", "1 s", "--retries", "3"]);
    wait_until("the run", || site.stdout(&["list"]), |jobs| jobs.contains("RUNNING"));
    // This returns once the backup has all that came before.
    site.stdout(&["token", "create", "--role", "read"]);
    drop(first);

    let _second = start_cluster(&site, "second");
    let runs = || site.stdout(&["schedule", "runs", "tick"]);
    let runs = wait_until("the failure", runs, |runs| runs.contains("FAILED"));
    assert!(runs.contains("paused, because") && !runs.contains("RUNNING"), "{runs}");
}

#[test]
fn a_stream_stops_while_the_lease_is_lost() {
    let site = site();
    site.write("copy.sql", COPY);
    deliver(&site, "1.json", "1");
    let _cluster = start_cluster(&site, "first");
    site.stdout(&["run", "-d", "copy.sql"]);
    wait_for_row(&site, "1");
    let obstacle = format!("{FOLDER}/foreign");
    site.write(&obstacle, "");
    deliver(&site, "2.json", "2");
    wait_until("the stop", || site.stdout(&["list"]), |jobs| jobs.contains("RESTARTING"));
    fs::remove_file(site.path(&obstacle)).unwrap();
    deliver(&site, "3.json", "3");
    assert_eq!(wait_until("all rows", || rows(&site), |rows| rows.len() >= 3), ["1", "2", "3"]);
}

//! Tests `thalweg logs JOB` on standalone clusters.

use std::collections::BTreeSet;

use crate::{
    job_states::{Cluster, ENDLESS_PAIR, HEARTBEATS, deliver, watched, worker},
    jobs::{submit, submit_with},
    site::{Process, Site, free_port, wait_until},
};

/// Splits each line into its process and its text.
fn lines(stdout: &str) -> Vec<(&str, &str)> {
    let split = stdout.lines().map(|line| line.split_once(" | ").expect(line));
    split.map(|(process, text)| (process.trim_end(), text)).collect()
}

#[test]
fn the_lines_of_all_processes_are_merged_and_those_out_of_reach_are_named() {
    let cluster = Cluster::start("");
    let site = &cluster.site;
    let other = submit(site, "INSERT INTO nowhere VALUES (1);");
    let [(first, first_id), (second, second_id)] = ["first", "second"].map(|name| worker(site, name, 1));
    cluster.state(&other, "FINISHED");
    let job = submit(site, ENDLESS_PAIR);
    cluster.finding(&job, "healthy");
    let _bystander = worker(site, "bystander", 1);
    site.stdout(&["cancel", &job]);

    let logs = site.run(&["logs", &job]);
    assert_eq!((logs.code, logs.stderr.as_str()), (0, ""));
    let merged = lines(&logs.stdout);
    let processes: BTreeSet<_> = merged.iter().map(|(process, _)| (*process).to_owned()).collect();
    let expected = ["jobmanager".to_owned(), format!("worker {first_id}"), format!("worker {second_id}")];
    assert_eq!(processes, expected.into(), "{}", logs.stdout);
    assert!(merged.is_sorted_by_key(|(_, text)| text.split(' ').next()), "{}", logs.stdout);
    assert!(merged.iter().all(|(_, text)| text.contains(&job)), "{}", logs.stdout);
    assert!(logs.stdout.contains("job ended"), "{}", logs.stdout);

    first.signal(libc::SIGSTOP);
    drop(second);
    wait_until("the loss", || cluster.job_manager_log(), |log| log.contains("a worker is gone"));
    let logs = site.run(&["logs", &job]);
    assert!(logs.code == 0 && logs.stdout.contains("job ended"), "{}{}", logs.stdout, logs.stderr);
    for (id, why) in [(first_id, "it did not answer"), (second_id, "it is not connected")] {
        assert!(logs.stderr.contains(&format!("worker {id} are missing: {why}")), "{}", logs.stderr);
    }
}

#[test]
fn what_a_task_logs_belongs_to_its_job() {
    let cluster = Cluster::start("");
    let site = &cluster.site;
    let (_worker, id) = worker(site, "worker", 1);
    let table = watched(site, "events").replace("'csv',", "'csv', 'csv.ignore-parse-errors' = 'true',");
    deliver(site, "events/1.csv", "many,2026-01-01 00:00:00\n");
    let job = submit(site, &format!("{table} INSERT INTO nowhere SELECT x FROM events;"));
    // The format's reader knows no job.
    let is_told = |stdout: &String| {
        lines(stdout)
            .iter()
            .any(|(process, text)| process.ends_with(&id) && text.contains("ignore-parse-errors"))
    };
    wait_until("the reader's warning", || site.stdout(&["logs", &job]), is_told);
    let malformed = site.run(&["logs", "nonsense"]);
    assert!(malformed.code == 2 && malformed.stderr.contains("nonsense"), "{}", malformed.stderr);
}

#[test]
fn a_quorum_shows_the_lines_of_an_earlier_leader_to_the_read_role() {
    let site = Site::new();
    let ports = [free_port(), free_port(), free_port()];
    site.write("secret", "0123456789abcdef0123456789abcdef0123456789abcdef");
    std::fs::set_permissions(site.path("secret"), std::os::unix::fs::PermissionsExt::from_mode(0o600))
        .unwrap();
    site.configure(&format!(
        "{HEARTBEATS}\nhigh-availability.type: raft\nhigh-availability.raft.election-timeout: 2 s\n\
         high-availability.raft.members: 1@127.0.0.1:{},2@127.0.0.1:{},3@127.0.0.1:{}\n\
         security.cluster.secret-file: $SITE/secret\nsecurity.rest.loopback-login: true",
        ports[0], ports[1], ports[2]
    ));
    let mut members: Vec<_> =
        (1..).zip(ports).map(|(member, port)| (port, start_member(&site, member, port))).collect();
    let token = |role| {
        let create = || site.run(&["token", "create", "--role", role]);
        wait_until(
            "a leader",
            || Some(create()).filter(|it| it.code == 0).map(|it| it.stdout),
            Option::is_some,
        )
    };
    let [read, write] = ["read", "submit"].map(|role| token(role).unwrap().trim().to_owned());
    let job = submit_with(&site, ENDLESS_PAIR, &["--token", &write]).remove(0);
    let has_planned = || members.iter().position(|(_, member)| member.output().contains("job is planned"));
    let planner = wait_until("the job to be planned", has_planned, Option::is_some).unwrap();
    let (port, earlier) = members.remove(planner);

    let refused = site.run(&["logs", &job]);
    assert!(
        refused.code == 1 && refused.stdout.is_empty() && refused.stderr.contains("token"),
        "{}",
        refused.stderr
    );

    // Another member takes over, and the first one comes back as its follower.
    let others = format!("127.0.0.1:{},127.0.0.1:{}", members[0].0, members[1].0);
    let terms = || {
        members.iter().map(|(_, member)| member.output().matches("JobManager leads").count()).sum::<usize>()
    };
    let before = terms();
    earlier.signal(libc::SIGSTOP);
    wait_until("another leader", terms, |terms| *terms > before);
    site.stdout(&["cancel", "-m", &others, "--token", &write, &job]);
    earlier.signal(libc::SIGCONT);
    let logs = || {
        let logs = site.run(&["logs", "-m", &others, "--token", &read, &job]);
        (logs.stdout, logs.stderr)
    };
    let label = format!("jobmanager 127.0.0.1:{port}");
    wait_until("the lines of both leaders", logs, |(stdout, _)| {
        let by = |event| lines(stdout).into_iter().find(|(_, text)| text.contains(event)).map(|(by, _)| by);
        by("job is planned") == Some(&label) && by("job ended").is_some_and(|by| by != label)
    });
    drop(earlier);
    wait_until("the gap", logs, |(_, stderr)| stderr.contains(&format!("{label} are missing")));
}

fn start_member(site: &Site, member: u32, port: u16) -> Process {
    let (name, port) = (format!("member{member}"), format!("rest.port={port}"));
    let id = format!("high-availability.raft.member={member}");
    let directory = format!("high-availability.raft.dir={}", site.path(&name).display());
    site.start(&name, &["jobmanager", "-D", &port, "-D", &id, "-D", &directory])
}

#[test]
fn an_attached_client_prints_the_warnings_of_planning_and_of_tasks_once() {
    let cluster = Cluster::start("");
    let site = &cluster.site;
    let _worker = worker(site, "worker", 1);
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    site.write("sales.csv", "id,amount\n1,\"7,25\"\n2,\"12,50\"\n");
    let script = format!(
        "CREATE TABLE sales
         WITH ('connector' = 'filesystem', 'format' = 'csv', 'csv.header' = 'true', 'path' = '{}');
         CREATE MODEL chat INPUT (a STRING) OUTPUT (b STRING)
         WITH ('provider' = 'openai', 'endpoint' = 'http://{}/chat/completions', 'model' = 'm',
           'timeout' = '10 ms', 'error-handling-strategy' = 'IGNORE');
         SELECT b FROM ML_PREDICT((SELECT MAX(amount) AS a FROM sales), MODEL chat, DESCRIPTOR(a));",
        site.path("sales.csv").display(),
        silent.local_addr().unwrap()
    );
    site.write("warned.sql", &script);
    let output = site.run(&["run", &site.path("warned.sql").to_string_lossy()]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    for warning in ["column `amount`", "its rows get NULL"] {
        assert_eq!(output.stderr.matches(warning).count(), 1, "{}", output.stderr);
    }
}

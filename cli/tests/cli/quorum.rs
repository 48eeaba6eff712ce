//! Quorums of real JobManagers: their status, changes of members, restores, and the quorum of one that a
//! JobManager alone is by default.

use std::{fs, os::unix::fs::PermissionsExt as _};

use crate::site::{Process, Site, free_port, wait_until};

const SCRIPT: &str = "\
CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole');
INSERT INTO nowhere VALUES (1);";

/// A site with a control address for each of the members 1 to 3.
pub struct Quorum {
    pub site: Site,
    ports: [u16; 3],
}

impl Quorum {
    pub fn new() -> Self {
        let site = Site::new();
        site.configure("high-availability.type: raft\nhigh-availability.raft.election-timeout: 1 s");
        site.configure("taskmanager.host: 127.0.0.1");
        site.write("script.sql", SCRIPT);
        Self { site, ports: [(); 3].map(|()| free_port()) }
    }

    fn address(&self, member: usize) -> String {
        format!("127.0.0.1:{}", self.ports[member - 1])
    }

    pub fn all(&self) -> String {
        [1, 2, 3].map(|member| self.address(member)).join(",")
    }

    /// Starts a member on a directory, with a configuration that lists the members `listed`.
    fn start(&self, member: usize, folder: &str, listed: &[usize]) -> Process {
        let listed: Vec<_> =
            listed.iter().map(|member| format!("{member}@{}", self.address(*member))).collect();
        let arguments = [
            "jobmanager",
            &format!("-Drest.port={}", self.ports[member - 1]),
            &format!("-Dhigh-availability.raft.member={member}"),
            &format!("-Dhigh-availability.raft.members={}", listed.join(",")),
            &format!("-Dhigh-availability.raft.dir={folder}"),
        ];
        self.site.start(folder, &arguments)
    }

    /// Starts three members in the directories `m1` to `m3`, and waits until all have stored a schedule.
    pub fn start_three(&self) -> [Process; 3] {
        let members = [1, 2, 3].map(|member| self.start(member, &format!("m{member}"), &[1, 2, 3]));
        self.succeed(&["schedule", "add", "daily", "script.sql", "--cron", "@daily", "--replace"]);
        self.wait_until_level(1, 3);
        members
    }

    /// Repeats a command until it succeeds, because a slow machine may hold an election at any time.
    pub fn succeed(&self, arguments: &[&str]) -> String {
        let run = || {
            let ran = self.site.run(&[arguments, &["-m", &self.all()]].concat());
            (ran.code, ran.stdout, ran.stderr)
        };
        wait_until(&arguments.join(" "), run, |(code, ..)| *code == 0).1
    }

    /// Repeats a command until it fails with `reason`.
    fn refuse(&self, arguments: &[&str], reason: &str) {
        let run = || {
            let ran = self.site.run(arguments);
            assert_eq!(ran.code, 1, "{arguments:?}: {}{}", ran.stdout, ran.stderr);
            ran.stderr
        };
        wait_until(reason, run, |stderr| stderr.contains(reason));
    }

    /// Starts a member on an empty directory and adds it.
    fn grow(&self, member: usize, folder: &str) -> Process {
        let process = self.start(member, folder, &[]);
        process.wait_for_output(" ready ");
        self.succeed(&["quorum", "add", &format!("{member}@{}", self.address(member))]);
        process
    }

    fn wait_for_status(&self, asked: usize, what: &str, holds: impl Fn(&Status) -> bool) -> Status {
        let status = || Status(self.site.run(&["quorum", "status", "-m", &self.address(asked)]).stdout);
        wait_until(what, status, holds)
    }

    /// Waits until one of `count` members leads, the others follow, and all logs end at the same index.
    fn wait_until_level(&self, asked: usize, count: usize) -> Status {
        self.wait_for_status(asked, "all members to be level", |status| {
            let ends: Vec<_> =
                status.0.lines().filter_map(|line| line.split_once("  has the log up to ")).collect();
            (status.members_that("leads").len(), status.members_that("follows").len()) == (1, count - 1)
                && ends.len() == count
                && ends.iter().all(|(_, end)| *end == ends[0].1)
        })
    }

    /// Returns the member that leads, once all three are level.
    pub fn leader(&self) -> usize {
        self.wait_until_level(1, 3).members_that("leads")[0]
    }

    fn copy(&self, from: &str, to: &str) {
        fs::create_dir(self.site.path(to)).unwrap();
        for file in fs::read_dir(self.site.path(from)).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), self.site.path(to).join(file.file_name())).unwrap();
        }
    }
}

/// The output of `thalweg quorum status`.
#[derive(Debug)]
struct Status(String);

impl Status {
    fn members_that(&self, activity: &str) -> Vec<usize> {
        let member = |line: &str| {
            let mut columns = line.split("  ").map(str::trim).filter(|column| !column.is_empty());
            let member = columns.next()?.parse().ok()?;
            (columns.nth(1)? == activity).then_some(member)
        };
        self.0.lines().filter_map(member).collect()
    }
}

#[test]
fn the_status_tells_dead_hung_and_foreign_members_from_those_that_follow() {
    let quorum = Quorum::new();
    let [_first, second, third] = quorum.start_three();
    // Two of these are followers.
    for asked in 1..=3 {
        quorum.wait_until_level(asked, 3);
    }

    drop(third);
    for asked in [1, 2] {
        quorum.wait_for_status(asked, "member 3 to be missed", |status| {
            status.members_that("does not answer") == [3] && status.members_that("follows").len() == 1
        });
    }

    second.signal(libc::SIGSTOP);
    let status = quorum.wait_for_status(1, "the loss of the majority", |status| {
        status.members_that("does not answer") == [2, 3] && status.members_that("has no leader") == [1]
    });
    assert!(status.0.contains("thalweg quorum restore"), "{status:?}");

    let port = format!("-Drest.port={}", quorum.ports[2]);
    let id = "-Dhigh-availability.raft.member=7";
    let _stranger =
        quorum.site.start("stranger", &["jobmanager", &port, id, "-Dhigh-availability.raft.dir=m7"]);
    quorum
        .wait_for_status(1, "the stranger", |status| status.members_that("belongs to another quorum") == [3]);
}

#[test]
fn a_member_that_has_lost_its_directory_catches_up_without_harming_the_leader() {
    let quorum = Quorum::new();
    let mut members = Vec::from(quorum.start_three());
    let follower = quorum.wait_until_level(1, 3).members_that("follows")[0];
    drop(members.remove(follower - 1));
    let _emptied = quorum.start(follower, "empty", &[]);
    quorum.wait_until_level(follower, 3);
}

#[test]
fn a_learner_is_shown_and_removed() {
    let quorum = Quorum::new();
    let founder = quorum.start(1, "m1", &[1]);
    founder.wait_for_output(" ready ");
    let second = format!("2@{}", quorum.address(2));
    let adding = quorum.site.start("add", &["quorum", "add", &second, "-m", &quorum.address(1)]);
    quorum.wait_for_status(1, "a learner", |status| {
        status.members_that("does not answer, and has no vote") == [2]
    });
    // A leader that restarts no longer waits to promote it. The schedule proves that the log is synced.
    quorum.succeed(&["schedule", "add", "daily", "script.sql", "--cron", "@daily"]);
    drop((adding, founder));
    let _members = [quorum.start(1, "m1", &[1]), quorum.start(2, "m2", &[])];
    quorum.wait_for_status(1, "it to answer", |status| status.members_that("learns") == [2]);

    let status = quorum.succeed(&["quorum", "remove", "2"]);
    assert!(status.contains(&quorum.address(1)) && !status.contains(&quorum.address(2)), "{status}");
}

#[test]
fn adding_a_member_again_moves_it() {
    let mut quorum = Quorum::new();
    let [_first, _second, third] = quorum.start_three();
    let (all, old_address) = (quorum.all(), quorum.address(3));
    quorum.ports[2] = free_port();
    let moved = format!("3@{}", quorum.address(3));
    let add = ["quorum", "add", &moved, "-m", &all];
    let successor = quorum.start(3, "new3", &[]);
    successor.wait_for_output(" ready ");
    quorum.refuse(&add, "member 3 ");
    quorum.refuse(&["quorum", "add", &format!("4@{}", quorum.address(3)), "-m", &all], "is member 3");

    drop((third, successor));
    quorum.refuse(&add, "no JobManager answers at");
    let _successor = quorum.grow(3, "new3");
    let status = quorum.wait_until_level(1, 3);
    assert!(status.0.contains(&quorum.address(3)) && !status.0.contains(&old_address), "{status:?}");
}

#[test]
fn a_restored_quorum_locks_the_old_members_out_and_grows_again() {
    let quorum = Quorum::new();
    let [first, second, third] = quorum.start_three();
    let _worker = quorum.site.start_server("worker", &["worker", "-m", &quorum.all()]);
    quorum.refuse(&["quorum", "restore", "m1", "--yes"], "a JobManager uses `m1`");
    quorum.refuse(&["quorum", "restore", "nothing", "--yes"], "holds no quorum's log");
    assert!(!quorum.site.path("nothing").exists());

    drop(first);
    quorum.copy("m1", "backup");
    quorum.refuse(&["quorum", "restore", "backup", "--yes"], "of the old quorum still answers");
    // The old quorum goes on, so its log and the worker's term get ahead of the backup.
    let first = quorum.start(1, "m1", &[1, 2, 3]);
    drop(second);
    quorum.succeed(&["schedule", "add", "later", "script.sql", "--cron", "@daily", "--replace"]);
    quorum.succeed(&["run", "script.sql"]);
    drop((first, third));

    quorum.refuse(&["quorum", "restore", "backup"], "nothing was changed");
    let restored = quorum.site.stdout(&["quorum", "restore", "backup", "--yes"]);
    assert!(restored.contains(&format!("1@{} is the only member", quorum.address(1))), "{restored}");
    let first = quorum.start(1, "backup", &[1, 2, 3]);
    first.wait_for_output(" ready ");
    quorum.succeed(&["run", "script.sql"]);

    // Together these two are a majority of the old quorum.
    for old in [quorum.start(2, "m2", &[1, 2, 3]), quorum.start(3, "m3", &[1, 2, 3])] {
        let (code, output) = old.wait();
        assert!(code == Some(1) && output.contains("was replaced by the one restored at"), "{output}");
    }
    let _members = [quorum.grow(2, "new2"), quorum.grow(3, "new3")];
    quorum.wait_until_level(1, 3);
    drop(first);
    let schedules = quorum.succeed(&["schedule", "list"]);
    assert!(schedules.contains("daily") && !schedules.contains("later"), "{schedules}");

    // An old member stays out while the one that replaced it is down.
    let (code, output) =
        quorum.site.start("old", &["jobmanager", "-Drest.port=0", "-Dhigh-availability.raft.dir=m2"]).wait();
    assert!(code == Some(1) && output.contains("was replaced by the one restored at"), "{output}");
}

#[test]
fn a_copy_that_lists_only_itself_is_restored_once_the_others_are_gone() {
    let quorum = Quorum::new();
    let [first, second, third] = quorum.start_three();
    drop(first);
    quorum.copy("m1", "copy");
    let (code, output) = quorum.start(1, "copy", &[1]).wait();
    assert!(
        code == Some(1) && output.contains("still answers") && output.contains("quorum restore"),
        "{output}"
    );

    drop((second, third));
    // A shorter list alone restores nothing.
    quorum.start(1, "m1", &[1]).wait_for_output("run `thalweg quorum restore`");

    let restored = quorum.start(1, "copy", &[1]);
    restored.wait_for_output("restored the quorum with this member alone");
    assert!(quorum.succeed(&["schedule", "list"]).contains("daily"));
}

#[test]
fn the_founder_of_a_grown_quorum_never_leads_alone_even_on_another_disk() {
    let quorum = Quorum::new();
    let founder = quorum.start(1, "m1", &[1]);
    let others = [quorum.grow(2, "m2"), quorum.grow(3, "m3")];
    quorum.wait_until_level(1, 3);
    drop((founder, others));
    quorum.copy("m1", "moved");
    let founder = quorum.start(1, "moved", &[1]);
    founder.wait_for_output("run `thalweg quorum restore`");
    let refused = quorum.site.run(&["list", "-m", &quorum.address(1)]);
    assert!(refused.code == 1 && refused.stderr.contains("thalweg quorum restore"), "{}", refused.stderr);

    let _others = [quorum.start(2, "m2", &[]), quorum.start(3, "m3", &[])];
    quorum.wait_until_level(1, 3);
}

/// Adds a schedule to the site's JobManager, and returns all that the command says.
fn add_schedule(site: &Site, arguments: &[&str]) -> String {
    site.write("script.sql", SCRIPT);
    let added =
        site.run(&[&["schedule", "add", "daily", "script.sql", "--cron", "@daily"], arguments].concat());
    assert_eq!(added.code, 0, "{}", added.stderr);
    added.stdout + &added.stderr
}

#[test]
fn a_job_manager_alone_keeps_its_schedules_in_a_private_directory_of_its_port() {
    let site = Site::for_cluster();
    let job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let said = add_schedule(&site, &[]);
    assert!(said.contains("is stored. ") && !said.contains("restart"), "{said}");
    let entries = fs::read_dir(site.path("home/.local/state/thalweg")).unwrap().map(Result::unwrap);
    let folders: Vec<_> = entries.filter(|entry| entry.path().is_dir()).collect();
    assert_eq!(folders.len(), 1);
    assert_eq!(folders[0].metadata().unwrap().permissions().mode() & 0o777, 0o700);

    drop(job_manager);
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    assert!(site.stdout(&["schedule", "list"]).contains("daily"));

    let other_port = format!("-Drest.port={}", free_port());
    let _other = site.start_server("other", &["jobmanager", &other_port]);
    assert_eq!(site.stdout(&["schedule", "list", &other_port]), "");
}

#[test]
fn adding_a_schedule_warns_once_of_a_misspelled_option() {
    let site = Site::for_cluster();
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let said = add_schedule(&site, &["-Dparallelism.defalt=2"]);
    assert_eq!(said.matches("unknown option `parallelism.defalt`").count(), 1, "{said}");
}

#[test]
fn a_job_manager_without_a_directory_says_that_it_loses_a_schedule() {
    let members = "-Dhigh-availability.raft.members=1@127.0.0.1:1";
    for (option, has_home) in [
        ("-Dhigh-availability.type=none", true),
        ("-Drest.port=0", true),
        (members, true),
        ("--workers=0", false),
    ] {
        let site = Site::for_cluster();
        if !has_home {
            site.write("home/.local", "a file");
        }
        let job_manager = site.start_server("jobmanager", &["jobmanager", option]);
        let output = wait_until("the address", || job_manager.output(), |output| output.ends_with('\n'));
        let address = output.lines().find_map(|line| line.strip_prefix("JobManager ready at ")).unwrap();
        let said = add_schedule(&site, &["-m", address]);
        assert!(said.contains("is lost at its next restart"), "{option}: {said}");
        assert!(!site.path("home/.local/state").exists(), "{option}");
    }
}

#[test]
fn flags_may_stand_before_a_subcommand() {
    let site = Site::new();
    let port = free_port();
    let _job_manager = site.start_server("jobmanager", &["jobmanager", &format!("-Drest.port={port}")]);
    let address = format!("127.0.0.1:{port}");
    add_schedule(&site, &["-m", &address]);
    site.stdout(&["token", "-m", &address, "create", "--role", "read", "--name", "list"]);
    for (arguments, expected) in [
        (&["schedule", "-m", &address, "list"][..], "daily"),
        (&["schedule", "--jobmanager", &address, "show", "daily"], "@daily"),
        (&["-m", &address, "schedule", "list"], "daily"),
        (&["quorum", "--log-level", "error", "-D", &format!("rest.port={port}"), "status"], "leads"),
        (&["token", &format!("-m{address}"), "revoke", "list"], "Token list is revoked"),
    ] {
        let stdout = site.stdout(arguments);
        assert!(stdout.contains(expected), "{arguments:?}: {stdout}");
    }
}

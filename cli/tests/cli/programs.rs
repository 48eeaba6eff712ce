//! The command line of a program, with the example `totals`: in its own process and on a session cluster.

use std::{collections::BTreeSet, fs, path::PathBuf, process::Command};

use ::thalweg::remote::Method;
use serde_json::json;
use tempfile::TempDir;
use thalweg_graph::BUILD_ID;

use crate::{
    executables::Caller,
    jobs::{job_ids, submit},
    site::{Process, Site, wait_until},
    thalweg::{Captured, binary, capture},
};

const FILES: [&str; 4] = ["-P", "input=in", "-P", "output=out"];
const WATCH: [&str; 2] = ["-P", "watch=true"];

/// The examples' executable under the name `totals`, and a site to run it in.
struct Totals {
    site: Site,
    folder: TempDir,
}

impl Totals {
    fn new() -> Self {
        let examples = binary().with_file_name("thalweg-examples");
        // A hard link costs nothing, and a symbolic one would not change the name under which it is uploaded.
        let folder = tempfile::tempdir_in(examples.parent().unwrap()).unwrap();
        fs::hard_link(examples, folder.path().join("totals")).unwrap();
        let totals = Self { site: Site::for_cluster(), folder };
        totals.pay("first", "a,1\nb,10\n");
        totals
    }

    fn command(&self, arguments: &[&[&str]]) -> Command {
        self.site.command_of(&self.folder.path().join("totals"), &arguments.concat())
    }

    fn run(&self, arguments: &[&[&str]]) -> Captured {
        capture(self.command(arguments).output().unwrap())
    }

    fn succeed(&self, arguments: &[&[&str]]) -> Captured {
        let output = self.run(arguments);
        assert_eq!(output.code, 0, "{arguments:?}:\n{}{}", output.stdout, output.stderr);
        output
    }

    fn fail(&self, arguments: &[&[&str]], code: i32, reason: &str) -> String {
        let Captured { code: found, stderr, .. } = self.run(arguments);
        assert!(found == code && stderr.contains(reason), "{arguments:?} ended with {found}: {stderr}");
        stderr
    }

    /// Adds an input file, which a stream must not see before it is whole.
    fn pay(&self, file: &str, rows: &str) {
        self.site.write("in/.draft", rows);
        fs::rename(self.site.path("in/.draft"), self.site.path("in").join(file)).unwrap();
    }

    /// Waits until the committed files of a directory have exactly these rows.
    fn wait_for(&self, folder: &str, expected: &[&str]) {
        let rows = || {
            let files = fs::read_dir(self.site.path(folder)).into_iter().flatten().flatten();
            let files = files.filter(|file| !file.file_name().to_string_lossy().starts_with(['.', '_']));
            let text: String = files.map(|file| fs::read_to_string(file.path()).unwrap()).collect();
            let mut rows: Vec<_> = text.lines().map(str::to_owned).collect();
            rows.sort();
            rows
        };
        wait_until("the totals", rows, |rows| rows == expected);
    }
}

#[test]
fn a_program_runs_in_its_own_process_and_reports_what_is_wrong() {
    let totals = Totals::new();
    let help = totals.succeed(&[&["--help"]]).stdout;
    assert!(
        help.contains("program `totals`") && help.contains("\n  explain") && !help.contains("\n  sql"),
        "{help}"
    );
    assert!(totals.succeed(&[&["--version"]]).stdout.contains(BUILD_ID));
    assert!(totals.succeed(&[&["script"], &FILES]).stdout.contains("EXECUTE STATEMENT SET"));
    assert!(totals.succeed(&[&["explain"], &FILES]).stdout.contains("reduce"));
    assert!(!totals.site.path("out").exists());

    let finished = totals.succeed(&[&["run", "-p", "3"], &FILES]);
    assert!(finished.stdout.is_empty() && finished.stderr.contains("has finished"), "{}", finished.stderr);
    totals.wait_for("out", &["a,1", "b,10"]);

    totals.fail(&[&["run"]], 1, "pass `-P input=VALUE`");
    totals.fail(&[&["run", "job.sql"], &FILES], 2, "a program takes no script");
    totals.fail(&[&["run", "-d"], &FILES], 1, "`-d` needs a cluster");
    totals.pay("broken", "a,many\n");
    let failed = totals.fail(&[&["run", "-t", "local"], &FILES], 1, "Program `totals` has failed");
    assert!(failed.contains("in/broken"), "{failed}");
    assert!(totals.site.run(&["explain"]).stderr.contains("only a program has `explain`"));
}

#[test]
fn a_cluster_without_the_right_or_of_another_build_refuses_a_program() {
    let totals = Totals::new();
    let _job_manager = totals.site.start_server("jobmanager", &["jobmanager"]);
    let refusal =
        totals.fail(&[&["run", "-m", &totals.site.address()], &FILES], 1, "`security.user-code.enabled`");
    assert!(!refusal.contains("uploading"), "{refusal}");

    let script = totals.succeed(&[&["script"], &FILES]).stdout;
    totals.site.write("old.sql", &script.replace(BUILD_ID, "0.0.1+old"));
    let refusal = totals.site.run(&["run", "old.sql"]).stderr;
    assert!(refusal.contains("0.0.1+old") && refusal.contains(BUILD_ID), "{refusal}");
}

/// This is one test, because the upload takes seconds.
#[test]
fn an_uploaded_program_runs_in_child_processes_of_a_session() {
    let totals = Totals::new();
    totals.site.configure("security.user-code.enabled: true");
    let _job_manager = totals.site.start_server("jobmanager", &["jobmanager"]);
    let worker = totals.site.start_server("worker", &["worker", "--slots", "4"]);
    let address = totals.site.address();
    let run = ["run", "-d", "-m", &address, "-p", "1", "-Drestart-strategy.type=none"];

    let submitted = totals.succeed(&[&run, &FILES, &WATCH]);
    assert!(submitted.stderr.contains("uploading `totals`"), "{}", submitted.stderr);
    let job = &job_ids(&submitted.stdout)[0];
    totals.wait_for("out", &["a,1", "b,10"]);
    assert!(totals.site.stdout(&["list"]).contains(&format!("{job} : totals (RUNNING)")));
    let caller = Caller::new(&totals.site);
    let artifact = format!("/jars/{}", caller.listed("id")[0]);
    assert!(caller.ask(Method::DELETE, &artifact, None).unwrap_err().contains(job));

    runs_by_rest_and_on_a_schedule(&totals, &caller, &artifact);

    totals.succeed(&[&["rescale", "-p", "2", job]]);
    totals.pay("second", "a,2\nb,20\n");
    totals.wait_for("out", &["a,1", "a,3", "b,10", "b,30"]);
    let savepoint = totals.succeed(&[&["savepoint", job]]).stdout;
    let savepoint = savepoint.split_whitespace().find(|word| word.starts_with("file:")).unwrap();

    a_crash_fails_only_its_job(&totals, &caller, &worker, job);
    resumes_in_its_own_process(&totals, savepoint);
}

fn runs_by_rest_and_on_a_schedule(totals: &Totals, caller: &Caller, artifact: &str) {
    let run = |arguments| {
        caller.ask(Method::POST, &format!("{artifact}/run"), Some(&json!({ "programArgs": arguments })))
    };
    let refusal = run("--input in").unwrap_err();
    assert!(refusal.contains("needs the parameter `output`"), "{refusal}");
    run("--input in output=by-rest").unwrap();
    totals.wait_for("by-rest", &["a,1", "b,10"]);

    let add = ["schedule", "add", "nightly", "--cron", "@yearly", "-P", "input=in", "-P", "output=nightly"];
    let added = totals.succeed(&[&add]).stderr;
    assert!(!added.contains("uploading"), "{added}");
    totals.site.stdout(&["schedule", "trigger", "nightly"]);
    totals.wait_for("nightly", &["a,1", "b,10"]);
}

fn a_crash_fails_only_its_job(totals: &Totals, caller: &Caller, worker: &Process, job: &str) {
    let other = submit(&totals.site, "INSERT INTO nowhere SELECT * FROM numbers");
    let details = |job: &str| caller.ask(Method::GET, &format!("/jobs/{job}"), None).unwrap();
    wait_until("the other job", || details(&other), |details| details["state"] == "RUNNING");
    let child = *children(worker).first().expect("the program runs in a child process");
    // SAFETY: the call only sends a signal, to a child of the worker that this test has started.
    unsafe { libc::kill(child, libc::SIGKILL) };
    let failed = wait_until("the failure", || details(job), |details| details["state"] == "FAILED");
    assert!(failed["failure"].to_string().contains("SIGKILL"), "{failed}");
    wait_until("the end of the other children", || children(worker), BTreeSet::is_empty);
    let other = details(&other);
    assert_eq!(json!([other["state"], other["restarts"]]), json!(["RUNNING", 0]));
}

fn resumes_in_its_own_process(totals: &Totals, savepoint: &str) {
    let upgrade = totals.succeed(&[&["explain", "--upgrade", savepoint], &FILES, &WATCH]).stdout;
    assert!(upgrade.contains("totals") && upgrade.lines().all(|line| line.starts_with("kept")), "{upgrade}");
    totals.pay("third", "a,4\n");
    let local = totals.site.spawn("local", totals.command(&[&["run", "-s", savepoint], &FILES, &WATCH]));
    totals.wait_for("out", &["a,1", "a,3", "a,7", "b,10", "b,30"]);
    local.signal(libc::SIGINT);
    let (code, output) = local.wait();
    assert!(code == Some(130) && output.contains("ended as CANCELED"), "{code:?}: {output}");
}

fn children(process: &Process) -> BTreeSet<libc::pid_t> {
    let parent = format!("\nPPid:\t{}\n", process.id());
    let is_child = |folder: &PathBuf| {
        fs::read_to_string(folder.join("status")).is_ok_and(|status| status.contains(&parent))
    };
    let folders = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path()).filter(is_child);
    folders.filter_map(|folder| folder.file_name()?.to_str()?.parse().ok()).collect()
}

#[test]
fn the_functions_of_an_uploaded_program_run_in_child_processes() {
    let Totals { site, folder } = Totals::new();
    let executable = folder.path().join("functions");
    fs::rename(folder.path().join("totals"), &executable).unwrap();
    site.configure("security.user-code.enabled: true");
    let [_job_manager, worker] = ["jobmanager", "worker"].map(|name| site.start_server(name, &[name]));
    let ran = capture(site.command_of(&executable, &["run", "-m", &site.address()]).output().unwrap());
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    worker.wait_for_output("+I[noitseuq]");
}

#[test]
fn code_that_goes_wrong_gives_one_error_and_leaves_the_worker_running() {
    let Totals { site, folder } = Totals::new();
    let executable = folder.path().join("faults");
    fs::rename(folder.path().join("totals"), &executable).unwrap();
    site.configure("security.user-code.enabled: true");
    let [_job_manager, worker] = ["jobmanager", "worker"].map(|name| site.start_server(name, &[name]));
    let run = |fault: &str, limit: &str| {
        let (address, fault) = (site.address(), format!("-Pfault={fault}"));
        let arguments = ["run", "-m", &address, "-p", "1", "-Drestart-strategy.type=none", &fault, limit];
        capture(site.command_of(&executable, &arguments).output().unwrap())
    };
    for (fault, limit, reason) in [
        ("panic", "-Duser-code.timeout=1min", "this is wrong"),
        ("loop", "-Duser-code.timeout=2s", "`user-code.timeout`"),
        ("leak", "-Duser-code.memory.size=400mb", "`user-code.memory.size`"),
    ] {
        let Captured { code, stderr, .. } = run(fault, limit);
        let parts = [reason, "`faulty`", "faults.rs:", "(3)"];
        assert!(code == 1 && parts.iter().all(|part| stderr.contains(part)), "{fault}: {stderr}");
    }
    let printed = run("print", "-Duser-code.timeout=1min");
    assert_eq!(printed.code, 0, "{}", printed.stderr);
    worker.wait_for_output("+I[3]");
    assert!(worker.output().contains("line 0 of") && !worker.output().contains("line 199999 of"));
}

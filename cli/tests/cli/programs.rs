//! The command line of a program, with the example `totals`: in its own process and on a session cluster.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use ::thalweg::remote::Method;
use serde_json::{Value, json};
use thalweg_graph::{BUILD_ID, program_protocol};

use crate::{
    executables::Caller,
    jobs::submit,
    site::{Process, Site, wait_until},
    thalweg::{Captured, binary, capture},
};

const FILES: [&str; 4] = ["-P", "input=in", "-P", "output=out"];
const WATCH: [&str; 2] = ["-P", "watch=true"];

/// A site with the example `totals`.
struct Totals {
    site: Site,
}

/// Compiles a launcher that runs the example `name`. Uploading the examples' own executable would take seconds,
/// so the suite `yarn` does that.
fn compile_launcher(site: &Site, name: &str) {
    let examples = json!(binary().with_file_name("thalweg-examples"));
    let main = format!("int main(int count, char **words) {{ return execv({examples}, words); }}");
    site.write("launcher.c", &format!("#include <unistd.h>\n{main}\n"));
    let compiled = capture(site.command_of(Path::new("cc"), &["-o", name, "launcher.c"]).output().unwrap());
    assert_eq!(compiled.code, 0, "{}", compiled.stderr);
}

/// A session cluster that has one uploaded example.
struct Session<'a> {
    caller: Caller<'a>,
    /// The example's path in the REST API.
    artifact: String,
    worker: Process,
    _job_manager: Process,
}

impl<'a> Session<'a> {
    fn start(site: &'a Site, example: &str) -> Self {
        site.configure("security.user-code.enabled: true");
        let job_manager = site.start_server("jobmanager", &["jobmanager"]);
        let (worker, caller) = (site.start_server("worker", &["worker", "--slots", "4"]), Caller::new(site));
        caller.upload_as_client(&site.path(example)).unwrap();
        let artifact = format!("/jars/{}", caller.listed("id")[0]);
        Self { caller, artifact, worker, _job_manager: job_manager }
    }

    /// Returns the id of the job.
    fn run(&self, arguments: &str, options: &Value) -> Result<String, String> {
        let body = json!({ "programArgs": arguments, "parallelism": 1, "flinkConfiguration": options });
        let started = self.caller.ask(Method::POST, &format!("{}/run", self.artifact), Some(&body))?;
        Ok(started["jobid"].as_str().unwrap().to_owned())
    }

    fn details(&self, job: &str) -> Value {
        self.caller.ask(Method::GET, &format!("/jobs/{job}"), None).unwrap()
    }

    /// Returns the highest value of a metric in any of the job's subtasks, or 0.
    fn highest(&self, job: &str, metric: &str) -> f64 {
        let of_vertex = |vertex: &Value| {
            let path =
                format!("/jobs/{job}/vertices/{}/subtasks/metrics?get={metric}", vertex["id"].as_str()?);
            self.caller.ask(Method::GET, &path, None).unwrap()[0]["max"].as_f64()
        };
        self.details(job)["vertices"].as_array().unwrap().iter().filter_map(of_vertex).fold(0.0, f64::max)
    }

    fn wait_for(&self, job: &str, state: &str) -> Value {
        wait_until(state, || self.details(job), |details| details["state"] == state)
    }
}

impl Totals {
    fn new() -> Self {
        let totals = Self { site: Site::for_cluster() };
        compile_launcher(&totals.site, "totals");
        totals.pay("first", "a,1\nb,10\n");
        totals
    }

    fn command(&self, arguments: &[&[&str]]) -> Command {
        self.site.command_of(&self.site.path("totals"), &arguments.concat())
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
fn a_cluster_without_the_right_or_with_an_older_protocol_refuses_a_program() {
    let totals = Totals::new();
    let _job_manager = totals.site.start_server("jobmanager", &["jobmanager"]);
    let refusal =
        totals.fail(&[&["run", "-m", &totals.site.address()], &FILES], 1, "`security.user-code.enabled`");
    assert!(!refusal.contains("uploading"), "{refusal}");

    let script = totals.succeed(&[&["script"], &FILES]).stdout;
    totals.site.write("new.sql", &script.replace(&protocol_option(), "'protocol' = '999'"));
    let refusal = totals.site.run(&["run", "new.sql"]).stderr;
    assert!(refusal.contains("needs protocol version 999"), "{refusal}");
}

fn protocol_option() -> String {
    format!("'protocol' = '{}'", program_protocol::VERSION)
}

#[test]
fn the_script_of_an_earlier_build_is_planned() {
    let totals = Totals::new();
    let script = totals.succeed(&[&["script"], &FILES]).stdout;
    assert!(script.contains(&protocol_option()), "{script}");
    let old = script.replace(&protocol_option(), "'build' = '0.1.0+encoding-62629b61'");
    totals.site.write("old.sql", &old.replace("EXECUTE STATEMENT SET", "EXPLAIN STATEMENT SET"));
    let explained = totals.site.run(&[&["sql", "-f", "old.sql"], &FILES[..]].concat());
    assert!(explained.stdout.contains("Program"), "{}", explained.stderr);
}

#[test]
fn an_uploaded_program_runs_in_child_processes_of_a_session() {
    let totals = Totals::new();
    let session = Session::start(&totals.site, "totals");
    let options = json!({ "restart-strategy.type": "none" });
    let refusal = session.run("--input in", &options).unwrap_err();
    assert!(refusal.contains("needs the parameter `output`"), "{refusal}");
    session.run("--input in output=batch", &options).unwrap();
    totals.wait_for("batch", &["a,1", "b,10"]);

    let job = &session.run("input=in output=out watch=true", &options).unwrap();
    totals.wait_for("out", &["a,1", "b,10"]);
    assert!(totals.site.stdout(&["list"]).contains(&format!("{job} : totals (RUNNING)")));
    assert!(session.caller.ask(Method::DELETE, &session.artifact, None).unwrap_err().contains(job));

    totals.succeed(&[&["rescale", "-p", "2", job]]);
    totals.pay("second", "a,2\nb,20\n");
    totals.wait_for("out", &["a,1", "a,3", "b,10", "b,30"]);
    let savepoint = totals.succeed(&[&["savepoint", job]]).stdout;
    let savepoint = savepoint.split_whitespace().find(|word| word.starts_with("file:")).unwrap();

    a_crash_fails_only_its_job(&totals.site, &session, job);
    resumes_in_its_own_process(&totals, savepoint);
}

fn a_crash_fails_only_its_job(site: &Site, session: &Session, job: &str) {
    let other = submit(site, "INSERT INTO nowhere SELECT * FROM numbers");
    session.wait_for(&other, "RUNNING");
    let child = *children(&session.worker).first().expect("the program runs in a child process");
    // SAFETY: the call only sends a signal, to a child of the worker that this test has started.
    unsafe { libc::kill(child, libc::SIGKILL) };
    let failed = session.wait_for(job, "FAILED");
    assert!(failed["failure"].to_string().contains("SIGKILL"), "{failed}");
    wait_until("the end of the other children", || children(&session.worker), BTreeSet::is_empty);
    let other = session.details(&other);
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
    let site = Site::for_cluster();
    compile_launcher(&site, "functions");
    let session = Session::start(&site, "functions");
    session.wait_for(&session.run("", &json!({})).unwrap(), "FINISHED");
    session.worker.wait_for_output("+I[noitseuq]");
}

#[test]
fn the_supersteps_of_an_uploaded_program_run_in_child_processes() {
    let site = Site::for_cluster();
    compile_launcher(&site, "ranks");
    let session = Session::start(&site, "ranks");
    let run = format!("{}/run", session.artifact);
    let started = session.caller.ask(Method::POST, &run, Some(&json!({ "parallelism": 3 }))).unwrap();
    session.wait_for(started["jobid"].as_str().unwrap(), "FINISHED");
    for rank in ["+I[blog, 0.1919]", "+I[cart, 0.3428]", "+I[home, 0.1919]", "+I[shop, 0.2734]"] {
        session.worker.wait_for_output(rank);
    }
}

#[test]
fn supersteps_go_on_from_a_stored_round_after_a_kill() {
    const VERTICES: usize = 2000;
    let site = Site::for_cluster();
    // Heartbeats carry the round.
    site.configure("heartbeat.interval: 20 ms");
    compile_launcher(&site, "hops");
    let session = Session::start(&site, "hops");
    let options = json!({
        "execution.checkpointing.dir": site.path("checkpoints"),
        "execution.iteration.checkpoint-interval": "0 ms",
    });
    let body = json!({ "programArgs": format!("vertices={VERTICES}"), "parallelism": 2, "flinkConfiguration": options });
    let started =
        session.caller.ask(Method::POST, &format!("{}/run", session.artifact), Some(&body)).unwrap();
    let job = started["jobid"].as_str().unwrap();
    wait_until("a stored round", || session.highest(job, "iterationRound"), |round| *round >= 2.0);
    session.worker.signal(libc::SIGKILL);

    let worker = site.start_server("second worker", &["worker", "--slots", "4"]);
    // Every round waits for the disk, so on a busy machine all of them take longer than one timeout.
    for goal in [500.0, 1000.0, 1500.0] {
        wait_until("further rounds", || session.highest(job, "iterationRound"), |round| *round >= goal);
    }
    session.wait_for(job, "FINISHED");
    assert!(session.highest(job, "iterationFirstRound") > 1.0);
    let printed =
        wait_until("all vertices", || worker.output(), |text| text.matches("+I[").count() == VERTICES);
    assert!((0..VERTICES).all(|vertex| printed.contains(&format!("+I[{vertex}, {vertex}]"))), "{printed}");
}

#[test]
fn code_that_goes_wrong_gives_one_error_and_leaves_the_worker_running() {
    let site = Site::for_cluster();
    compile_launcher(&site, "faults");
    let session = Session::start(&site, "faults");
    for (fault, options, reason, restarts) in [
        ("panic", json!({}), "this is wrong (again after a restart)", 1),
        (
            "loop",
            json!({ "user-code.timeout": "2s", "restart-strategy.type": "none" }),
            "`user-code.timeout`",
            0,
        ),
        ("leak", json!({ "user-code.memory.size": "400mb" }), "`user-code.memory.size`", 0),
    ] {
        let failed = session.wait_for(&session.run(&format!("fault={fault}"), &options).unwrap(), "FAILED");
        let (failure, parts) = (failed["failure"].to_string(), [reason, "`faulty`", "faults.rs:", "(3)"]);
        assert!(parts.iter().all(|part| failure.contains(part)), "{fault}: {failure}");
        assert_eq!(failed["restarts"], restarts, "{fault}");
    }
    session.wait_for(&session.run("fault=print", &json!({})).unwrap(), "FINISHED");
    let output = session.worker.wait_for_output("+I[3]");
    assert!(output.contains("line 0 of") && !output.contains("line 199999 of"));
}

//! Tests Python functions with a real Python: bad code, dependencies, pickles and clusters. Their results are
//! tested by `integration/python_functions/results.slt`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use thalweg::{Client, Execution};
use thalweg_graph::Options;
use thalweg_integration::{
    binary::binary,
    cache, checkout,
    expect::{assert_contains, failure, text},
    processes::{Cluster, ClusterConfig},
    wait,
};
use thalweg_sql::Session;

const ROWS: &str = "(VALUES (1), (2), (3), (4)) AS t (n)";

fn python() -> PathBuf {
    cache::folder().join("python-tools/bin/python")
}

fn options() -> Options {
    let (python, faulty) = (python(), checkout::integration("python_functions/faulty.py"));
    let options =
        [("python.executable", python.to_str().unwrap()), ("python.files", faulty.to_str().unwrap())];
    options.into_iter().chain([("restart-strategy.type", "none")]).collect()
}

async fn cluster(runs_user_code: bool) -> (Cluster, Client) {
    let right = Options::from_iter([("security.user-code.enabled", runs_user_code.to_string().as_str())]);
    let cluster =
        Cluster::start(ClusterConfig { options: right, ..ClusterConfig::new(binary(), 1, 2) }).await.unwrap();
    let client = Client::remote(&cluster.address, options()).await.unwrap();
    (cluster, client)
}

fn create(name: &str) -> String {
    format!("CREATE OR REPLACE FUNCTION f AS 'faulty.{name}' LANGUAGE PYTHON;")
}

fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_code_gives_one_error_with_the_row_and_leaves_the_cluster_running() {
    let (cluster, mut client) = cluster(true).await;
    let at_row = "function `f` failed for the arguments (3): ";
    for (name, setting, reason) in [
        ("raises", "", "ZeroDivisionError: division by zero (faulty.py, line 15)"),
        ("awaits", "", "ZeroDivisionError"),
        ("divides", "", "ArrowInvalid: divide by zero"),
        ("Fails", "", "ZeroDivisionError"),
        ("crashes", "", "its process ended (signal: 11"),
        ("loops", "SET 'user-code.timeout' = '3 s';", "it did not return within 3 s"),
        ("leaks", "SET 'user-code.memory.size' = '200mb';", "its process used more than 200 MB"),
        ("fraction", "", "it returned the float 1.5, not BIGINT"),
        ("overflows", "", "it returned the int 300, not TINYINT"),
        ("no_list", "", "it returned the str 'abc', not ARRAY<STRING>"),
    ] {
        let error =
            failure(&mut client, &format!("RESET; {} {setting} SELECT f(n) FROM {ROWS}", create(name))).await;
        assert_contains(&error, &[&format!("{at_row}{reason}")]);
    }
    for (name, query, reason) in [
        (
            "too_wide",
            "SELECT * FROM ROWS, LATERAL TABLE(f(n))",
            "(3): it returned the list [(3, 3, 3)], not rows of",
        ),
        (
            "too_few",
            "SELECT f(n) FROM (VALUES (1)) AS t (n)",
            "function `f` failed: it returned 0 values for 1 rows",
        ),
        (
            "texts",
            "SELECT f(n) FROM ROWS",
            "function `f` failed: it returned a column of string, which is not BIGINT",
        ),
        ("pandas_texts", "SELECT f(n) FROM ROWS", "string, which is not BIGINT"),
    ] {
        let error = failure(&mut client, &format!("{} {}", create(name), query.replace("ROWS", ROWS))).await;
        assert_contains(&error, &[reason]);
    }
    let sum = client.sql(&format!("{} SELECT SUM(f(n)) FROM {ROWS}", create("prints"))).await.unwrap();
    assert_eq!(text(&sum), "10");
    let logs = cluster.with_workers(|workers| fs::read_to_string(&workers[0].log).unwrap());
    assert_contains(&logs, &["printed: the last words", "prints more than 100 lines a minute"]);
    assert!(logs.matches("noisenoise").count() < 5_000, "of 80,000 lines, only a few hundred are logged");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exception_gets_one_restart_and_a_leak_none() {
    let mut client = Client::embedded(options()).await.unwrap();
    let settings =
        "SET 'restart-strategy.type' = 'fixed-delay'; SET 'restart-strategy.fixed-delay.attempts' = '5';
                    SET 'user-code.memory.size' = '200mb';";
    for (name, end) in [
        ("raises", "(faulty.py, line 15) (again after a restart)"),
        ("leaks", "raise `user-code.memory.size`"),
    ] {
        let error =
            failure(&mut client, &format!("{settings} {} SELECT f(n) FROM {ROWS}", create(name))).await;
        assert!(error.contains("`f` failed for the arguments (3)") && error.ends_with(end), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_aggregate_has_more_groups_than_one_call_takes() {
    let mut client = Client::embedded(options()).await.unwrap();
    let script = format!(
        "SET 'parallelism.default' = '1'; {}
         CREATE TABLE t (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '4', 'fields.n.end' = '20003');
         SELECT COUNT(*), SUM(c) FROM (SELECT f(n) AS c FROM t GROUP BY n)",
        create("Fails")
    );
    assert_eq!(text(&client.sql(&script).await.unwrap()), "20000,20000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_function_that_cannot_be_loaded_is_refused_when_it_is_created() {
    let mut client = Client::embedded(options()).await.unwrap();
    let unloadable = checkout::integration("python_functions/unloadable.py");
    let with_unloadable = format!("SET 'python.files' = '{}';", unloadable.display());
    for (setting, identifier, reason) in [
        ("", "absent.f", "has no module `absent`: install it, add its file to `python.files`"),
        ("", "faulty.absent", "module `faulty` has no function `absent`"),
        (&with_unloadable, "unloadable.f", "NameError: name 'absent' is not defined (unloadable.py, line 3)"),
        ("", "faulty", "is not of the form `module.function`"),
        ("", "faulty.untyped", "`untyped` has no annotation: give the decorator result_type"),
        ("", "pickle:2.7:AAAA", "it was pickled by Python 2.7"),
        ("SET 'python.files' = '/absent/f.py';", "f.f", "/absent/f.py"),
        (
            "SET 'python.executable' = 'absent-python';",
            "faulty.raises",
            "install Python 3 with pyarrow, or set",
        ),
    ] {
        let create = format!("RESET; {setting} CREATE FUNCTION f AS '{identifier}' LANGUAGE PYTHON");
        assert_contains(&failure(&mut client, &create).await, &["cannot load function `f`: ", reason]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_runs_no_function_without_the_right() {
    let (cluster, mut client) = cluster(false).await;
    let script = format!("{} SELECT f(1);", create("raises"));
    assert_contains(&failure(&mut client, &script).await, &["function `f`", "`security.user-code.enabled`"]);
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("job.sql"), &script).unwrap();
    let run = binary()
        .command()
        .args(["run", "job.sql", "-m", &cluster.address])
        .current_dir(&folder)
        .output()
        .unwrap();
    assert_contains(
        &String::from_utf8_lossy(&run.stderr),
        &["cannot load function `f`", "`security.user-code.enabled`"],
    );
    let sum = client.sql("CREATE FUNCTION g(x INT) RETURNS INT RETURN x + 1; SELECT g(1)").await.unwrap();
    assert_eq!(text(&sum), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_function_that_hangs_holds_up_no_other_job_and_ends_with_its_job() {
    let ((_cluster, mut client), folder) = (cluster(true).await, tempfile::tempdir().unwrap());
    let pid_file = folder.path().join("pid");
    client.sql(&format!("SET 'parallelism.default' = '1'; {}", create("loops"))).await.unwrap();
    let query = Session::parse(&format!("SELECT f(n, '{}') FROM {ROWS}", pid_file.display())).unwrap();
    let Execution::Job { job, .. } = client.execute(&query[0]).await.unwrap() else { panic!("no job") };
    let written = async || Ok(fs::read_to_string(&pid_file).ok().filter(|pid| pid.ends_with('\n')));
    let process = Path::new("/proc").join(wait::until_some("the loop", written).await.unwrap().trim());
    assert_eq!(text(&client.sql("SELECT f(5)").await.unwrap()), "5");
    assert!(process.exists());

    client.jobs().cancel(job).await.unwrap();
    assert_contains(&format!("{:#}", client.wait(job).await.unwrap_err()), &["cancel"]);
    wait::until("the end of the process", async || Ok(!process.exists())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn pickled_functions_last_in_the_catalog_and_need_no_file() {
    let script = r#"
from thalweg.functions import AggregateFunction, udaf, udf
offset = 40
@udf
def shifted(n: int) -> int: return n + offset
@udaf
class Count(AggregateFunction):
    def create_accumulator(self): return [0]
    def accumulate(self, count, n: int): count[0] += shifted(n)
    def get_value(self, count) -> int: return count[0]
print(shifted.create_statement(temporary=False), ";", Count.create_statement("tally", temporary=False))
"#;
    let package = checkout::root().join("python");
    let statements = succeed(Command::new(python()).args(["-B", "-c", script]).env("PYTHONPATH", package));
    let (cluster, mut first) = cluster(true).await;
    first.sql(&format!("RESET 'python.files'; USE CATALOG thalweg; {statements}")).await.unwrap();
    let mut second = Client::remote(&cluster.address, options()).await.unwrap();
    let rows = second.sql(&format!("SELECT MAX(shifted(n)), tally(n) FROM {ROWS}")).await.unwrap();
    assert_eq!(text(&rows), "44,170");
}

#[tokio::test(flavor = "multi_thread")]
async fn archives_bring_data_modules_and_the_interpreter() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    write("rate.txt", "7");
    write(
        "rates.py",
        "import os\ndef f(n: int) -> str: return os.environ['FROM'] + open('data/rate.txt').read()",
    );
    write("python", &format!("#!/bin/sh\nFROM=archive exec '{}' \"$@\"", python().display()));
    let pack = format!(
        "chmod +x python && tar -czf env.tar.gz python && '{python}' -m zipfile -c code.zip rates.py && \
         '{python}' -m zipfile -c rate.zip rate.txt && rm python rates.py && mv rate.txt no-archive",
        python = python().display()
    );
    succeed(Command::new("sh").args(["-c", &pack]).current_dir(&folder));
    let (mut client, at) = (Client::embedded(options()).await.unwrap(), folder.path().display());
    let script = |archive: &str| {
        format!(
            "SET 'python.archives' = '{at}/env.tar.gz, {at}/{archive}#data'; SET 'python.executable' = 'env.tar.gz/python';
             CREATE OR REPLACE FUNCTION f AS 'rates.f' LANGUAGE PYTHON USING ARTIFACT '{at}/code.zip'; SELECT f(1)"
        )
    };
    assert_eq!(text(&client.sql(&script("rate.zip")).await.unwrap()), "archive7");
    let twice = script("rate.zip").replace("#data", "#env.tar.gz");
    assert_contains(&failure(&mut client, &twice).await, &["needs a directory of its own"]);
    write("no-archive", &"text".repeat(1000));
    assert_contains(&failure(&mut client, &script("no-archive")).await, &["cannot unpack `no-archive`"]);
}

#[test]
fn the_example_runs() {
    let executable = format!("-Dpython.executable={}", python().display());
    let mut command = binary().command();
    command.args(["sql", "-o", "csv", "-f", "words.sql", &executable]);
    let tmp = tempfile::tempdir().unwrap();
    command.env("TMPDIR", tmp.path());
    let output = succeed(command.current_dir(checkout::root().join("examples/functions")));
    assert_eq!(output, "author,short,longest\nAL,1,patterns\nAT,1,machines\n");
    assert_eq!(fs::read_dir(&tmp).unwrap().count(), 0, "temporary files are left");
}

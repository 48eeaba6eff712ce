//! The crate as a Rust program uses it: the paths that it exports, the client, and what it takes to compile.

use std::{collections::BTreeSet, env, process::Command};

use ::thalweg::{
    Client, Execution, JobStatus, Options, Session, SqlError,
    arrow::{array::AsArray as _, datatypes::Int64Type},
    client::JobError,
    options,
};

use crate::thalweg::in_package;

/// Every path that has been released. None may be removed.
#[expect(unused_imports, reason = "the compiler only has to resolve them")]
mod exported {
    use ::thalweg::{
        Client, ConnectorRegistry, Diagnosis, Execution, Failure, FailureKind, JobId, JobProgress, JobStatus,
        LogRing, Options, Session, SqlError, Statement, StatementKind, VertexEventTime, WorkerConfig, Zone,
        arrow,
        backend::{Backend, JobLine, Jobs, ProgressStream},
        checkpoint_files::CheckpointFiles,
        client::{Client as _, Execution as _, JobError, ended},
        command::{Cli, main, parse},
        config::{Config, ConfigArgs, defined, load},
        connectors::{open, open_for},
        embedded::Embedded,
        interrupt::Shutdown,
        job_id::random,
        large_buffers::LargeBuffers,
        logging::{LogArgs, LogFormat, init, init_server},
        memory::{available_bytes, keep_freed_buffers},
        options,
        output::{
            Format, RowPrinter, ScreenSize, Style,
            cell::Column,
            changelog::{OP, as_changes, has_changes, with_op, without_op},
            is_closed_pipe,
        },
        progress::Bars,
        remote::{
            AdminClient, MemberAddress, MergedLog, Method, Operator, QuorumStatus, Remote, Rest, ScriptJob,
        },
        report::statement_error,
        resident::limit_to,
        rows::Rows,
        runner::{Follower, Interrupted, JobMonitor, Next, Runner, StatementFailed, rows_of_first_column},
        script_planner::ScriptPlanner,
        shared_files::{history, of_quorum},
        shell::run,
        table_committer::TableCommitter,
        terminal::{EchoGuard, Unechoed, height, width},
        yarn::{
            Application, ApplicationId, Cluster, FinalStatus, Outcome, Script, create, find, start, stop,
        },
    };
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_runs_sql_with_the_types_of_this_crate_alone() {
    let options = Options::from_iter([(options::PARALLELISM_DEFAULT.name, "2")]);
    let mut client = Client::embedded(options).await.unwrap();
    let batches = client.sql("SELECT COUNT(*) FROM (VALUES (1), (2)) AS t (id)").await.unwrap();
    let counts = batches.iter().flat_map(|batch| batch.column(0).as_primitive::<Int64Type>());
    assert_eq!(counts.collect::<Vec<_>>(), [Some(2)]);
    assert!(client.sql("SELECT * FROM missing").await.unwrap_err().is::<SqlError>());

    let tables = "SET 'execution.runtime-mode' = 'streaming';
        CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');
        CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');";
    client.sql(tables).await.unwrap();
    let insert = Session::parse("INSERT INTO nowhere SELECT n FROM numbers").unwrap().remove(0);
    let Execution::Job { job, is_query: false } = client.execute(&insert).await.unwrap() else {
        panic!("the insert started no job");
    };
    client.jobs().cancel(job).await.unwrap();
    assert!(matches!(client.wait(job).await.unwrap_err().downcast(), Ok(JobError::Canceled(_))));
    let jobs = client.jobs().list().await.unwrap();
    assert!(jobs.iter().any(|listed| listed.job == job && listed.status == JobStatus::Canceled));
}

#[test]
fn the_library_compiles_nothing_that_only_the_binary_needs() {
    let all = cargo_tree("--package thalweg");
    let library = cargo_tree("--package thalweg --no-default-features");
    for package in ["reedline", "lettre", "kube"] {
        assert!(names(&all).contains(package) && !names(&library).contains(package), "{package}");
    }
    // openraft derives its `Config` with clap, and has no feature that turns this off.
    let users = cargo_tree("--package thalweg --no-default-features --invert clap --depth 1");
    assert_eq!(names(&users), BTreeSet::from(["clap", "openraft"]));
}

#[test]
fn no_crate_of_the_workspace_switches_a_heavy_client_on() {
    let tree = cargo_tree("--workspace --no-default-features --features thalweg/cli --format {p}:{f}");
    for (package, expected) in [("thalweg v", "cli,examples"), ("thalweg-connectors v", "")] {
        let features = tree.lines().find(|line| line.starts_with(package)).unwrap().rsplit(':').next();
        assert_eq!(features.map(|features| features.trim_end_matches(" (*)")), Some(expected), "{package}");
    }
}

/// Lists the packages that a build compiles, one on each line.
fn cargo_tree(flags: &str) -> String {
    let mut cargo = Command::new(env::var_os("CARGO").expect("`cargo test` sets it"));
    cargo.args(["tree", "--locked", "--color=never", "--edges=no-dev", "--prefix=none"]);
    let output = cargo.args(flags.split_whitespace()).current_dir(in_package(".")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn names(tree: &str) -> BTreeSet<&str> {
    tree.lines().filter_map(|line| line.split(' ').next()).collect()
}

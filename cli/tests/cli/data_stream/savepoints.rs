//! A program is stopped with a savepoint, and a later version goes on from it at another parallelism.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::mpsc::{self, Sender},
    time::Duration,
};

use ::thalweg::{
    Client, Execution, Options, Session,
    arrow::util::pretty::pretty_format_batches,
    stream::{Env, KeyedContext, KeyedProcess, Pattern, Row, Sink, Source, SplitStatus},
};
use anyhow::Result;
use thalweg_program::Program;

const KEYS: i64 = 5_000;

/// Has each key `rounds` times in each of two splits, and then waits unless it `ends`.
#[derive(Clone)]
struct Keys {
    rounds: i64,
    ends: bool,
}

impl Source for Keys {
    type Row = i64;
    type Position = i64;

    fn is_bounded(&self) -> bool {
        false
    }

    fn splits(&self) -> Result<Vec<String>> {
        Ok(vec!["one".to_owned(), "two".to_owned()])
    }

    fn read(&mut self, _: &str, next: &mut i64, limit: usize, rows: &mut Vec<i64>) -> Result<SplitStatus> {
        rows.extend((*next..self.rounds * KEYS).take(limit).map(|number| number % KEYS));
        *next += rows.len() as i64;
        Ok(match (rows.is_empty(), self.ends) {
            (false, _) => SplitStatus::More,
            (true, false) => SplitStatus::Idle,
            (true, true) => SplitStatus::Finished,
        })
    }
}

#[derive(Default, PartialEq, Row)]
struct First {
    count: i32,
    note: String,
}

#[derive(Default, PartialEq, Row)]
struct Second {
    #[row(default)]
    since_upgrade: i64,
    count: i64,
}

#[derive(Default, PartialEq, Row)]
struct Unreadable {
    count: i64,
    total: i64,
}

/// Changes a key's state with each row, and emits two of its numbers.
struct Count<S>(fn(&mut S) -> (i64, i64));

impl<S> Clone for Count<S> {
    fn clone(&self) -> Self {
        Self(self.0)
    }
}

impl<S: Row + Default + PartialEq> KeyedProcess<i64, i64> for Count<S> {
    type Out = (i64, (i64, i64));
    type State = S;

    fn process(&mut self, key: i64, state: &mut S, context: &mut KeyedContext<i64, Self::Out>) -> Result<()> {
        context.emit((key, self.0(state)));
        Ok(())
    }
}

type Counted = (i64, (i64, i64));

#[derive(Clone)]
struct Report(Sender<Counted>);

impl Sink<Counted> for Report {
    fn write(&mut self, row: Counted) -> Result<()> {
        Ok(self.0.send(row)?)
    }
}

fn program<S: Row + Default + PartialEq>(
    name: &str,
    keys: Keys,
    count: Count<S>,
    report: &Sender<Counted>,
) -> Program {
    let report = Report(report.clone());
    Program::new(name, move |env: &Env| {
        let keys = env.source(keys.clone()).uid("keys");
        keys.key_by(|key| *key).process(count.clone()).uid("count").sink(report.clone())
    })
}

/// Runs the program's setup, with the state on disk.
async fn prepare(program: &Program, folder: &Path, parallelism: &str, savepoint: &str) -> (Client, String) {
    let options = Options::from_iter([
        ("execution.checkpointing.savepoint-dir", folder.to_str().unwrap()),
        ("execution.checkpointing.interval", "50 ms"),
        ("execution.state-recovery.path", savepoint),
        ("state.backend.type", "lsm"),
        ("parallelism.default", parallelism),
    ]);
    let (script, mut client) =
        (program.script(&options, None).unwrap(), Client::embedded(options).await.unwrap());
    client.sql(&script.setup).await.unwrap();
    (client, script.job)
}

#[tokio::test(flavor = "multi_thread")]
async fn state_goes_to_a_later_version_that_can_read_it_and_to_no_other() {
    let (folder, (report, reported)) = (tempfile::tempdir().unwrap(), mpsc::channel());
    let latest = |rows: i64| {
        let rows = (0..rows).map(|_| reported.recv_timeout(Duration::from_secs(180)).unwrap());
        tokio::task::block_in_place(|| rows.collect::<BTreeMap<_, _>>())
    };
    let add_first = |state: &mut First| {
        (state.count, state.note) = (state.count + 1, "seen".to_owned());
        (state.count.into(), 0)
    };
    let first = program("upgrade 1", Keys { rounds: 2, ends: false }, Count(add_first), &report);
    let _first = first.register();
    let (mut client, job) = prepare(&first, folder.path(), "2", "").await;
    let Execution::Job { job, .. } = client.execute(&Session::parse(&job).unwrap()[0]).await.unwrap() else {
        panic!()
    };
    assert!(latest(4 * KEYS).into_values().all(|counts| counts == (4, 0)));
    let savepoint = client.jobs().stop_with_savepoint(job, false).await.unwrap();

    let keys = Keys { rounds: 3, ends: true };
    let unreadable = program(
        "upgrade 2",
        keys.clone(),
        Count(|state: &mut Unreadable| (state.count, state.total)),
        &report,
    );
    let (mut client, job) = prepare(&unreadable, folder.path(), "3", &savepoint).await;
    let why = "`state.total` is new, and is neither an `Option` nor marked `#[row(default)]`";
    let refusal = client.sql(&job).await.unwrap_err().to_string();
    assert!(
        refusal.contains("`Program: count 1` does not fit the program") && refusal.contains(why),
        "{refusal}"
    );
    let explained = client.sql(&format!("EXPLAIN UPGRADE '{savepoint}' FOR {job}")).await.unwrap();
    let explained = pretty_format_batches(&explained).unwrap().to_string();
    assert!(explained.contains(&format!("refused Program: count 1: {why}")), "{explained}");

    let add_second = |state: &mut Second| {
        (state.count, state.since_upgrade) = (state.count + 1, state.since_upgrade + 1);
        (state.count, state.since_upgrade)
    };
    let second = program("upgrade 3", keys, Count(add_second), &report);
    let _second = second.register();
    let (mut client, job) = prepare(&second, folder.path(), "3", &savepoint).await;
    let explained = client.sql(&format!("EXPLAIN UPGRADE '{savepoint}' FOR {job}")).await.unwrap();
    let explained = pretty_format_batches(&explained).unwrap().to_string();
    let changes = "count 1: `state.note` is dropped, `state.since_upgrade` starts with its default; ";
    assert!(explained.contains(changes), "{explained}");
    client.sql(&job).await.unwrap();
    assert_eq!(latest(2 * KEYS), (0..KEYS).map(|key| (key, (6, 2))).collect());
    assert!(reported.try_recv().is_err(), "a row was read twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_matches_on_disk_go_on_at_another_parallelism() {
    let (folder, (report, reported)) = (tempfile::tempdir().unwrap(), mpsc::channel());
    // Each key comes twice in a round. A match is reported as its key, its length, and 0.
    let program = |name: &str, keys: Keys| {
        let report = Report(report.clone());
        Program::new(name, move |env: &Env| {
            let (keys, pattern) =
                (env.source(keys.clone()).uid("keys"), Pattern::<i64>::begin("key").times(4));
            let matches = keys.key_by(|key| *key).pattern(pattern).in_processing_time();
            matches
                .select(|key, found| (*key, (found.events().count() as i64, 0)))
                .uid("four")
                .sink(report.clone())
        })
    };
    let assert_matches = |per_key: i64| {
        let found = (0..per_key * KEYS).map(|_| reported.recv_timeout(Duration::from_secs(180)).unwrap());
        let mut found = tokio::task::block_in_place(|| Vec::from_iter(found));
        found.sort_unstable();
        assert!(found.into_iter().eq((0..per_key * KEYS).map(|index| (index / per_key, (4, 0)))));
    };
    let first = program("pattern 1", Keys { rounds: 2, ends: false });
    let _first = first.register();
    let (mut client, job) = prepare(&first, folder.path(), "2", "").await;
    let Execution::Job { job, .. } = client.execute(&Session::parse(&job).unwrap()[0]).await.unwrap() else {
        panic!()
    };
    assert_matches(1);
    let savepoint = client.jobs().stop_with_savepoint(job, false).await.unwrap();

    // Two more rows of a key complete a match only together with the rows in the savepoint.
    let second = program("pattern 2", Keys { rounds: 3, ends: true });
    let _second = second.register();
    let (mut client, job) = prepare(&second, folder.path(), "3", &savepoint).await;
    client.sql(&job).await.unwrap();
    assert_matches(2);
    assert!(reported.try_recv().is_err(), "a match was found twice");
}

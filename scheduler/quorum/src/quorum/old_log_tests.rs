//! Checks that logs written by earlier builds can still be read. A change to [`Command`] that fails this test
//! would break every quorum on upgrade.

mod version_3;
mod version_4;
mod version_5;
mod version_6;
mod version_7;
mod version_8;

use std::sync::Arc;

use bytes::Bytes;
use serde_json::json;
use thalweg_graph::{
    CheckpointId, Failure, FailureKind, JobId, JobStatus, Term, WorkerId,
    checkpoint::{AfterBarrier, CompletedCheckpoint},
    exchange::ExchangeKind::Pipelined,
    table::{Committable, SinkOutput},
};
use thalweg_scheduler_core::{
    access::{Role, TokenDigest, TokenRecord},
    clock::Timestamp,
    digest::Digest,
    graph_store::StoredGraph,
    testing::{graph, in_crate},
    view::JobEnd,
};
use thalweg_scheduler_jobs::job_master::SavepointRequest;
use thalweg_scheduler_schedules::schedules::{
    self, CatchUp, Cause, Moment, OnTimeout, Overlap, RunId, RunStatus, Schedule,
};

use super::{
    command::{Command, ScriptRecord, UnplannedJob},
    encoding::{self, Format},
    state::State,
    types::Entry,
};

/// Commands as version 1 encoded them, one hexadecimal line each. `THALWEG_UPDATE_OLD_LOG=1` appends the
/// missing ones.
const VERSION_1: &str = "src/quorum/old_log_v1.hex";
/// The fleet's commands as version 2 encoded them, followed by the state that they lead to.
const VERSION_2: &str = "src/quorum/old_log_v2.hex";

/// Returns every kind of command, in an order that can be applied. Add new ones at the end.
fn commands() -> Vec<Command> {
    let job = JobId(7);
    let mut graph = graph(7, &[2, 1], &[(0, 1, Pipelined)], &[("execution.checkpointing.num-retained", "2")]);
    // A fixed id keeps the fixture independent of the current build.
    "0.1.0-test".clone_into(&mut graph.build_id);
    let sinks = vec![SinkOutput {
        sink: Box::new(thalweg_scheduler_core::testing::sink()),
        committables: vec![Committable(Bytes::from_static(b"\x00part"))],
    }];
    let (name, statement) = ("nightly".to_owned(), "INSERT INTO t SELECT 1".to_owned());
    let jobs = vec![UnplannedJob { job, name, statement, line: 3, is_query: false }];
    let options = [("parallelism.default", "2")].into_iter().collect();
    let script = Box::new(ScriptRecord {
        text: "INSERT".to_owned(),
        name: None,
        options,
        skipped: 0,
        kept: Vec::new(),
    });
    let failure = Some(Failure::new(FailureKind::Io, "the disk is gone"));
    let completed = CompletedCheckpoint {
        checkpoint: CheckpointId(4),
        manifest: "file:///c/chk-4/_metadata".to_owned(),
        savepoint: false,
    };
    let saved = CompletedCheckpoint {
        checkpoint: CheckpointId(5),
        manifest: "file:///s/savepoint-b/_metadata".to_owned(),
        savepoint: true,
    };
    let mut next = graph.clone();
    next.job = JobId(8);
    let mut wider = next.clone();
    wider.vertices[0].parallelism = 3;
    wider.vertices[0].fragment.partitions = 3;
    let mut large = next.clone();
    large.job = JobId(10);
    let stored = |key: u8| -> StoredGraph {
        serde_json::from_value(json!({ "term": 1, "digest": Digest::of(&[key]), "key": key })).unwrap()
    };
    let request = |trigger: &str, then| SavepointRequest {
        trigger: trigger.to_owned(),
        folder: Some(format!("file:///s/savepoint-{trigger}")),
        then,
    };
    let end = JobEnd { status: JobStatus::Failed, failure: failure.clone() };
    let job_commands = vec![
        Command::Lead { member: 2 },
        Command::WorkerCame { worker: WorkerId("w:1-a".to_owned()) },
        Command::AcceptScript { key: Some(("k".to_owned(), u64::MAX)), script, jobs, at: Timestamp(1) },
        Command::SubmitJob { graph: Arc::new(graph), at: Timestamp(2) },
        Command::RestartJob { job, generation: 3, restarts: 0, restored: None, plannings: None },
        Command::CompleteCheckpoint { job, completed, sinks: sinks.clone(), trigger: None },
        Command::CheckpointVisible { job, checkpoint: CheckpointId(4) },
        Command::CancelJob { job },
        Command::DecideCommit { job, sinks },
        Command::DecideEnd { job, status: JobStatus::Failed, failure },
        Command::EndJob { job, end, at: Timestamp(3), ended_max: 10, files: None },
        Command::WorkerLeft { worker: WorkerId("w:1-a".to_owned()) },
        Command::SubmitJob { graph: Arc::new(next), at: Timestamp(4) },
        Command::RequestSavepoint { job: JobId(8), request: request("a", AfterBarrier::GoOn) },
        Command::RequestSavepoint { job: JobId(8), request: request("b", AfterBarrier::Drain) },
        Command::RefuseSavepoint {
            job: JobId(8),
            trigger: "a".to_owned(),
            why: "the disk is full".to_owned(),
        },
        Command::CompleteCheckpoint {
            job: JobId(8),
            completed: saved,
            sinks: Vec::new(),
            trigger: Some("b".to_owned()),
        },
        Command::CreateToken {
            token: TokenRecord {
                name: "ci".to_owned(),
                digest: TokenDigest::of("thalweg_00"),
                role: Role::Submit,
                created: Timestamp(5),
                expires: Some(Timestamp(6)),
                by: "loopback".to_owned(),
                user: None,
            },
        },
        Command::RevokeToken { name: "ci".to_owned() },
        Command::RescaleJob { graph: Arc::new(wider) },
    ];
    let large_graph_commands = [
        Command::SubmitLargeJob { topology: Arc::new(large.topology()), stored: stored(1), at: Timestamp(7) },
        Command::RescaleLargeJob { topology: Arc::new(large.topology()), stored: stored(2) },
    ];
    let damaged = CompletedCheckpoint {
        checkpoint: CheckpointId(6),
        manifest: "file:///c/chk-6/_metadata".to_owned(),
        savepoint: false,
    };
    let (job, restored) = (JobId(8), "file:///s/savepoint-b/_metadata".to_owned());
    let fallback_commands = [
        Command::FallBack { job, damaged, restored },
        Command::OutputRolledBack { job, checkpoint: CheckpointId(6) },
    ];
    job_commands
        .into_iter()
        .chain(schedule_commands())
        .chain(large_graph_commands)
        .chain(fallback_commands)
        .collect()
}

/// Returns every kind of schedule command, in an order that can be applied.
fn schedule_commands() -> Vec<Command> {
    let schedule = |name: &str| {
        Box::new(Schedule {
            name: name.to_owned(),
            script: "INSERT INTO t SELECT '${scheduled.date}'".to_owned(),
            configuration: [("scheduler.queue", "etl")].into_iter().collect(),
            parallelism: Some(2),
            cron: Some("* * * * *".to_owned()),
            every: None,
            time_zone: "Europe/Berlin".to_owned(),
            start: Some(Moment::Ms(1)),
            end: Some(Moment::Text("2099-12-31".to_owned())),
            catch_up: CatchUp::All,
            catch_up_max: 10,
            overlap: Overlap::Queue,
            retries: 1,
            retry_delay: "1 min".to_owned(),
            deadline: Some("1 h".to_owned()),
            when: Vec::new(),
            wait_at_most: None,
            on_timeout: OnTimeout::Fail,
            after: Vec::new(),
            late_after: None,
            notify: Vec::new(),
            group: None,
        })
    };
    let (etl, time) = (|| "etl".to_owned(), Timestamp);
    let run = |number| RunId { schedule: etl(), number };
    let (job, key) = (JobId(9), Some("k".to_owned()));
    let (name, statement) = ("etl 1970".to_owned(), "INSERT INTO t SELECT '1970-01-01'".to_owned());
    let jobs = vec![UnplannedJob { job, name, statement: statement.clone(), line: 1, is_query: false }];
    let script = Box::new(ScriptRecord {
        text: statement,
        name: None,
        options: Default::default(),
        skipped: 0,
        kept: Vec::new(),
    });
    let end = JobEnd { status: JobStatus::Finished, failure: None };
    use schedules::Command as Change;
    let by = || "token ci".to_owned();
    let (create, fire) = (
        |name, paused| Change::Create { schedule: schedule(name), by: by(), paused, at: time(5) },
        Change::Fire {
            schedule: etl(),
            settled: time(5),
            time: time(60_000),
            utc_offset_s: None,
            at: time(60_001),
        },
    );
    let first = [Command::Schedule(create("etl", false)), Command::Schedule(fire)];
    let job = [
        Command::StartRun {
            definitions: Vec::new(),
            run: run(1),
            attempt: 0,
            script,
            jobs,
            at: time(60_002),
        },
        Command::EndJob { job, end, at: time(60_003), ended_max: 10, files: None },
    ];
    let (times, at) = (vec![time(90_000)], time(100_000));
    let others = [
        Change::Trigger {
            schedule: etl(),
            time: time(61_000),
            key: key.clone(),
            parameters: Default::default(),
            at: time(61_000),
        },
        Change::Refuse { run: run(2), attempt: 0, why: "there is no `t`".to_owned(), at: time(62_000) },
        Change::Expire { run: run(2), at: time(63_000) },
        Change::Pause { schedule: etl() },
        Change::Resume { schedule: etl(), at },
        Change::RecordMissed {
            schedule: etl(),
            settled: time(60_000),
            upto: at,
            times,
            left_out: 2,
            utc_offset_s: None,
            at,
        },
        Change::Backfill { schedule: etl(), times: vec![time(1), time(2)], at_once: 1, key, at },
        Change::Replace { schedule: schedule("etl"), by: by(), at },
        Change::Cancel { schedule: etl(), only_backfill: true, at },
        create("old", true),
        Change::Remove { schedule: "old".to_owned() },
    ];
    first.into_iter().chain(job).chain(others.map(Command::Schedule)).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn the_log_of_an_earlier_build_is_read() {
    let expected = commands();
    let mut kept: Vec<String> =
        std::fs::read_to_string(in_crate(VERSION_1)).unwrap_or_default().lines().map(str::to_owned).collect();
    if std::env::var_os("THALWEG_UPDATE_OLD_LOG").is_some() {
        // Only append. The existing lines stand for the logs that are on members' disks.
        kept.extend(expected[kept.len()..].iter().map(|command| hex(&encoding::encode(command).unwrap())));
        std::fs::write(in_crate(VERSION_1), kept.join("\n") + "\n").unwrap();
    }
    assert_eq!(kept.len(), expected.len(), "set THALWEG_UPDATE_OLD_LOG=1 and run this test");
    let mut state = State::default();
    for (line, expected) in kept.iter().zip(expected) {
        let command: Command = encoding::decode(&bytes(line)).unwrap();
        assert_eq!(command, expected);
        state.apply(command, Term(1)).unwrap();
    }
    let record = state.job(JobId(7)).unwrap();
    assert_eq!((record.status(), record.generation), (JobStatus::Failed, 3));
    let savepoints = &state.job(JobId(8)).unwrap().savepoints;
    let outcomes: Vec<_> = savepoints.values().map(|savepoint| savepoint.outcome.clone().unwrap()).collect();
    assert_eq!(outcomes, [Err("the disk is full".to_owned()), Ok("file:///s/savepoint-b".to_owned())]);
    let runs = &state.schedules().get("etl").unwrap().runs;
    let runs: Vec<_> = runs.values().map(|run| (run.cause, run.status())).collect();
    let ended = [(Cause::Schedule, RunStatus::Finished), (Cause::Trigger, RunStatus::Failed)];
    let others = [(Cause::CatchUp, RunStatus::Waiting), (Cause::Backfill, RunStatus::Canceled)];
    assert_eq!(runs, [ended, others].concat());
    // The state must also survive a snapshot round trip.
    let snapshot: State = encoding::decode(&encoding::encode(&state).unwrap()).unwrap();
    assert_eq!(snapshot.schedules(), state.schedules());
}

/// Returns every kind of fleet change and event. They leave a container in each phase.
fn fleet_commands() -> Vec<Command> {
    use thalweg_deploy::{
        fleet::{Change, Decision, Tenure},
        system::{Cause, ContainerId, Event, Grant, IntentId, Offer, Report, Role, Shape},
    };
    let shape = Shape { role: Role::Worker, slots: 1, memory_bytes: 100 };
    let job_manager = Shape { role: Role::JobManager, slots: 0, memory_bytes: 50 };
    let (id, host, reason) = (|id: &str| ContainerId(id.to_owned()), || "n1".to_owned(), || "why".to_owned());
    let decision = Decision {
        ask: vec![(shape, vec![host()]); 5],
        withdraw: vec![IntentId(8)],
        relax: vec![IntentId(9)],
        release: vec![(id("x"), reason())],
        exclude: Some(["n2".to_owned()].into()),
    };
    let grant = Grant { container: id("a"), host: host(), shape, details: Bytes::from_static(b"\x00token") };
    let events = vec![
        Event::Granted { grant, intent: Some(IntentId(1)) },
        Event::Offered(Offer {
            id: "o".to_owned(),
            host: host(),
            cores: 3,
            memory_bytes: 300,
            ..Offer::default()
        }),
        Event::Started(id("o-2")),
        Event::Reclaimed { container: id("o-3"), reason: reason() },
        Event::Lost { container: id("o-4"), cause: Cause::Failed, reason: reason() },
        Event::Ended { container: id("b"), cause: Cause::Withdrawn, reason: reason() },
        Event::Found(id("c")),
        Event::Refused { shape: job_manager, reason: reason() },
    ];
    let notes = [("kept".to_owned(), Some(Bytes::from_static(b"\xff"))), ("gone".to_owned(), None)].into();
    let changes = [Change::TakeOver, Change::Decide(decision), Change::Report(Report { events, notes })];
    changes.map(|change| Command::Fleet { tenure: Tenure { term: Term(1), number: 2 }, change }).into()
}

fn entry(command: Command) -> Entry {
    Entry { log_id: Default::default(), payload: openraft::EntryPayload::Normal(command) }
}

#[test]
fn the_container_records_of_an_earlier_build_are_read() {
    let kept = std::fs::read_to_string(in_crate(VERSION_2)).unwrap();
    let mut kept = kept.lines().map(bytes);
    let mut state = State::default();
    for command in fleet_commands() {
        assert_eq!(encoding::decode::<Command>(&kept.next().unwrap()).unwrap(), command);
        state.apply(command, Term(1)).unwrap();
    }
    let snapshot: State = encoding::decode(&kept.next().unwrap()).unwrap();
    assert_eq!((snapshot.fleet(), snapshot.fleet().containers().len()), (state.fleet(), 4));
}

#[test]
fn only_container_records_need_version_2() {
    let (mut state, mut entries) = (State::default(), Vec::new());
    for (commands, version) in [(commands(), 1), (fleet_commands(), 2)] {
        for command in commands {
            state.apply(command.clone(), Term(1)).unwrap();
            entries.push(entry(command));
            assert_eq!(encoding::encode_as(Format::of_entries(&entries), &entries).unwrap()[0], version);
            assert_eq!(encoding::encode_as(Format::of_state(&state), &state).unwrap()[0], version);
        }
    }
}

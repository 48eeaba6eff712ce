//! Tests of the rules' boundaries. `cli/tests/cli/job_states.rs` provokes each finding with real processes.

use std::sync::Arc;

use thalweg_graph::{
    Failure, FailureKind, TaskMetrics, TaskState, VertexOutput,
    table::{STEP_CONNECTOR, SinkDescriptor, TableDescriptor, TablePath},
    task::SplitProgress,
};
use thalweg_scheduler_core::{
    clock::Timestamp,
    history::testing::ended_job,
    view::{CheckpointStatus, JobDetails, TaskCounts, TaskRates},
};

use super::*;
use crate::autoscaler::{Decision, Phase, Reason, Report};

fn task(busy_ms: f64, backpressured_ms: f64) -> TaskFacts {
    TaskFacts {
        state: TaskState::Running,
        metrics: TaskMetrics::default(),
        rates: TaskRates { busy_ms, backpressured_ms, ..TaskRates::default() },
        watermark_still_ms: 0,
        splits: Vec::new(),
    }
}

fn vertex(name: &str, producers: &[usize], tasks: Vec<TaskFacts>) -> VertexFacts {
    let output = Arc::new(VertexOutput::Edges);
    VertexFacts { name: name.to_owned(), producers: producers.to_vec(), output, tasks }
}

/// Returns a running stream that has never failed.
fn stream(vertices: Vec<VertexFacts>) -> Facts {
    let mut job = JobDetails::clone(&ended_job(1).details);
    let mut tasks = TaskCounts::default();
    vertices.iter().flat_map(|vertex| &vertex.tasks).for_each(|task| tasks.add(task.state));
    (job.summary.status, job.summary.ended, job.summary.tasks) = (JobStatus::Running, None, tasks);
    (job.failure, job.restored, job.restarts) = (None, None, 0);
    job.failures.clear();
    job.checkpoints.clear();
    Facts { vertices, ..Facts::of_ended(Arc::new(job)) }
}

/// Returns each finding as `code` or `code at vertex`.
fn found(facts: &Facts) -> Vec<String> {
    let findings = diagnose(facts).findings.into_iter();
    let place = |finding: &Finding| finding.vertex.as_ref().map(|at| format!(" at {at}")).unwrap_or_default();
    findings.map(|finding| format!("{}{}", finding.code, place(&finding))).collect()
}

#[test]
fn the_bottleneck_is_where_backpressure_begins() {
    let facts = stream(vec![
        vertex("source", &[], vec![task(50.0, 950.0)]),
        vertex("join", &[0], vec![task(200.0, 800.0)]),
        vertex("fast sink", &[1], vec![task(100.0, 0.0)]),
        vertex("slow sink", &[1], vec![task(700.0, 0.0)]),
    ]);
    assert_eq!(found(&facts), ["bottleneck at slow sink"]);
}

#[test]
fn only_the_newest_decision_of_the_autoscaler_warns() {
    let with = |decisions: [(u32, Reason); 2]| {
        let decision = |(to, reason)| Decision { at: Timestamp(0), from: 2, to, reason, load: None };
        let decisions = decisions.map(decision).to_vec();
        let report = Report { parallelism: 2, bounds: 1..=2, phase: Phase::Paused, decisions };
        let job = stream(vec![vertex("all", &[], vec![task(0.0, 0.0)])]);
        found(&Facts { autoscaler: Some(report), ..job })
    };
    let (limited, low) = ((2, Reason::AtMaximum), (1, Reason::Low));
    assert_eq!(with([limited.clone(), low.clone()]), ["healthy", "autoscaler", "scaling", "not-scaling"]);
    assert_eq!(with([low, limited]), ["autoscaler", "not-scaling", "scaling"]);
}

#[test]
fn a_vertex_with_time_to_spare_is_no_bottleneck() {
    let with = |busy_ms| stream(vec![vertex("all", &[], vec![task(busy_ms, 0.0)])]);
    assert_eq!(found(&with(850.0)), ["healthy"]);
    assert_eq!(found(&with(950.0)), ["bottleneck at all"]);
}

#[test]
fn a_command_is_no_bottleneck() {
    let with = |connector: &str| {
        let table = TableDescriptor {
            path: TablePath::of_files("t"),
            columns: Vec::new(),
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: Vec::new(),
            options: [("connector".to_owned(), connector.to_owned())].into(),
        };
        let sink = SinkDescriptor { table, overwrite: false, static_partition: Default::default() };
        let output = Arc::new(VertexOutput::Sink(Box::new(sink)));
        found(&stream(vec![VertexFacts { output, ..vertex("sink", &[], vec![task(1_000.0, 0.0)]) }]))
    };
    assert_eq!(with(STEP_CONNECTOR), ["healthy"]);
    assert_eq!(with("jdbc"), ["bottleneck at sink"]);
}

#[test]
fn skew_counts_only_at_the_bottleneck_and_among_started_subtasks() {
    let with = |busy_ms, sibling| {
        let metrics = TaskMetrics { records_in: 9_000, ..TaskMetrics::default() };
        let tasks =
            vec![TaskFacts { metrics, ..task(busy_ms, 0.0) }, TaskFacts { state: sibling, ..task(0.0, 0.0) }];
        stream(vec![vertex("sum", &[], tasks)])
    };
    assert_eq!(found(&with(990.0, TaskState::Running)), ["skew at sum"]);
    assert_eq!(found(&with(990.0, TaskState::Scheduled)), ["bottleneck at sum"]);
    assert_eq!(found(&with(300.0, TaskState::Running)), ["healthy"]);
}

/// Returns a source whose one subtask has stood still for `still_ms`, with splits at these watermarks.
fn source(still_ms: u64, watermarks: &[Option<i64>]) -> VertexFacts {
    let split = |(number, watermark_ms): (usize, &Option<i64>)| SplitProgress {
        split: format!("p{number}"),
        watermark_ms: *watermark_ms,
        is_idle: false,
    };
    let splits = watermarks.iter().enumerate().map(split).collect();
    vertex(
        "WatermarkAssigner",
        &[],
        vec![TaskFacts { watermark_still_ms: still_ms, splits, ..task(0.0, 0.0) }],
    )
}

#[test]
fn the_slowest_split_explains_the_watermark() {
    for (still_ms, watermarks, code, named) in [
        (4_000, [None, Some(9_000)], "healthy", ""),
        (6_000, [Some(9_000), None], "no-watermark", "split `p1`"),
        (6_000, [Some(1_000), Some(9_000)], "watermark-held-back", "by split `p0`"),
        (6_000, [Some(8_000), Some(9_000)], "watermark-still", "split `p0`"),
        (0, [Some(1_000), Some(9_000)], "healthy", ""),
        (0, [Some(i64::MAX), Some(i64::MIN)], "watermark-held-back", "by split `p1`"),
    ] {
        let finding = diagnose(&stream(vec![source(still_ms, &watermarks)])).findings.remove(0);
        assert!(finding.code == code && finding.cause.contains(named), "{watermarks:?}: {finding:?}");
    }
}

#[test]
fn inputs_that_never_meet_do_not_hold_each_other_back() {
    let sources = || vec![source(0, &[Some(0)]), source(0, &[Some(3_600_000)])];
    assert_eq!(found(&stream(sources())), ["healthy"]);
    let joined = [sources(), vec![vertex("join", &[0, 1], vec![task(0.0, 0.0)])]].concat();
    assert_eq!(found(&stream(joined)), ["watermark-held-back at WatermarkAssigner"]);
}

#[test]
fn a_checkpoint_that_a_restart_aborted_is_not_blamed() {
    let with = |why: &str| {
        let mut facts = stream(vec![vertex("all", &[], vec![task(0.0, 0.0)])]);
        let mut record = ended_job(1).details.checkpoints[0].clone();
        (record.savepoint, record.status) = (false, CheckpointStatus::Failed(why.to_owned()));
        Arc::make_mut(&mut facts.job).checkpoints.push(record);
        facts
    };
    assert_eq!(found(&with("checkpoint 7 failed: the disk is full")), ["checkpoints-fail"]);
    assert_eq!(found(&with("checkpoint 7 was aborted: a task failed")), ["healthy"]);
}

#[test]
fn a_schema_change_is_no_failure_to_act_on() {
    let mut facts = stream(vec![vertex("all", &[], vec![task(0.0, 0.0)])]);
    let mut record = ended_job(1).details.failures[0].clone();
    record.failure.kind = thalweg_graph::FailureKind::Io;
    record.failure.message = format!("table `t` is new, so {}", thalweg_graph::change_log::SCHEMA_CHANGED);
    Arc::make_mut(&mut facts.job).failures = vec![record];
    let finding = super::failures::restart(&facts).unwrap();
    assert!(finding.cause.starts_with("The job follows its database's schema"), "{}", finding.cause);
    assert_eq!(finding.advice, None);
}

#[test]
fn an_old_failure_explains_nothing() {
    let mut facts = stream(vec![vertex("all", &[], vec![task(0.0, 0.0)])]);
    Arc::make_mut(&mut facts.job).failures.clone_from(&ended_job(1).details.failures);
    assert_eq!(found(&facts), ["restarted"]);
    facts.now = Timestamp(facts.now.0 + 3_600_000);
    assert_eq!(found(&facts), ["healthy"]);
}

#[test]
fn only_a_panic_outside_of_user_code_is_called_a_bug() {
    for (message, advice) in [
        ("function `f` failed: ZeroDivisionError (again after a restart)", "Correct the function"),
        ("step `map` of program `p` failed: it panicked at `main.rs:7`: no", "Correct the function"),
        ("the task panicked at `join.rs:7`: no (again after a restart)", "This is a bug in Thalweg"),
    ] {
        let mut job = JobDetails::clone(&ended_job(1).details);
        (job.summary.status, job.failure) =
            (JobStatus::Failed, Some(Failure::new(FailureKind::Panic, message)));
        let findings = diagnose(&Facts::of_ended(Arc::new(job))).findings;
        assert!(findings[0].advice.as_deref().is_some_and(|given| given.starts_with(advice)), "{message}");
    }
}

#[test]
fn a_reader_that_is_far_behind_its_log_is_not_healthy() {
    let with = |lag_ms: i64| {
        let mut facts = stream(vec![vertex("log", &[], vec![task(0.0, 0.0)])]);
        facts.now = Timestamp(1_000_000);
        facts.vertices[0].tasks[0].metrics.change_log = Some(thalweg_graph::change_log::ChangeLogMetrics {
            tables: 3,
            tables_in_snapshot: 2,
            snapshot_rows: 7,
            read_through_ms: Some(1_000_000 - lag_ms),
            held_bytes: Some(5 << 20),
        });
        facts
    };
    assert_eq!(found(&with(59_000)), ["healthy", "change-log at log"]);
    let findings = diagnose(&with(61_000)).findings;
    assert_eq!(findings[0].level, Level::Warning);
    for part in ["2 of 3 tables left", "7 rows", "61 s behind", "5 MiB"] {
        assert!(findings[0].cause.contains(part), "{}", findings[0].cause);
    }
}

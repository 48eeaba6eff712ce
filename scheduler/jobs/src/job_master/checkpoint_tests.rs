//! Tests of checkpointing on a job with two source subtasks and one sink: triggering, commits and restores.
//! Watermark alignment is tested here too.

use thalweg_graph::{CheckpointId, FailureKind, VertexOutput, checkpoint::AfterBarrier};
use thalweg_scheduler_core::view::{CheckpointStatus, SavepointStatus};

use super::{
    stream_testing::{INTERVAL_MS, StreamingJob},
    take_over::RecoveredJob,
    *,
};

#[test]
fn a_checkpoint_is_complete_when_all_have_answered_and_commits_what_was_prepared() {
    let mut stream = StreamingJob::start(&[]);
    stream.advance(INTERVAL_MS - 1);
    assert!(stream.barriers().is_empty(), "not due");
    stream.advance(1);
    let [(sources, barrier)] = &stream.barriers()[..] else { panic!("one worker is told") };
    assert_eq!(*sources, [stream.attempt(0, 0), stream.attempt(0, 1)], "sources only");
    assert_eq!((barrier.checkpoint, barrier.then), (CheckpointId(1), AfterBarrier::GoOn));
    stream.snapshot(1, 0, 1, Some("file 1"));
    stream.snapshot(0, 0, 1, None);
    stream.advance(INTERVAL_MS);
    assert!(stream.stored().is_empty() && stream.barriers().is_empty(), "one subtask is missing");
    stream.snapshot(0, 1, 1, None);
    let job = stream.master.execution.graph.job;
    assert_eq!(stream.stored(), [format!("file:///c/{job}/chk-1/_metadata")]);
    assert!(stream.completed().is_empty(), "the commit waits for the manifest");
    stream.store(1);
    assert_eq!(stream.completed(), [(1, vec!["file 1".to_owned()])]);
    stream.commit(1);
    let notified = stream.take_actions(|action| match action {
        Action::NotifyCheckpoint { attempts, checkpoint, .. } => Some((attempts.clone(), *checkpoint)),
        _ => None,
    });
    let all = vec![stream.attempt(0, 0), stream.attempt(0, 1), stream.attempt(1, 0)];
    assert_eq!(notified, [(all, CheckpointId(1))], "sources and sinks");
    assert_eq!(stream.master.checkpoint_records()[0].status, CheckpointStatus::Completed);
    // The next checkpoint is due one interval after the previous one started.
    stream.advance(0);
    assert_eq!(stream.barriers()[0].1.checkpoint, CheckpointId(2));
}

#[test]
fn a_failure_aborts_the_pending_checkpoint_and_restores_the_last_completed_one() {
    let mut stream = StreamingJob::start(&[]);
    assert_eq!(stream.restored(), [None, None, None]);
    assert_eq!(stream.master.checkpoint_counts().restored, 0);
    stream.checkpoint(1, Some("a"));
    stream.advance(INTERVAL_MS);
    stream.snapshot(1, 0, 2, Some("b"));
    stream.fail(stream.attempt(0, 0), FailureKind::Io);
    let manifest = Some(format!("file:///c/{}/chk-1/_metadata", stream.master.execution.graph.job));
    assert_eq!(stream.restored(), vec![manifest; 3]);
    assert_eq!(stream.master.checkpoint_counts().restored, 1);
    // Acknowledgements of the aborted checkpoint are ignored.
    stream.run();
    stream.all_snapshots(2, Some("b"));
    assert!(stream.stored().is_empty());
    stream.barriers();
    stream.advance(INTERVAL_MS);
    assert_eq!(stream.barriers()[0].1.checkpoint, CheckpointId(3), "a number is never used twice");
}

#[test]
fn a_restart_waits_for_the_pending_commit() {
    let mut stream = StreamingJob::start(&[]);
    stream.advance(INTERVAL_MS);
    stream.all_snapshots(1, Some("a"));
    stream.store(1);
    let before = stream.attempt(1, 0);
    stream.fail(before, FailureKind::Io);
    stream.advance(60_000);
    assert_eq!(stream.attempt(1, 0), before, "a new writer could discard the prepared output");
    stream.commit(1);
    assert_eq!(stream.attempt(1, 0).number, before.number + 1);
    assert!(stream.restored().iter().all(|url| url.as_ref().is_some_and(|url| url.contains("chk-1"))));
}

#[test]
fn too_many_failed_or_timed_out_checkpoints_restart_the_job() {
    let mut stream = StreamingJob::start(&[
        ("execution.checkpointing.timeout", "5 s"),
        ("execution.checkpointing.tolerable-failed-checkpoints", "1"),
    ]);
    stream.advance(INTERVAL_MS);
    stream.snapshot(0, 0, 1, None);
    stream.advance(5_000);
    let records = stream.master.checkpoint_records();
    let CheckpointStatus::Failed(why) = &records[0].status else { panic!("{records:?}") };
    assert!(why.contains("`v0` (2/2)") && why.contains("5s"), "{why}");
    assert_eq!(stream.attempt(0, 0).number, 0, "one is tolerated");
    stream.advance(0);
    let (attempt, checkpoint) = (stream.attempt(0, 0), CheckpointId(2));
    let failure = Failure::new(FailureKind::Io, "the disk is gone");
    stream.send(Event::Snapshot { attempt, checkpoint, snapshot: Err(failure) });
    stream.advance(0);
    assert_eq!(stream.attempt(0, 0).number, 1, "two are not");
}

#[test]
fn a_checkpoint_does_not_time_out_while_a_task_waits_for_memory() {
    let mut stream = StreamingJob::start(&[("execution.checkpointing.timeout", "5 s")]);
    stream.advance(INTERVAL_MS);
    let attempt = stream.attempt(0, 0);
    let awaited_job = Some(thalweg_graph::JobId(7));
    let report = TaskReport { attempt, metrics: TaskMetrics::default(), splits: Vec::new(), awaited_job };
    for _ in 0..3 {
        stream.send(Event::Reports(vec![report.clone()]));
        stream.advance(4_000);
    }
    assert_eq!(stream.attempt(0, 0), attempt);
    stream.advance(1_000);
    assert_eq!(stream.attempt(0, 0).number, 1);
}

#[test]
fn the_next_checkpoint_commits_the_output_of_an_aborted_one() {
    let options = [
        ("execution.checkpointing.timeout", "5 s"),
        ("execution.checkpointing.tolerable-failed-checkpoints", "9"),
    ];
    let mut stream = StreamingJob::start(&options);
    stream.advance(INTERVAL_MS);
    stream.snapshot(1, 0, 1, Some("a"));
    stream.snapshot(0, 0, 1, None);
    stream.advance(5_000);
    stream.advance(0);
    // Each acknowledgement repeats the committables that the sink does not know to be committed.
    stream.snapshot_with(1, 0, 2, &[(1, "a")], "b");
    stream.snapshot(0, 0, 2, None);
    stream.snapshot(0, 1, 2, None);
    stream.store(2);
    assert_eq!(stream.completed(), [(2, vec!["a".to_owned(), "b".to_owned()])]);
    stream.commit(2);
    let notified = stream.take_actions(|action| match action {
        Action::NotifyCheckpoint { attempts, checkpoint, .. } => Some((attempts.len(), checkpoint.0)),
        _ => None,
    });
    assert_eq!(notified, [(3, 2)], "sources and sinks");
    // The sink missed the completion notification, so it reports `a` and `b` again.
    stream.advance(INTERVAL_MS);
    stream.snapshot_with(1, 0, 3, &[(1, "a"), (2, "b")], "c");
    stream.snapshot(0, 0, 3, None);
    stream.snapshot(0, 1, 3, None);
    stream.store(3);
    assert_eq!(stream.completed(), [(3, vec!["c".to_owned()])]);
    stream.commit(3);
    // A late acknowledgement of a timed-out checkpoint changes nothing.
    stream.advance(INTERVAL_MS);
    stream.advance(5_000);
    stream.snapshot(1, 0, 4, Some("d"));
    stream.advance(0);
    // A sink whose snapshot fails loses its committables, so the job must restart.
    stream.advance(INTERVAL_MS);
    let (attempt, checkpoint) = (stream.attempt(1, 0), CheckpointId(5));
    let failure = Failure::new(FailureKind::Io, "the disk is gone");
    stream.send(Event::Snapshot { attempt, checkpoint, snapshot: Err(failure) });
    stream.advance(0);
    assert_eq!(stream.attempt(1, 0).number, 1);
}

#[test]
fn a_committed_savepoint_becomes_the_restore_point() {
    let mut stream = StreamingJob::start(&[]);
    stream.checkpoint(1, None);
    let (trigger, folder) = ("t".to_owned(), Some("hdfs://nn/s/savepoint-1".to_owned()));
    stream.send(Event::Savepoint(SavepointRequest { trigger, folder, then: AfterBarrier::GoOn }));
    stream.all_snapshots(2, Some("a"));
    stream.store(2);
    assert_eq!(stream.completed(), [(2, vec!["a".to_owned()])]);
    stream.commit(2);
    stream.fail(stream.attempt(0, 0), FailureKind::Io);
    assert_eq!(stream.restored()[0].as_deref(), Some("hdfs://nn/s/savepoint-1/_metadata"));
    // The user may have deleted the savepoint.
    let before = stream.attempt(0, 0);
    stream.fail(before, FailureKind::StateLost);
    assert_eq!(stream.attempt(0, 0), before, "the restart waits for the rollback of the savepoint's output");
    stream.send(Event::OutputRolledBack(CheckpointId(2), Ok(())));
    assert!(stream.restored()[0].as_ref().unwrap().contains("chk-1/"));
}

#[test]
fn the_output_of_a_finished_subtask_is_committed_once() {
    let mut stream = StreamingJob::start(&[]);
    stream.finish(0, 0, None);
    stream.advance(INTERVAL_MS);
    assert_eq!(stream.barriers()[0].0, [stream.attempt(0, 1)], "only sources that run");
    // The sink acknowledges the barrier, then finishes before the checkpoint completes.
    stream.snapshot(1, 0, 1, Some("a"));
    stream.finish(0, 1, None);
    stream.finish(1, 0, Some("b"));
    assert!(stream.final_commit().is_empty(), "the checkpoint goes first");
    stream.store(1);
    assert_eq!(stream.completed(), [(1, vec!["a".to_owned()])]);
    stream.commit(1);
    stream.store(2);
    assert_eq!(stream.completed(), [(2, vec!["b".to_owned()])], "the last one has the rest");
    stream.commit(2);
    assert_eq!(stream.final_commit(), [Vec::<String>::new()]);
}

#[test]
fn the_final_output_is_checkpointed_before_it_is_committed() {
    let mut stream = StreamingJob::start(&[]);
    stream.checkpoint(1, Some("a"));
    stream.finish(0, 0, None);
    stream.finish(0, 1, None);
    stream.finish(1, 0, Some("b"));
    let job = stream.master.execution.graph.job;
    assert_eq!(stream.stored(), [format!("file:///c/{job}/chk-2/_metadata")]);
    assert!(
        stream.completed().is_empty() && stream.final_commit().is_empty(),
        "the commit waits for the manifest"
    );
    stream.store(2);
    assert_eq!(stream.completed(), [(2, vec!["b".to_owned()])]);
    stream.commit(2);
    assert_eq!(stream.final_commit(), [Vec::<String>::new()]);
}

#[test]
fn a_restored_checkpoint_is_committed_before_tasks_start() {
    let mut stream = StreamingJob::start(&[("execution.state-recovery.path", "file:///old/chk-3")]);
    assert!(stream.tasks.is_empty(), "tasks could discard the checkpoint's prepared output");
    let actions = stream.take_actions(|action| match action {
        Action::RecoverOutput { manifest, sinks } => Some((manifest.clone(), sinks.len())),
        _ => None,
    });
    assert_eq!(actions, [("file:///old/chk-3".to_owned(), 1)]);
    stream.send(Event::OutputRecovered(Ok(())));
    assert_eq!(stream.restored(), vec![Some("file:///old/chk-3".to_owned()); 3]);
    let mut stream = StreamingJob::start(&[("execution.state-recovery.path", "file:///old/chk-3")]);
    stream.send(Event::OutputRecovered(Err(Failure::new(FailureKind::Io, "it is gone"))));
    assert_eq!(stream.master.status().0, JobStatus::Failed);
}

fn aborts(stream: &mut StreamingJob) -> usize {
    stream.take_actions(|action| matches!(action, Action::Abort(_)).then_some(())).len()
}

#[test]
fn an_abort_waits_for_the_pending_commit() {
    let mut stream = StreamingJob::start(&[]);
    stream.advance(INTERVAL_MS);
    stream.all_snapshots(1, Some("a"));
    stream.store(1);
    stream.send(Event::Cancel);
    stream.advance(60_000);
    assert_eq!(aborts(&mut stream), 0);
    stream.commit(1);
    assert_eq!(aborts(&mut stream), 1);
    // After a failed commit, the staged output is kept only if the checkpoint is retained.
    for (retention, expected) in [("DELETE_ON_CANCELLATION", 0), ("NO_EXTERNALIZED_CHECKPOINTS", 1)] {
        let option = ("execution.checkpointing.externalized-checkpoint-retention", retention);
        let mut stream = StreamingJob::start(&[option]);
        stream.advance(INTERVAL_MS);
        stream.all_snapshots(1, Some("a"));
        stream.store(1);
        let outcome = Err(Failure::new(FailureKind::Io, "the name node says no"));
        stream.send(Event::CheckpointCommitted { checkpoint: CheckpointId(1), outcome });
        assert_eq!(aborts(&mut stream), expected, "{retention}");
    }
}

/// Returns a job that has failed for good while the manifest of checkpoint 1 is being written.
fn failed_while_storing() -> StreamingJob {
    let mut stream = StreamingJob::start(&[]);
    stream.advance(INTERVAL_MS);
    stream.all_snapshots(1, Some("a"));
    stream.fail(stream.attempt(0, 0), FailureKind::Deterministic);
    assert_eq!(stream.master.status, JobStatus::Failing);
    assert_eq!(aborts(&mut stream), 0, "the manifest refers to the staged output");
    stream
}

#[test]
fn an_ending_job_completes_the_checkpoint_whose_manifest_is_being_written() {
    let mut stream = failed_while_storing();
    stream.store(1);
    assert_eq!(stream.completed(), [(1, vec!["a".to_owned()])]);
    assert_eq!(aborts(&mut stream), 0);
    stream.commit(1);
    assert_eq!(aborts(&mut stream), 1);
}

#[test]
fn a_job_ends_although_its_last_manifest_cannot_be_written() {
    let mut refused = failed_while_storing();
    let outcome = Err(Failure::new(FailureKind::Io, "the disk is full"));
    refused.send(Event::CheckpointStored { checkpoint: CheckpointId(1), outcome });
    assert_eq!(aborts(&mut refused), 1);

    let mut slow = failed_while_storing();
    slow.advance(STOP_TIMEOUT.as_millis() as u64);
    assert_eq!(aborts(&mut slow), 1);
    slow.store(1);
    assert_eq!(slow.completed(), [], "its output is discarded");
}

#[test]
fn stopping_with_a_savepoint_ends_the_job_when_it_is_complete() {
    let mut stream = StreamingJob::start(&[]);
    let (trigger, folder) = ("t".to_owned(), Some("hdfs://nn/s/savepoint-1".to_owned()));
    stream.send(Event::Savepoint(SavepointRequest { trigger, folder, then: AfterBarrier::Stop }));
    let (_, barrier) = stream.barriers().remove(0);
    assert_eq!(barrier.savepoint.as_deref(), Some("hdfs://nn/s/savepoint-1"));
    stream.all_snapshots(1, Some("a"));
    assert_eq!(stream.stored(), ["hdfs://nn/s/savepoint-1/_metadata"]);
    for (vertex, index) in [(0, 0), (0, 1), (1, 0)] {
        stream.finish(vertex, index, None);
    }
    assert!(stream.final_commit().is_empty(), "it could still fail");
    stream.store(1);
    assert_eq!(stream.completed(), [(1, vec!["a".to_owned()])]);
    stream.commit(1);
    let expected = SavepointStatus::Completed("hdfs://nn/s/savepoint-1".to_owned());
    assert_eq!(stream.master.savepoint_status("t"), Some(expected));
    assert_eq!(stream.final_commit(), [Vec::<String>::new()]);
}

#[test]
fn a_corrupt_checkpoint_falls_back_to_the_previous_one() {
    let mut stream = StreamingJob::start(&[("execution.checkpointing.num-retained", "2")]);
    (1..4).for_each(|checkpoint| stream.checkpoint(checkpoint, None));
    let removed = stream.take_actions(|action| match action {
        Action::RemoveCheckpoint { manifest, kept } => Some((manifest.contains("chk-1/"), kept.len())),
        _ => None,
    });
    assert_eq!(removed, [(true, 2)], "two are kept");
    stream.fail(stream.attempt(0, 0), FailureKind::Io);
    assert!(stream.restored()[0].as_ref().unwrap().contains("chk-3/"));
    let before = stream.attempt(0, 0);
    stream.fail(before, FailureKind::StateLost);
    let damaged = stream.take_actions(|action| match action {
        Action::FallBack { damaged, restored } => Some((damaged.checkpoint, restored.contains("chk-2/"))),
        _ => None,
    });
    assert_eq!(damaged, [(CheckpointId(3), true)]);
    assert_eq!(stream.attempt(0, 0), before, "the restart waits for the rollback");
    stream.send(Event::OutputRolledBack(CheckpointId(3), Ok(())));
    assert_ne!(stream.attempt(0, 0), before);
    assert!(stream.restored().iter().all(|restored| restored.as_ref().unwrap().contains("chk-2/")));
    stream.fail(stream.attempt(0, 0), FailureKind::StateLost);
    assert_eq!(stream.master.status().0, JobStatus::Failing, "there is none before that");
}

/// Returns a job that rolls back the second of its two checkpoints.
fn rolling_back() -> StreamingJob {
    let mut stream = StreamingJob::start(&[("execution.checkpointing.num-retained", "2")]);
    (1..3).for_each(|checkpoint| stream.checkpoint(checkpoint, None));
    stream.fail(stream.attempt(0, 0), FailureKind::StateLost);
    stream
}

#[test]
fn a_failed_rollback_fails_the_job() {
    let mut stream = rolling_back();
    let before = stream.attempt(0, 0);
    let failure = Failure::new(FailureKind::CommitFailed, "cannot delete `part-1`");
    stream.send(Event::OutputRolledBack(CheckpointId(2), Err(failure)));
    stream.send(Event::Aborted);
    assert_eq!((stream.master.status().0, stream.attempt(0, 0)), (JobStatus::Failed, before));
    let message = &stream.master.failure().unwrap().message;
    for part in ["could not be rolled back", "cannot delete `part-1`", "/chk-1 SCRIPT"] {
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn checkpoints_need_a_folder() {
    let options = [("execution.checkpointing.interval", "1 s")].into_iter().collect();
    let error = Settings::read(&options).unwrap_err().to_string();
    assert!(error.contains("execution.checkpointing.dir"), "{error}");
}

#[test]
fn a_query_whose_rows_were_shown_takes_no_checkpoints_and_does_not_run_again() {
    let live = |graph: &mut JobGraph| graph.vertices[1].output = VertexOutput::LiveResult;
    let mut stream = StreamingJob::start_with(&[], live);
    stream.advance(10 * INTERVAL_MS);
    assert!(stream.barriers().is_empty());
    stream.fail(stream.attempt(0, 0), FailureKind::Io);
    let failure = stream.master.failure().unwrap();
    assert!(failure.message.starts_with("it broke; rows that were shown cannot be taken back"), "{failure}");
    assert_eq!(stream.master.restarts(), 0);
}

#[test]
fn a_source_is_limited_by_the_slowest_watermark_in_its_group() {
    let mut stream = StreamingJob::start(&[]);
    let [quick, slow] = [stream.attempt(0, 0), stream.attempt(0, 1)];
    let mut report = |attempt, watermark_ms| {
        let group = "g".to_owned();
        stream.send(Event::SourceTime { attempt, group, watermark_ms, max_drift_ms: 100 });
        stream.take_actions(|action| match action {
            Action::AlignSource { attempt, allowed_ms, .. } => Some((*attempt, *allowed_ms)),
            _ => None,
        })
    };
    assert_eq!(report(slow, None), [], "no source has reported a watermark");
    assert_eq!(report(quick, Some(5_000)), [(quick, 5_100)]);
    assert_eq!(report(slow, Some(200)), [(slow, 300)]);
    assert_eq!(report(quick, Some(5_000)), [(quick, 300)]);
    let old = Attempt { number: 7, ..quick };
    assert_eq!(report(old, Some(1)), [], "an attempt that does not run");
}

#[test]
fn event_time_is_held_back_by_the_slowest_split_of_the_slowest_source() {
    let mut stream = StreamingJob::start(&[]);
    let report = |attempt, watermark_ms| {
        let metrics = TaskMetrics { watermark_ms: Some(watermark_ms), ..TaskMetrics::default() };
        let split = |name: &str, is_idle| thalweg_graph::task::SplitProgress {
            split: format!("{name} at {watermark_ms}"),
            watermark_ms: Some(watermark_ms),
            is_idle,
        };
        TaskReport {
            attempt,
            metrics,
            splits: vec![split("idle", true), split("split", false)],
            awaited_job: None,
        }
    };
    let reports = vec![
        report(stream.attempt(0, 0), 50),
        report(stream.attempt(0, 1), 20),
        report(stream.attempt(1, 0), 20),
    ];
    stream.send(Event::Reports(reports));
    let explained = super::event_time::explain(stream.master.execution());
    let sink = &explained[1];
    let held = sink.held_by.as_ref().unwrap();
    assert_eq!(sink.watermark_ms, Some(20));
    assert_eq!((held.vertex, held.subtask, held.watermark_ms), (VertexId(0), 1, Some(20)));
    assert_eq!(held.split.as_deref(), Some("split at 20"));

    let idle = TaskMetrics { watermark_ms: Some(20), is_idle: true, ..TaskMetrics::default() };
    let attempt = stream.attempt(0, 1);
    stream.send(Event::Reports(vec![TaskReport {
        attempt,
        metrics: idle,
        splits: Vec::new(),
        awaited_job: None,
    }]));
    let explained = super::event_time::explain(stream.master.execution());
    assert_eq!(explained[1].held_by.as_ref().unwrap().subtask, 0, "an idle subtask is ignored");
}

#[test]
fn the_next_leader_checkpoints_right_after_the_inherited_commit() {
    let stream = StreamingJob::start(&[]);
    let graph = stream.master.execution.graph.clone();
    let settings = Settings::read(&graph.options).unwrap();
    let newest = CheckpointId(1);
    let recovered = RecoveredJob {
        complete_upto: Some(newest),
        open_commit: Some((newest, Vec::new())),
        ..RecoveredJob::default()
    };
    let mut master = JobMaster::take_over(graph, JobEpoch(0), settings, recovered, Timestamp(0));
    let running = stream.tasks.values().map(|task| thalweg_rpc::RunningTask {
        attempt: task.attempt,
        epoch: task.epoch,
        slot: task.slot,
        state: TaskState::Running,
        barrier: None,
        input_version: 0,
    });
    let location = Location { worker: WorkerId("w".to_owned()), data_address: "w:1".to_owned() };
    let returned = Event::WorkerReturned {
        location: Arc::new(location),
        running: running.collect(),
        ended: Vec::new(),
        partitions: BTreeSet::new(),
    };
    master.handle(returned, Timestamp(0));
    let actions = master.handle(Event::Reconciled, Timestamp(5));
    assert!(actions.iter().any(|action| matches!(action, Action::CommitCheckpoint { .. })), "{actions:?}");
    assert_eq!(master.deadline(), None);
    master.handle(Event::CheckpointCommitted { checkpoint: newest, outcome: Ok(()) }, Timestamp(9));
    assert_eq!(master.deadline(), Some(Timestamp(9)));
}

#[test]
fn a_leader_that_finds_no_tasks_recovers_the_output_after_the_inherited_commit() {
    let graph = StreamingJob::start(&[]).master.execution.graph.clone();
    let settings = Settings::read(&graph.options).unwrap();
    let checkpoint = CheckpointId(1);
    let recovered = RecoveredJob {
        complete_upto: Some(checkpoint),
        open_commit: Some((checkpoint, Vec::new())),
        ..RecoveredJob::default()
    };
    let mut master = JobMaster::take_over(graph, JobEpoch(0), settings, recovered, Timestamp(0));
    master.checkpoints.as_mut().unwrap().restored = Some("file:///c/chk-1/_metadata".to_owned());
    let mut steps_after = |event| {
        let steps = master.handle(event, Timestamp(5)).into_iter().filter_map(|action| match action {
            Action::CommitCheckpoint { .. } => Some("commit"),
            Action::RecoverOutput { .. } => Some("recover"),
            Action::RequestSlots { .. } => Some("slots"),
            _ => None,
        });
        Vec::from_iter(steps)
    };
    assert_eq!(steps_after(Event::Reconciled), ["commit"]);
    assert_eq!(steps_after(Event::RestartNoted(1)), [""; 0]);
    assert_eq!(steps_after(Event::CheckpointCommitted { checkpoint, outcome: Ok(()) }), ["recover"]);
    assert_eq!(steps_after(Event::OutputRecovered(Ok(()))), ["slots"]);
}

#[test]
fn two_leaders_that_find_no_tasks_do_not_use_the_same_checkpoint_ids() {
    let graph = StreamingJob::start(&[]).master.execution.graph.clone();
    let first_id = |generation| {
        let settings = Settings::read(&graph.options).unwrap();
        let recovered =
            RecoveredJob { generation, complete_upto: Some(CheckpointId(3)), ..RecoveredJob::default() };
        let mut master = JobMaster::take_over(graph.clone(), JobEpoch(0), settings, recovered, Timestamp(0));
        master.handle(Event::Reconciled, Timestamp(0));
        master.checkpoints.unwrap().next_id().0
    };
    assert_eq!([first_id(0), first_id(1)], [20, 36]);
}

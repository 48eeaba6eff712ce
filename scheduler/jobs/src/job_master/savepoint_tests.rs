//! Tests what happens between the completion of a savepoint and the end of the job that it stops.

use thalweg_graph::{CheckpointId, FailureKind, checkpoint::AfterBarrier};
use thalweg_scheduler_core::view::SavepointStatus;

use super::{
    stream_testing::{INTERVAL_MS, StreamingJob},
    *,
};

const FOLDER: &str = "file:///s/savepoint-1";
const CHECKPOINT: CheckpointId = CheckpointId(1);

fn stop() -> SavepointRequest {
    SavepointRequest { trigger: "t".to_owned(), folder: Some(FOLDER.to_owned()), then: AfterBarrier::Stop }
}

fn committing() -> StreamingJob {
    let mut stream = StreamingJob::start(&[]);
    stream.send(Event::Savepoint(stop()));
    stream.all_snapshots(1, Some("a"));
    stream.store(1);
    stream
}

fn assert_finishes_after_the_commit(mut stream: StreamingJob) {
    assert_eq!(stream.master.savepoint_status("t"), Some(SavepointStatus::InProgress));
    assert_eq!(stream.master.savepoint_folder(CHECKPOINT).as_deref(), Some(FOLDER));
    assert!(stream.final_commit().is_empty());
    stream.commit(1);
    assert_eq!(stream.master.savepoint_status("t"), Some(SavepointStatus::Completed(FOLDER.to_owned())));
    assert_eq!(stream.final_commit(), [Vec::<String>::new()]);
    stream.send(Event::Committed(Ok(())));
    assert_eq!(stream.master.status, JobStatus::Finished);
    assert_eq!(stream.attempt(0, 0).number, 0, "nothing was deployed again");
}

#[test]
fn a_stopped_job_does_not_restart_when_a_task_fails() {
    let mut stream = committing();
    stream.fail(stream.attempt(1, 0), FailureKind::Io);
    assert_finishes_after_the_commit(stream);
}

#[test]
fn a_stopped_job_does_not_restart_under_a_leader_that_finds_no_tasks() {
    let mut stream = committing();
    let graph = stream.master.execution.graph.clone();
    let settings = Settings::read(&graph.options).unwrap();
    let recovered = RecoveredJob {
        complete_upto: Some(CHECKPOINT),
        open_commit: Some((CHECKPOINT, Vec::new())),
        ..RecoveredJob::default()
    };
    stream.master = JobMaster::take_over(graph, JobEpoch(0), settings, recovered, stream.now)
        .with_fulfilled(Some(stop()));
    stream.send(Event::Reconciled);
    assert_finishes_after_the_commit(stream);
}

#[test]
fn no_checkpoint_or_savepoint_follows_a_stop_while_the_sources_close() {
    let mut stream = committing();
    stream.barriers();
    stream.stored();
    let folder = Some("file:///s/savepoint-2".to_owned());
    stream.send(Event::Savepoint(SavepointRequest { trigger: "later".to_owned(), folder, ..stop() }));
    stream.commit(1);
    stream.advance(2 * INTERVAL_MS);
    assert_eq!(stream.barriers(), []);

    stream.finish(0, 0, None);
    stream.finish(0, 1, None);
    stream.finish(1, 0, Some("b"));
    assert_eq!(stream.stored(), Vec::<String>::new());
    assert_eq!(stream.final_commit(), [["b"]]);
    stream.send(Event::Committed(Ok(())));
    assert_eq!(stream.master.status, JobStatus::Finished);
    assert!(matches!(stream.master.savepoint_status("later"), Some(SavepointStatus::Failed(_))));
}

#[test]
fn a_savepoint_fails_with_its_commit() {
    let mut stream = committing();
    let outcome = Err(Failure::new(FailureKind::Io, "no disk"));
    stream.send(Event::CheckpointCommitted { checkpoint: CHECKPOINT, outcome });
    let status = stream.master.savepoint_status("t");
    assert!(matches!(&status, Some(SavepointStatus::Failed(why)) if why.contains("no disk")), "{status:?}");
}

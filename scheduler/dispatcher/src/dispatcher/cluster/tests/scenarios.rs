//! Lost workers, leader changes, cancellations and the lease of the backup.

use thalweg_graph::{CheckpointId, checkpoint::CompletedCheckpoint};

use super::*;

#[test]
fn a_killed_workers_tasks_start_elsewhere_within_its_short_grace() {
    let mut world = World::new();
    world.register("w0");
    world.submit(graph(0, &[1], &[], &[]));
    world.register("w1");
    world.disconnect("w0", true);
    let lost = world.cluster.deadline().unwrap();
    assert_eq!(lost, world.now.after(std::time::Duration::from_millis(50)));
    world.advance(50);
    // The restart strategy's first delay.
    world.advance(200);
    assert_eq!(world.workers["w1"].running.len(), 1);
}

#[test]
fn a_job_that_waits_for_reconciliation_does_not_ask_for_more_workers() {
    let mut world = World::new();
    world.register("w0");
    world.elect();
    world.register("w1");
    world.submit(graph(0, &[1], &[], &[]));
    let facts = world.cluster.facts(JobId(0), world.now).unwrap();
    assert!(facts.job.waiting.as_ref().unwrap().ends_with("with the new leader"));
    assert_eq!(thalweg_scheduler_jobs::diagnosis::diagnose(&facts).findings[0].code, "leader-change");
}

#[test]
fn a_job_goes_on_with_fewer_slots_after_it_lost_a_worker() {
    let mut world = World::new();
    world.register("w0");
    world.register("w1");
    world.submit(graph(0, &[4, 4], &[(0, 1, ExchangeKind::Pipelined)], &[]));
    world.disconnect("w1", true);
    world.advance(50);
    world.answer_cancels();
    world.advance(200);
    assert_eq!(world.workers["w0"].running.len(), 8);
    for (attempt, _) in world.workers["w0"].running.clone() {
        world.finish("w0", attempt);
    }
    world.answer_sinks();
    assert_eq!(world.ended[&JobId(0)], JobStatus::Finished);
    assert_eq!(world.cluster.resources.slots(), (2, 2));
}

#[test]
fn slot_requests_made_before_a_job_started_shrink_with_the_cluster() {
    let mut world = World::new();
    world.register("w0");
    world.register("w1");
    let edges = [(0, 1, ExchangeKind::Pipelined), (2, 3, ExchangeKind::Pipelined)];
    world.submit(graph(0, &[4, 4, 4, 4], &edges, &[]));
    world.disconnect("w1", true);
    world.advance(50);
    world.finish_all(1);
    assert_eq!(world.ended[&JobId(0)], JobStatus::Finished);
}

#[test]
fn a_job_that_shows_as_finished_names_no_deleted_checkpoint_before_the_quorum_records_its_end() {
    let job = JobId(0);
    let mut world = World::new();
    world.register("w0");
    world.submit(graph(0, &[1], &[], &[]));
    let manifest = "file:///c/chk-1/_metadata".to_owned();
    let completed = CompletedCheckpoint { checkpoint: CheckpointId(1), manifest, savepoint: false };
    world.decide(Command::CompleteCheckpoint { job, completed, sinks: Vec::new(), trigger: None }).unwrap();
    assert_eq!(world.cluster.restore_point(job).unwrap().as_deref(), Some("file:///c/chk-1"));

    let (worker, attempt) = world.nth_running(0).unwrap();
    world.finish(&worker, attempt);
    world.quorum_stalled = true;
    world.answer_sinks();
    assert!(world.ended.is_empty());
    assert_eq!(world.cluster.jobs()[0].status, JobStatus::Finished);
    assert_eq!(world.cluster.restore_point(job).unwrap(), None);
}

/// Returns the attempts running on all workers.
fn running(world: &World) -> BTreeSet<Attempt> {
    world.workers.values().flat_map(|worker| worker.running.keys().copied()).collect()
}

#[test]
fn a_leader_change_restarts_nothing() {
    let mut world = World::new();
    world.register("w0");
    world.register("w1");
    let edges = [(0, 1, ExchangeKind::Pipelined), (1, 2, ExchangeKind::Blocking)];
    world.submit(graph(0, &[2, 2, 2], &edges, &[]));
    let before = running(&world);
    assert_eq!(before.len(), 4);
    let (name, finished) = world.nth_running(0).unwrap();
    world.finish(&name, finished);
    world.elect();
    assert_eq!(world.cluster.job_status(JobId(0)), Some(JobStatus::Reconciling));
    world.submit(graph(1, &[1], &[], &[]));
    world.register("w0");
    assert_eq!(running(&world).len(), 3, "no slots are granted during reconciliation");
    // A second task finishes while the new leader is still reconciling.
    let (name, second) = world.nth_running(0).unwrap();
    world.finish(&name, second);
    world.register("w1");
    assert_eq!(world.cluster.job_status(JobId(0)), Some(JobStatus::Running));
    assert!(running(&world).iter().all(|attempt| before.contains(attempt) || attempt.job == JobId(1)));
    let (total, free) = world.cluster.resources.slots();
    assert_eq!(
        (total, free),
        (4, 4 - world.cluster.resources.workers().map(|(_, w)| w.allocations.len() as u32).sum::<u32>())
    );
    world.finish_all(2);
    assert_eq!(world.ended[&JobId(0)], JobStatus::Finished);
    assert_eq!(world.deployed.iter().filter(|attempt| attempt.job == JobId(0)).count(), 6);
    assert_eq!(world.cluster.resources.slots(), (4, 4));
}

#[test]
fn tasks_restart_if_their_worker_misses_reconciliation() {
    let mut world = World::new();
    world.register("w0");
    world.register("w1");
    world.submit(graph(0, &[3, 3], &[(0, 1, ExchangeKind::Pipelined)], &[]));
    let before = running(&world);
    world.elect();
    world.register("w0");
    world.advance(9_000);
    assert_eq!(running(&world), before, "the reconciliation timeout has not expired");
    world.advance(1_000);
    world.advance(1_000);
    world.answer_cancels();
    world.advance(1_000);
    assert_eq!(world.workers["w0"].running.len(), 6, "all run again, on the slots that are left");
    // The worker registers too late, so its tasks are cancelled.
    world.register("w1");
    assert_eq!(world.workers["w1"].canceling, world.workers["w1"].running.keys().copied().collect());
    world.finish_all(1);
    assert_eq!(world.ended[&JobId(0)], JobStatus::Finished);
}

#[test]
fn orphaned_tasks_occupy_their_slots_until_they_stop() {
    let mut world = World::new();
    world.register("w0");
    world.submit(graph(0, &[2], &[], &[]));
    let orphans = running(&world);
    world.disconnect("w0", false);
    world.advance(60);
    world.register("w0");
    world.advance(1_000);
    assert_eq!(running(&world), orphans, "its slots are taken");
    assert_eq!(world.cluster.resources.slots(), (2, 0));
    world.update("w0", *orphans.first().unwrap(), TaskUpdate::Canceled);
    assert_eq!(running(&world).difference(&orphans).count(), 1, "one slot is free, and given out again");
    world.finish_all(1);
    assert_eq!(world.cluster.resources.slots(), (2, 2));
}

#[test]
fn a_worker_that_returns_after_a_job_ended_is_told_to_forget_it() {
    let mut world = World::new();
    world.register("w0");
    world.register("w1");
    world.submit(graph(0, &[2], &[], &[]));
    let (late, _) = world.nth_running(0).unwrap();
    world.disconnect(&late, false);
    world.decide(Command::CancelJob { job: JobId(0) }).unwrap();
    world.advance(60);
    world.answer_cancels();
    world.answer_sinks();
    assert_eq!(world.ended[&JobId(0)], JobStatus::Canceled);
    world.register(&late);
    assert_eq!(world.workers[&late].canceling.len(), world.workers[&late].running.len());
    world.answer_cancels();
    assert!(world.workers[&late].ended.is_empty(), "nothing is kept of a job that is over");
}

#[test]
fn the_next_leader_keeps_the_restart_count_and_the_last_restore() {
    let mut world = World::new();
    world.register("w0");
    let savepoint = "file:///s/savepoint-1";
    let mut stream = graph(0, &[1], &[], &[("execution.state-recovery.path", savepoint)]);
    stream.mode = RuntimeMode::Streaming;
    world.submit(stream);
    world.cluster.output_recovered(JobId(0), Ok(()), world.now);
    world.settle();
    for restarts in 0..3 {
        let before = world.cluster.job(JobId(0)).unwrap();
        assert_eq!((before.restarts, before.restored.as_ref().unwrap().path.as_str()), (restarts, savepoint));
        world.elect();
        world.register("w0");
        let after = world.cluster.job(JobId(0)).unwrap();
        assert_eq!((after.restarts, &after.restored), (before.restarts, &before.restored));
        let (name, attempt) = world.nth_running(0).unwrap();
        let failure = Failure::new(FailureKind::Io, "io");
        world.update(&name, attempt, TaskUpdate::Failed { failure, metrics: TaskMetrics::default() });
        world.advance(60_000);
    }
}

#[test]
fn the_next_leader_repeats_a_recorded_commit_or_abort() {
    for cancel in [false, true] {
        let mut world = World::new();
        world.register("w0");
        world.submit(graph(0, &[1], &[], &[]));
        if cancel {
            world.decide(Command::CancelJob { job: JobId(0) }).unwrap();
            world.answer_cancels();
            assert_eq!(world.aborts, [JobId(0)]);
        } else {
            let (name, attempt) = world.nth_running(0).unwrap();
            world.finish(&name, attempt);
            assert_eq!(world.commits, [JobId(0)]);
        }
        world.elect();
        world.register("w0");
        let requested = (std::mem::take(&mut world.commits), std::mem::take(&mut world.aborts));
        let job = vec![JobId(0)];
        assert_eq!(requested, if cancel { (vec![], job) } else { (job, vec![]) });
        (world.commits, world.aborts) = requested;
        world.answer_sinks();
        let expected = if cancel { JobStatus::Canceled } else { JobStatus::Finished };
        assert_eq!(world.ended[&JobId(0)], expected);
    }
}

#[test]
fn the_cleanup_of_a_commit_waits_for_the_quorum_and_the_next_leader_omits_its_committables() {
    let mut world = World::new();
    let job = JobId(0);
    let recorded = |world: &World| world.cluster.state.job(job).unwrap().commit.clone().unwrap();
    world.register("w0");
    world.submit(graph(0, &[1], &[], &[]));
    let (name, attempt) = world.nth_running(0).unwrap();
    let update = TaskUpdate::Finished {
        metrics: TaskMetrics::default(),
        committables: vec![thalweg_graph::table::Committable("staged".into())],
        last: None,
        exchanges: Default::default(),
    };
    world.update(&name, attempt, update);
    world.commits.clear();
    let mut sinks = recorded(&world);
    assert!(sinks[0].committables.pop().is_some());

    world.quorum_stalled = true;
    world.cluster.commit_applied(job, sinks.clone(), world.now);
    world.settle();
    assert_eq!(world.commits, []);
    world.quorum_stalled = false;
    world.settle();
    assert_eq!(world.commits, [job]);

    world.elect();
    world.register("w0");
    assert_eq!(recorded(&world), sinks);
    world.answer_sinks();
    assert_eq!(world.ended[&job], JobStatus::Finished);
}

#[test]
fn nothing_is_deployed_again_before_the_quorum_knows_of_the_restart() {
    let mut world = World::new();
    world.register("w0");
    world.submit(graph(0, &[1], &[], &[]));
    world.quorum_stalled = true;
    let (name, attempt) = world.nth_running(0).unwrap();
    let update =
        TaskUpdate::Failed { failure: Failure::new(FailureKind::Io, "io"), metrics: TaskMetrics::default() };
    world.update(&name, attempt, update);
    world.advance(60_000);
    assert!(running(&world).is_empty());
    assert!(world.cluster.deadline().is_none_or(|at| at > world.now), "the driver must not busy-loop");
    world.quorum_stalled = false;
    world.settle();
    assert_eq!(running(&world), [Attempt { number: 1, ..attempt }].into());
}

/// Accepts a script with one job, which is not planned yet.
fn accept(world: &mut World, job: u128) {
    let later = quorum::UnplannedJob {
        job: JobId(job),
        name: "j".to_owned(),
        statement: "INSERT".to_owned(),
        line: 1,
        is_query: false,
    };
    let script = quorum::ScriptRecord {
        text: "INSERT".to_owned(),
        name: None,
        options: Options::default(),
        skipped: 0,
        kept: Vec::new(),
    };
    let script = Box::new(script);
    let jobs = vec![later];
    let at = world.now;
    world.decide(Command::AcceptScript { key: None, script, jobs, at }).unwrap();
}

#[test]
fn a_job_that_is_cancelled_while_it_is_planned_is_not_begun() {
    let mut world = World::new();
    world.register("w0");
    accept(&mut world, 0);
    world.quorum_stalled = true;
    world.decide(Command::CancelJob { job: JobId(0) }).unwrap();
    // The planner has not seen the cancellation, and `EndJob` is not applied yet.
    let planned = world.cluster.submission(graph(0, &[1], &[], &[]), world.now).unwrap();
    let decided = world.cluster.apply(planned, Term(world.term), world.now);
    assert_eq!(decided, Err(Refusal::JobEnded(JobId(0))));
    world.quorum_stalled = false;
    world.settle();
    assert_eq!(world.ended[&JobId(0)], JobStatus::Canceled);
    assert_eq!(world.cluster.resources.slots(), (2, 2));
}

#[test]
fn a_job_whose_end_was_proposed_before_its_graph_leaves_no_slot_behind() {
    let mut world = World::new();
    world.register("w0");
    accept(&mut world, 0);
    world.quorum_stalled = true;
    let end = JobEnd { status: JobStatus::Failed, failure: None };
    world.cluster.end_unplanned(JobId(0), end, world.now);
    let planned = world.cluster.submission(graph(0, &[1], &[], &[]), world.now).unwrap();
    world.cluster.apply(planned, Term(world.term), world.now).unwrap();
    assert_eq!(world.cluster.resources.slots(), (2, 1));
    world.quorum_stalled = false;
    world.settle();
    assert_eq!(world.ended[&JobId(0)], JobStatus::Failed);
    assert_eq!(world.cluster.resources.slots(), (2, 2));
}

#[test]
fn tasks_that_deliver_rows_run_only_under_the_lease_of_the_backup() {
    let mut world = World::new();
    let enable = serde_json::json!({ "Backup": { "Enable": { "holder": 1 } } });
    world.decide(serde_json::from_value(enable).unwrap()).unwrap();
    world.register("w0");
    world.register("w1");
    world.submit(graph(1, &[1], &[], &[]));
    world.submit(graph(2, &[1], &[], &[("restart-strategy.type", "none")]));
    world.submit(thalweg_scheduler_core::testing::query(3));
    let write_backup = |world: &mut World| {
        for job in [1, 2] {
            world.cluster.job_backed_up(JobId(job), world.now);
        }
        world.advance(1_000);
    };
    assert_eq!(world.running_count(), 1);
    write_backup(&mut world);
    assert_eq!(world.running_count(), 3);

    world.cluster.lease_expired(world.now);
    world.settle();
    world.answer_cancels();
    world.answer_sinks();
    world.advance(5_000);
    assert_eq!(world.running_count(), 1);
    assert_eq!(world.ended, BTreeMap::from([(JobId(2), JobStatus::Failed)]));
    write_backup(&mut world);
    assert_eq!(world.running_count(), 2);
    assert_eq!(world.cluster.state.job(JobId(1)).unwrap().restarts, 0);
}

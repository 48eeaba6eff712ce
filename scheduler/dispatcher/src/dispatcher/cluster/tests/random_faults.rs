//! Random sequences of faults. No slot may leak, no attempt may be deployed twice, and every job must end once
//! the faults stop.

use proptest::prelude::*;

use super::*;

#[derive(Debug, Clone)]
enum Step {
    Submit(Vec<u32>, Vec<bool>),
    Cancel(u128),
    Register(u8),
    Disconnect(u8, bool),
    Goodbye(u8),
    Finish(usize),
    Fail(usize),
    Fetch(usize),
    AnswerCancels,
    AnswerSinks,
    Advance(u64),
    /// Stalls or resumes the quorum.
    StallQuorum(bool),
    Elect,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let shape = (proptest::collection::vec(1..4_u32, 1..4), proptest::collection::vec(any::<bool>(), 3));
    let step = prop_oneof![
        3 => shape.prop_map(|(parallelisms, kinds)| Step::Submit(parallelisms, kinds)),
        1 => (0..6_u128).prop_map(Step::Cancel),
        4 => (0..3_u8).prop_map(Step::Register),
        2 => (0..3_u8, any::<bool>()).prop_map(|(worker, killed)| Step::Disconnect(worker, killed)),
        1 => (0..3_u8).prop_map(Step::Goodbye),
        14 => any::<usize>().prop_map(Step::Finish),
        2 => any::<usize>().prop_map(Step::Fail),
        2 => any::<usize>().prop_map(Step::Fetch),
        3 => Just(Step::AnswerCancels),
        3 => Just(Step::AnswerSinks),
        4 => prop_oneof![Just(1_u64), Just(60), Just(1_000), Just(4_000)].prop_map(Step::Advance),
        3 => any::<bool>().prop_map(Step::StallQuorum),
        2 => Just(Step::Elect),
    ];
    proptest::collection::vec(step, 0..100)
}

fn take(world: &mut World, step: Step, jobs: &mut u128) {
    match step {
        Step::Submit(parallelisms, kinds) => {
            let kind = |pipelined| if pipelined { ExchangeKind::Pipelined } else { ExchangeKind::Blocking };
            let edges: Vec<_> =
                (1..parallelisms.len() as u32).map(|n| (n - 1, n, kind(kinds[n as usize - 1]))).collect();
            let graph = graph(*jobs, &parallelisms, &edges, &[]);
            *jobs += 1;
            world.submit(graph);
        }
        Step::Cancel(job) => {
            let known = job < *jobs;
            assert_eq!(world.decide(Command::CancelJob { job: JobId(job) }).is_ok(), known);
        }
        Step::Register(worker) => world.register(&format!("w{worker}")),
        Step::Disconnect(worker, killed) => world.disconnect(&format!("w{worker}"), killed),
        Step::Goodbye(worker) => {
            let name = format!("w{worker}");
            world.send(&name, ToLeader::Goodbye { reason: "drained".to_owned() });
            world.workers.remove(&name);
        }
        Step::Finish(n) => {
            if let Some((name, attempt)) = world.nth_running(n) {
                world.finish(&name, attempt);
            }
        }
        Step::Fail(n) => {
            if let Some((name, attempt)) = world.nth_running(n) {
                let failure = Failure::new(FailureKind::Io, "io");
                let update = TaskUpdate::Failed { failure, metrics: TaskMetrics::default() };
                world.update(&name, attempt, update);
            }
        }
        Step::Fetch(n) => {
            if let Some((name, attempt)) = world.nth_running(n) {
                let inputs = &world.workers[&name].running[&attempt].inputs;
                let producer = inputs.first().map_or(attempt, |gate| gate.producers[0].id.producer);
                let kind = FailureKind::FetchFailed { edge: EdgeId(0), producer };
                let failure = Failure::new(kind, "unreadable");
                let update = TaskUpdate::Failed { failure, metrics: TaskMetrics::default() };
                world.update(&name, attempt, update);
            }
        }
        Step::AnswerCancels => world.answer_cancels(),
        Step::AnswerSinks => world.answer_sinks(),
        Step::Advance(ms) => world.advance(ms),
        Step::StallQuorum(quorum_stalled) => {
            world.quorum_stalled = quorum_stalled;
            world.settle();
        }
        Step::Elect => world.elect(),
    }
}

proptest! {
    #[test]
    fn whatever_happens_every_job_ends_and_every_slot_comes_back(steps in steps()) {
        let mut world = World::new();
        let mut jobs = 0;
        for step in steps {
            take(&mut world, step, &mut jobs);
        }
        world.heal(jobs as usize);
        // Orphaned tasks on reconnected workers may still be running.
        world.answer_cancels();
        let (total, free) = world.cluster.resources.slots();
        prop_assert_eq!((total, free), (3 * SLOTS, 3 * SLOTS));
        prop_assert!(world.cluster.masters.is_empty());
    }
}

//! `pregel`. `EDGES` and its answers are the first line of `libraries/graphs/testdata/simple_graphs.jsonl`.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::SeqCst},
};

use ::thalweg::{
    stream::{ComputeFunction, Vertex},
    testing::TestRun,
};
use anyhow::{Result, ensure};

type Edge = (i64, i64, f64);

#[rustfmt::skip]
const EDGES: [Edge; 18] = [
    (1, 2, 0.66), (1, 3, 0.87), (1, 6, 0.72), (1, 10, 0.24), (2, 6, 0.58), (3, 5, 0.54),
    (3, 7, 0.95), (3, 9, 0.68), (4, 10, 0.98), (5, 1, 0.47), (5, 10, 0.76), (6, 3, 0.46),
    (6, 9, 0.47), (7, 9, 0.58), (8, 6, 0.21), (8, 9, 0.97), (9, 3, 0.52), (9, 6, 0.92),
];

/// After two iterations.
#[rustfmt::skip]
const RANKS: [f64; 10] = [
    0.051670416666667, 0.04366625, 0.229214166666667, 0.02964125, 0.06640375,
    0.185970416666667, 0.06640375, 0.02964125, 0.211718333333333, 0.085670416666667,
];

const FAR: f64 = f64::INFINITY;
const DISTANCES: [f64; 10] = [0.0, 0.66, 0.87, FAR, 1.41, 0.72, 1.82, FAR, 1.19, 0.24];

/// Calls `before` with the superstep of vertex 1.
#[derive(Clone)]
struct PageRank {
    before: Arc<dyn Fn(u64) -> Result<()> + Send + Sync>,
}

impl ComputeFunction for PageRank {
    type Id = i64;
    type Edge = f64;
    type Value = f64;
    type Message = f64;

    const COMBINER: Option<fn(&mut f64, f64)> = Some(|sum, rank| *sum += rank);

    fn initial_value(&mut self, _: &i64) -> f64 {
        0.0
    }

    fn compute(&mut self, vertex: &mut Vertex<Self>, messages: &[f64]) -> Result<()> {
        assert!(messages.len() <= 1);
        if *vertex.id() == 1 {
            (self.before)(vertex.superstep())?;
        }
        let count = vertex.vertex_count() as f64;
        let received = messages.iter().sum::<f64>() + vertex.previous_sum("dangling") / count;
        let rank = if vertex.superstep() == 0 { 1.0 / count } else { 0.15 / count + 0.85 * received };
        *vertex.value_mut() = rank;
        match vertex.edges().len() {
            _ if vertex.superstep() == 2 => vertex.vote_to_halt(),
            0 => vertex.add_to_sum("dangling", rank),
            edges => vertex.send_to_neighbors(rank / edges as f64),
        }
        Ok(())
    }
}

/// The distances from vertex 1, without a combiner.
#[derive(Clone)]
struct Distances;

impl ComputeFunction for Distances {
    type Id = i64;
    type Edge = f64;
    type Value = f64;
    type Message = f64;

    fn initial_value(&mut self, _: &i64) -> f64 {
        FAR
    }

    fn compute(&mut self, vertex: &mut Vertex<Self>, messages: &[f64]) -> Result<()> {
        let distance = messages.iter().copied().fold(if *vertex.id() == 1 { 0.0 } else { FAR }, f64::min);
        if distance < *vertex.value() {
            *vertex.value_mut() = distance;
            vertex.edges().iter().for_each(|(target, length)| vertex.send(*target, distance + length));
        }
        vertex.vote_to_halt();
        Ok(())
    }
}

/// Each vertex sends a message of `bytes` to the vertex with the next id, and counts the bytes that it gets.
#[derive(Clone)]
struct PassOn {
    bytes: usize,
    modulus: i64,
}

impl ComputeFunction for PassOn {
    type Id = i64;
    type Edge = f64;
    type Value = f64;
    type Message = String;

    fn initial_value(&mut self, _: &i64) -> f64 {
        0.0
    }

    fn compute(&mut self, vertex: &mut Vertex<Self>, messages: &[String]) -> Result<()> {
        *vertex.value_mut() += (vertex.superstep() as usize * messages.concat().len()) as f64;
        if vertex.superstep() == 0 {
            vertex.send((vertex.id() + 1) % self.modulus, "x".repeat(self.bytes));
        }
        ensure!(vertex.superstep() > 0 || messages.is_empty(), "a message has come in its own superstep");
        vertex.vote_to_halt();
        Ok(())
    }
}

fn job<F>(function: F, edges: impl IntoIterator<Item = Edge>, parallelism: &str) -> TestRun
where
    F: ComputeFunction<Id = i64, Edge = f64, Value = f64> + Sync,
{
    let run = TestRun::new(move |env| {
        env.sql::<Edge>("SELECT * FROM edges")?.pregel(function.clone(), 20).insert_into("results")
    });
    run.option("parallelism.default", parallelism).input("edges", edges).output::<(i64, f64)>("results")
}

#[track_caller]
fn assert_values(job: TestRun, expected: &[f64]) {
    let found = job.run().unwrap().query::<f64>("SELECT f1 FROM results ORDER BY f0").unwrap();
    let is_close = |(found, expected): (&f64, &f64)| found == expected || (found - expected).abs() < 1e-12;
    assert!(found.len() == expected.len() && found.iter().zip(expected).all(is_close), "{found:?}");
}

#[track_caller]
fn assert_fails(job: TestRun, part: &str) {
    let error = format!("{:#}", job.run().err().expect("the program has run"));
    assert!(error.contains(part) && error.contains("`pregel "), "{error}");
}

#[test]
fn ranks_and_distances_are_those_of_networkx() {
    for parallelism in ["1", "3"] {
        assert_values(job(PageRank { before: Arc::new(|_| Ok(())) }, EDGES, parallelism), &RANKS);
        assert_values(job(Distances, EDGES, parallelism), &DISTANCES);
    }
}

#[test]
fn a_graph_may_be_empty_or_have_loops_and_repeated_edges() {
    assert_values(job(Distances, [], "3"), &[]);
    assert_values(job(Distances, [(1, 1, 1.0), (1, 2, 5.0), (1, 2, 4.0)], "3"), &[0.0, 4.0]);
}

#[test]
fn a_superstep_may_take_several_exchanges() {
    let edges = (0..20_000).map(|id| (id, id, 0.0));
    assert_values(job(PassOn { bytes: 1_000, modulus: 20_000 }, edges, "3"), &[1_000.0; 20_000]);
}

#[test]
fn a_restart_in_one_process_begins_again() {
    let calls = Arc::new([0; 3].map(AtomicU64::new));
    let counted = Arc::clone(&calls);
    let before = Arc::new(move |superstep: u64| -> Result<()> {
        ensure!(counted[superstep as usize].fetch_add(1, SeqCst) > 0 || superstep != 1, "a service is down");
        Ok(())
    });
    let run = job(PageRank { before }, EDGES, "3")
        .option("restart-strategy.type", "fixed-delay")
        .option("restart-strategy.fixed-delay.delay", "1 ms");
    assert_values(run, &RANKS);
    assert_eq!(calls.each_ref().map(|calls| calls.load(SeqCst)), [2, 2, 1]);
}

#[test]
fn each_mistake_gives_one_error() {
    let negative_cycle = [(1, 2, -1.0), (2, 1, -1.0)];
    assert_fails(job(Distances, negative_cycle, "3"), "1 of 2 vertices are still active after 20 supersteps");
    assert_fails(job(PassOn { bytes: 1, modulus: 99 }, EDGES, "3"), "vertex (11), which no edge has");
    let before = Arc::new(|_: u64| -> Result<()> { anyhow::bail!("no rank") });
    assert_fails(job(PageRank { before }, EDGES, "3"), "vertex (1) in superstep 0: no rank");
    assert_fails(job(Distances, EDGES, "1").streaming(), "iterates, which only a batch job can");
}

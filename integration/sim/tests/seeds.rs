//! Tests of whole runs: a seed always produces the same trace, and the first 200 seeds violate no invariant.

use std::process::{Command, Output};

/// The seeds that run on every change.
const SEEDS: &str = "0..200";

fn sim(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_thalweg-sim")).args(arguments).output().expect("it was built")
}

fn trace(seed: u64) -> String {
    let output = sim(&["--alone", &seed.to_string()]);
    String::from_utf8(output.stdout).expect("a trace is text")
}

#[test]
fn the_same_seed_gives_the_same_trace_byte_for_byte() {
    for seed in [1, 2, 3] {
        let once = trace(seed);
        assert_eq!(once, trace(seed), "seed {seed}");
        assert!(once.lines().count() > 50, "the trace is too short:\n{once}");
    }
    let without_seed =
        |trace: String| trace.lines().filter(|line| !line.contains("seed")).collect::<String>();
    assert_ne!(without_seed(trace(1)), without_seed(trace(2)), "different seeds give different traces");
}

#[test]
fn no_seed_breaks_an_invariant() {
    let output = sim(&[SEEDS, "--trace"]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    let verdict = stdout.lines().last().unwrap_or_default();
    assert!(output.status.success() && verdict.starts_with("200 runs"), "{stdout}");
    // Passing means little unless the runs exercised every kind of fault and operation.
    let count = |happened: &dyn Fn(&str) -> bool| stdout.lines().filter(|line| happened(line)).count();
    let of_containers = [
        "Surplus",
        "Rescinded",
        "FailedLaunch",
        "HungLaunch",
        "Repeated",
        "Preempted",
        "Reclaimed",
        "Unreachable",
        "Stranded",
    ];
    let of_hosts =
        ["Crashed", "Partitioned", "OneWay", "Held", "Slow", "Disk", "NodeDown", "NodeCutOff", "Terminated"];
    for fault in of_hosts.iter().chain(&of_containers) {
        assert!(count(&|line| line.contains(&format!("FAULT {fault}"))) > 10, "{fault}");
    }
    for end in ["InOrder(\"it was drained", "InOrder(\"the worker was asked to stop"] {
        assert!(count(&|line| line.contains(end)) > 0, "{end}");
    }
    assert!(count(&|line| line.contains("is planned for")) > 500, "schedule fire times");
    assert!(count(&|line| line.contains("FAULT Corrupted")) > 10, "corrupt checkpoints");
    assert!(count(&|line| line.contains("rolls back")) > 0, "restores from the previous checkpoint");
    for operation in ["Rescale", "Stop", "Cancel"] {
        assert!(count(&|line| line.contains("is granted") && line.contains(operation)) > 5, "{operation}");
    }
}

#[test]
fn two_years_of_schedules_run_once_and_in_order() {
    for seed in 0..2 {
        let summary =
            thalweg_sim::calendar::run(seed).unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
        let faults = [summary.leader_changes, summary.clock_jumps, summary.slow_looks, summary.failed_jobs];
        let reactions = [summary.reruns, summary.rejected];
        assert!(
            summary.runs > 30_000 && faults.iter().chain(&reactions).all(|count| *count > 5),
            "{summary:?}"
        );
    }
}

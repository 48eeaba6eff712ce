//! Rules for a slow job: the vertex that limits its speed, skew, and checkpoints that fail or take long.
//!
//! Rates are milliseconds per second. Backpressure spreads upstream from the bottleneck, so that is the
//! vertex which makes others wait and does not wait itself.

use thalweg_graph::{TaskState, VertexOutput, options, table::STEP_CONNECTOR};
use thalweg_scheduler_core::view::{CheckpointRecord, CheckpointStatus};

use super::{
    facts::{Facts, TaskFacts, VertexFacts},
    finding::Finding,
    words::{clause, count, share, span},
};

/// A task that waits this much for its consumers is held up by them. It is Flink's level `HIGH`.
pub(super) const BACKPRESSURED_MS: f64 = 500.0;
/// A task that is this busy has no reserve left.
pub(super) const SATURATED_MS: f64 = 900.0;
/// A subtask is skewed if it has read this many times the average of its siblings.
const SKEW_FACTOR: u64 = 3;
/// Fewer rows say nothing about their distribution.
const SKEW_ROWS_MIN: u64 = 1_000;
/// A checkpoint is slow if it takes longer than both this and its interval.
const SLOW_CHECKPOINT_MS: u64 = 5_000;

/// Returns a finding for each vertex that limits the job's speed.
pub(super) fn bottlenecks(facts: &Facts) -> impl Iterator<Item = Finding> {
    (0..facts.vertices.len()).filter_map(|position| bottleneck(facts, position))
}

fn bottleneck(facts: &Facts, position: usize) -> Option<Finding> {
    let vertex = &facts.vertices[position];
    // Waiting for a command counts as busy time, but no option makes it faster.
    if matches!(&*vertex.output, VertexOutput::Sink(sink) if sink.table.connector() == STEP_CONNECTOR) {
        return None;
    }
    if backpressure(vertex) >= BACKPRESSURED_MS {
        return matches!(*vertex.output, VertexOutput::LiveResult).then(|| slow_client(vertex));
    }
    let (index, task) =
        vertex.running().max_by(|(_, a), (_, b)| a.rates.busy_ms.total_cmp(&b.rates.busy_ms))?;
    let held_up = held_up_by(facts, position);
    if held_up.is_none() && task.rates.busy_ms < SATURATED_MS {
        return None;
    }
    let mut cause = format!(
        "`{}` limits the job's speed: it is busy {} of the time",
        vertex.name,
        share(task.rates.busy_ms)
    );
    if let Some(producer) = held_up {
        cause +=
            &format!(", and `{}` waits for it {} of the time", producer.name, share(backpressure(producer)));
    }
    let finding = match siblings_rows(vertex, index).filter(|average| is_skewed(task, *average)) {
        Some(average) => {
            let rows = task.metrics.records_in;
            let skew = format!("Subtask {index} has read {rows} rows, and the others {average} on average.");
            Finding::note("skew", format!("{cause}. {skew}")).advise(against_skew(vertex))
        }
        None => Finding::note("bottleneck", format!("{cause}.")).advise(against_load(facts, vertex, task)),
    };
    // A batch job is meant to run as fast as its slowest vertex can.
    Some(finding.at(&vertex.name).warn_if(facts.is_stream()))
}

fn backpressure(vertex: &VertexFacts) -> f64 {
    vertex.peak(|rates| rates.backpressured_ms)
}

/// Returns a backpressured producer among whose consumers this vertex has the least time to spare.
fn held_up_by(facts: &Facts, position: usize) -> Option<&VertexFacts> {
    let load = |vertex: &VertexFacts| vertex.peak(|rates| rates.busy_ms + rates.backpressured_ms);
    let vertex = &facts.vertices[position];
    let waits_for_it = |producer: &&usize| {
        let mut consumers = facts.vertices.iter().filter(|other| other.producers.contains(producer));
        backpressure(&facts.vertices[**producer]) >= BACKPRESSURED_MS
            && consumers.all(|other| load(other) <= load(vertex))
    };
    vertex.producers.iter().find(waits_for_it).map(|producer| &facts.vertices[*producer])
}

/// Returns the average input of the other subtasks that have started, if any have.
fn siblings_rows(vertex: &VertexFacts, index: usize) -> Option<u64> {
    let started = vertex.tasks.iter().enumerate().filter(|(other, task)| {
        *other != index && matches!(task.state, TaskState::Running | TaskState::Finished)
    });
    let rows: Vec<u64> = started.map(|(_, task)| task.metrics.records_in).collect();
    rows.iter().sum::<u64>().checked_div(rows.len() as u64)
}

fn is_skewed(task: &TaskFacts, siblings_rows: u64) -> bool {
    task.metrics.records_in >= SKEW_ROWS_MIN.max(siblings_rows.saturating_mul(SKEW_FACTOR))
}

fn against_skew(vertex: &VertexFacts) -> &'static str {
    match vertex.producers.is_empty() {
        true => "More subtasks will not help: spread the input over more files or partitions of even size.",
        false => "More subtasks will not help: filter out the most frequent keys, or use a finer key.",
    }
}

fn against_load(facts: &Facts, vertex: &VertexFacts, task: &TaskFacts) -> String {
    let raise = match facts.is_stream() {
        true if facts.autoscaler.is_some() => "let the autoscaler raise the parallelism".to_owned(),
        true => format!("raise the parallelism, as with `thalweg rescale -p N {}`", facts.job.summary.job),
        false => "raise `parallelism.default`".to_owned(),
    };
    match &*vertex.output {
        _ if task.rates.busy_ms < BACKPRESSURED_MS => {
            format!("It mostly waits, as for lookups by key. Check the system that it asks, or {raise}.")
        }
        VertexOutput::Sink(sink) => format!(
            "Writing to `{}` counts as busy time. Check that table's system and rate limit, or {raise}.",
            sink.table.path.table
        ),
        _ => format!("To go faster, {raise}."),
    }
}

fn slow_client(vertex: &VertexFacts) -> Finding {
    let cause =
        format!("The job waits {} of the time for its client to read rows.", share(backpressure(vertex)));
    Finding::note("slow-client", cause)
        .at(&vertex.name)
        .advise("Read faster, or insert the rows into a table.")
}

/// Reports checkpoints that fail or take long.
pub(super) fn checkpoints(facts: &Facts) -> Option<Finding> {
    let newest_first = || facts.job.checkpoints.iter().rev().filter(|record| !record.savepoint);
    let ended = newest_first().find(|record| record.status != CheckpointStatus::InProgress);
    if let Some(CheckpointRecord { checkpoint, status: CheckpointStatus::Failed(why), .. }) = ended
        // One that a restart "aborted" is not to blame.
        && why.starts_with(&format!("checkpoint {checkpoint} failed"))
    {
        let failed = count(facts.job.checkpoint_counts.failed, "failure");
        let cause =
            format!("Checkpoints fail ({failed} so far), so no output is committed: {}.", clause(why));
        let advice = "Check the checkpoint directory. If they time out, relieve the bottleneck or raise \
                      `execution.checkpointing.timeout`.";
        return Some(Finding::warning("checkpoints-fail", cause).advise(advice));
    }
    let interval = facts.job.options.get(&options::CHECKPOINT_INTERVAL).unwrap_or_default();
    let slow_ms = SLOW_CHECKPOINT_MS.max(interval.as_millis() as u64);
    let mut latest = newest_first().next().into_iter().chain(ended);
    latest.find_map(|record| slow_checkpoint(facts, record, slow_ms))
}

fn slow_checkpoint(facts: &Facts, record: &CheckpointRecord, slow_ms: u64) -> Option<Finding> {
    let took_ms = record.ended.unwrap_or(facts.now).since_ms(record.triggered);
    let (id, took) = (record.checkpoint, span(took_ms));
    let cause = match record.status {
        _ if took_ms <= slow_ms => return None,
        CheckpointStatus::Failed(_) => return None,
        CheckpointStatus::InProgress => format!("Checkpoint {id} has been under way for {took}."),
        CheckpointStatus::Completed => format!(
            "Checkpoint {id} took {took}. The slowest subtask needed {} to store its state.",
            span(record.sync_ms_max + record.async_ms_max)
        ),
    };
    let advice = "A checkpoint queues behind rows, so relieve the bottleneck if there is one. Otherwise \
                  check the speed of the checkpoint directory and of the sinks' commits.";
    Some(Finding::warning("checkpoints-slow", cause).advise(advice))
}

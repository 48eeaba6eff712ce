//! Decides how long a stream's source may let rows gather once it has caught up.
//!
//! A wake-up costs about as much as several hundred rows. So a source waits where its rows would wait anyway.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    JobEdge, Options, VertexId,
    exchange::Partitioning,
    options::{BUFFER_TIMEOUT, CHECKPOINT_INTERVAL, InvalidValue},
};

const SINK_DELAY_MS: &str = "$internal.sink-delay-ms";
const BEFORE_SHUFFLE: &str = "$internal.vertices-before-shuffle";
/// A longer wait would save little more.
const INTERVAL_MAX: Duration = Duration::from_millis(100);
/// A source adds at most a tenth to the time that rows wait in a sink.
const SINK_DELAY_PARTS: u32 = 10;
/// A twentieth of the buffer timeout lets a branch gather the batches of one fetch.
const BRANCH_TIMEOUT_PARTS: u32 = 20;

/// Stores among a job's options how long the promptest of its outputs may keep rows from their readers.
pub fn record_sink_delay(options: &mut Options, delay: Duration) {
    let delay_ms = delay.min(INTERVAL_MAX * SINK_DELAY_PARTS).as_millis();
    options.set_or_remove(SINK_DELAY_MS, (delay_ms > 0).then(|| delay_ms.to_string()).as_deref());
}

/// Stores the sources whose rows all pass a shuffle, and the branches that forward edges lead to from them.
/// `inner` has the vertices without a sink or a result.
pub fn record_shuffles(options: &mut Options, mut inner: BTreeSet<VertexId>, edges: &[JobEdge]) {
    let mut edges = Vec::from_iter(edges);
    edges.sort_by_key(|edge| edge.source);
    let is_forward = |edge: &JobEdge| matches!(edge.partitioning, Partitioning::Forward);
    for edge in edges.iter().rev() {
        if is_forward(edge) && !inner.contains(&edge.target) {
            inner.remove(&edge.source);
        }
    }
    for edge in edges {
        if !is_forward(edge) || !inner.contains(&edge.source) {
            inner.remove(&edge.target);
        }
    }
    let list = Vec::from_iter(inner.iter().map(|vertex| vertex.0.to_string())).join(",");
    options.set_or_remove(BEFORE_SHUFFLE, (!list.is_empty()).then_some(list.as_str()));
}

fn is_before_shuffle(options: &Options, vertex: VertexId) -> bool {
    options.0.get(BEFORE_SHUFFLE).is_some_and(|list| list.split(',').any(|id| id.parse() == Ok(vertex.0)))
}

/// Returns a vertex's buffer timeout. It is short in a branch, whose rows have already waited in their source.
pub fn buffer_timeout(
    options: &Options,
    vertex: VertexId,
    is_source: bool,
) -> Result<Duration, InvalidValue> {
    let timeout = options.get(&BUFFER_TIMEOUT)?;
    Ok(if !is_source && is_before_shuffle(options, vertex) {
        timeout / BRANCH_TIMEOUT_PARTS
    } else {
        timeout
    })
}

/// Returns the interval of a source, or zero.
pub fn of(options: &Options, source: VertexId) -> Result<Duration, InvalidValue> {
    let mut sink_delay =
        Duration::from_millis(options.0.get(SINK_DELAY_MS).and_then(|ms| ms.parse().ok()).unwrap_or(0));
    let checkpoints = options.get(&CHECKPOINT_INTERVAL)?;
    if !checkpoints.is_zero() {
        sink_delay = sink_delay.min(checkpoints);
    }
    let timeout = options.get(&BUFFER_TIMEOUT)?;
    // Half, so that the fetch and the operators fit within the timeout too.
    let for_shuffle = if is_before_shuffle(options, source) { timeout / 2 } else { Duration::ZERO };
    Ok((sink_delay / SINK_DELAY_PARTS).max(for_shuffle).min(timeout).min(INTERVAL_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EdgeId, exchange::ExchangeKind};

    #[test]
    fn a_shared_source_waits_if_all_its_branches_are_shuffled() {
        use Partitioning::{Forward, Single};
        for (to_sink, interval_ms, timeouts_ms) in [(Single, 50, [100, 5, 5, 100]), (Forward, 0, [100; 4])] {
            let edges = [(2, 4, to_sink), (0, 1, Forward), (0, 2, Forward), (1, 3, Single), (3, 4, Single)];
            let edges = edges.map(|(source, target, partitioning)| JobEdge {
                id: EdgeId(0),
                source: VertexId(source),
                target: VertexId(target),
                partitioning,
                kind: ExchangeKind::Pipelined,
            });
            let mut options = Options::default();
            record_shuffles(&mut options, (0..4).map(VertexId).collect(), &edges);
            assert_eq!(of(&options, VertexId(0)), Ok(Duration::from_millis(interval_ms)));
            let timeout_ms = |id| buffer_timeout(&options, VertexId(id), id == 0).unwrap().as_millis();
            assert_eq!([0, 1, 2, 3].map(timeout_ms), timeouts_ms);
        }
    }

    #[test]
    fn a_source_waits_only_where_its_rows_would() {
        for (sink_ms, checkpoints, timeout, is_shuffled, expected_ms) in [
            (0, "10 s", "100 ms", false, 0),
            (0, "10 s", "100 ms", true, 50),
            (200, "10 s", "100 ms", false, 20),
            (u64::MAX, "300 ms", "100 ms", false, 30),
            (u64::MAX, "0 ms", "1 min", true, 100),
            (u64::MAX, "10 s", "0 ms", true, 0),
        ] {
            let mut options =
                Options::from_iter([(CHECKPOINT_INTERVAL.name, checkpoints), (BUFFER_TIMEOUT.name, timeout)]);
            record_sink_delay(&mut options, Duration::from_millis(sink_ms));
            options.set_or_remove(BEFORE_SHUFFLE, is_shuffled.then_some("0"));
            assert_eq!(of(&options, VertexId(0)), Ok(Duration::from_millis(expected_ms)));
        }
    }
}

//! The distances from one vertex. Without weights, they are the depths of a breadth-first search.
//!
//! This is delta-stepping (Meyer and Sanders). In a *step*, each subtask runs Dijkstra's algorithm up to
//! `delta` beyond the nearest pending vertex of all subtasks, and sends the lowered distances of mirrors to
//! their owners. A large `delta` visits vertices before their distance is final, and a small one takes many
//! steps, so it follows the share of repeated visits.

use std::mem;

use arrow::{buffer::Buffer, util::display::array_value_to_string};
use thalweg_library::{Error, Progress, Result, Subtask};

use crate::{
    adjacency::Adjacency,
    distance_queue::DistanceQueue,
    keys::VertexId,
    messages::{exchange, sum},
    shuffle::CHUNKS,
};

/// The memory for the distances, the pending vertices, and their messages.
pub const BYTES_PER_MIRROR: usize = 48;

/// About this many visits cost as much as an exchange.
const VISITS_PER_EXCHANGE: f64 = 128.0;

/// `delta` shrinks if a greater share of a step's visits are repeated.
const REPEATED_SHARE_MAX: f64 = 0.2;

/// Bounds the time until the next checkpoint, or until the search is cancelled.
const VISITS_PER_QUEUE_MAX: usize = 1 << 20;

/// The end of a round costs an exchange, so this many short steps share one.
const STEPS_PER_ROUND: u64 = 32;
const SHORT_STEP_VISITS: f64 = 10_000.0;

/// Collective: returns the distance of each own vertex, or `None` if it is unreachable or beyond
/// `max_distance`. The rows must have the outgoing edges.
pub fn run(
    subtask: &mut Subtask,
    graph: &mut Adjacency,
    source: &VertexId,
    max_distance: Option<f64>,
) -> Result<impl Iterator<Item = Option<f64>> + use<>> {
    let source = find_source(subtask, graph, source)?;
    let (round, initial) = match subtask.restore(graph.digest)? {
        Some((round, state)) => (round, state.typed_data().to_vec()),
        None => (
            0,
            graph
                .own
                .clone()
                .map(|vertex| if Some(vertex) == source { 0.0 } else { f64::INFINITY })
                .collect(),
        ),
    };
    let own = graph.own_position()..graph.own_position() + graph.own.len();
    let mut search = Search::new(graph, max_distance.unwrap_or(f64::INFINITY));
    own.clone().zip(initial).for_each(|(position, distance)| search.offer(position, distance));
    search.run(subtask, round)?;
    let distances = search.distances.into_iter().take(own.end).skip(own.start);
    Ok(distances.map(|distance| distance.is_finite().then_some(distance)))
}

/// Collective: returns the source's number, or `None` in the empty graph.
fn find_source(subtask: &mut Subtask, graph: &Adjacency, source: &VertexId) -> Result<Option<u32>> {
    let id = source.to_array()?;
    match graph.dictionary.find(subtask, &id)? {
        None if graph.owners.end() > 0 => Err(Error::Invalid(format!(
            "the source `{}` is not a vertex of the graph: give an id that an edge has",
            array_value_to_string(&id, 0)?
        ))),
        found => Ok(found),
    }
}

/// What one subtask or all did in a step, and what is left.
#[derive(Default)]
struct StepSummary {
    visits: f64,
    repeated_visits: f64,
    farthest_visited: f64,
    pending: f64,
    nearest_pending: f64,
}

impl StepSummary {
    fn encode(&self) -> [u64; 5] {
        [self.visits, self.repeated_visits, self.farthest_visited, self.pending, self.nearest_pending]
            .map(f64::to_bits)
    }

    /// Adds the step with which a message starts, and returns the rest of the message.
    fn merge<'a>(&mut self, message: &'a [u64]) -> &'a [u64] {
        let (header, rest) = message.split_first_chunk().expect("a message starts with a step");
        let [visits, repeated_visits, farthest_visited, pending, nearest_pending] =
            header.map(f64::from_bits);
        self.visits += visits;
        self.repeated_visits += repeated_visits;
        self.farthest_visited = self.farthest_visited.max(farthest_visited);
        self.pending += pending;
        self.nearest_pending = self.nearest_pending.min(nearest_pending);
        rest
    }

    /// Returns the `delta` of the next step, if this one began at the distance `start`.
    fn next_delta(&self, start: f64, delta: f64) -> f64 {
        let used = (self.farthest_visited - start).max(0.0);
        match self.repeated_visits > REPEATED_SHARE_MAX * self.visits + VISITS_PER_EXCHANGE {
            true => 0.75 * used,
            false => delta.max(1.25 * used.max(self.nearest_pending - start)),
        }
    }
}

/// `distances` and `mirrors` are indexed by position in the graph's mirrors.
struct Search<'a> {
    graph: &'a mut Adjacency,
    max_distance: f64,
    distances: Vec<f64>,
    mirrors: Vec<MirrorState>,
    /// One for all chunks if they are in memory. Otherwise one for each, so that a step reads a chunk once.
    queues: Vec<DistanceQueue>,
    /// The entries of all queues.
    queued: usize,
    /// The vertices of other subtasks whose distance was lowered in this step.
    outgoing: Vec<u32>,
}

enum MirrorState {
    Own { chunk: u8, is_visited: bool },
    Remote { is_outgoing: bool },
}

impl<'a> Search<'a> {
    fn new(graph: &'a mut Adjacency, max_distance: f64) -> Self {
        let mirrors = graph.mirrors.vertices.iter().map(|vertex| match graph.chunk_of(*vertex) {
            Some(chunk) => MirrorState::Own { chunk: chunk as u8, is_visited: false },
            None => MirrorState::Remote { is_outgoing: false },
        });
        Self {
            max_distance,
            distances: vec![f64::INFINITY; graph.mirrors.len()],
            mirrors: mirrors.collect(),
            queues: vec![DistanceQueue::default(); if graph.has_spilled() { CHUNKS } else { 1 }],
            queued: 0,
            outgoing: Vec::new(),
            graph,
        }
    }

    /// Collective: takes steps until no vertex is pending. Returns the number of visits in all subtasks.
    fn run(&mut self, subtask: &mut Subtask, mut round: u64) -> Result<f64> {
        // Reading the chunks for a further step costs more than repeated visits do.
        let has_spilled = sum(subtask, self.graph.has_spilled().into())? > 0.0;
        let has_limit = !has_spilled && subtask.parallelism() > 1;
        let mut start = 0.0;
        let mut delta = 0.0;
        let mut visits = 0.0;
        for number in 0u64.. {
            let limit = if has_limit { f64::MAX.min(start + delta) } else { f64::MAX };
            let mut step = StepSummary::default();
            (0..self.queues.len()).try_for_each(|queue| self.visit(queue, limit, &mut step))?;
            let step = self.send_to_owners(subtask, step)?;
            delta = step.next_delta(start, delta);
            start = step.nearest_pending;
            visits += step.visits;
            let is_long = has_spilled || step.visits > SHORT_STEP_VISITS;
            if is_long || step.pending == 0.0 || number.is_multiple_of(STEPS_PER_ROUND) {
                round += 1;
                let own = &self.distances[self.graph.own_position()..][..self.graph.own.len()];
                subtask
                    .end_round(Progress { round, error: step.pending }, || Ok(Buffer::from_slice_ref(own)))?;
            }
            if step.pending == 0.0 {
                break;
            }
        }
        Ok(visits)
    }

    /// Lowers a vertex's distance if the new one is shorter, and makes the vertex pending.
    #[inline]
    fn offer(&mut self, position: usize, distance: f64) {
        if distance < self.distances[position] && distance <= self.max_distance {
            self.lower(position, distance);
        }
    }

    fn lower(&mut self, position: usize, distance: f64) {
        self.distances[position] = distance;
        match &mut self.mirrors[position] {
            MirrorState::Remote { is_outgoing: true } => {}
            MirrorState::Remote { is_outgoing } => {
                *is_outgoing = true;
                self.outgoing.push(position as u32);
            }
            MirrorState::Own { chunk, .. } => {
                let queue = usize::from(*chunk).min(self.queues.len() - 1);
                self.queues[queue].push(position, distance);
                self.queued += 1;
            }
        }
        // Memory is reserved for each vertex, but each edge can add an entry.
        if self.queued > self.graph.own.len() * 3 / 2 {
            self.queues.iter_mut().for_each(|queue| queue.remove_outdated(&self.distances));
            self.queued = self.queues.iter().map(DistanceQueue::len).sum();
        }
    }

    /// Runs Dijkstra's algorithm on the vertices of one queue, up to the distance `limit`.
    fn visit(&mut self, queue: usize, limit: f64, step: &mut StepSummary) -> Result<()> {
        let mut chunks = [const { None }; CHUNKS];
        for _ in 0..VISITS_PER_QUEUE_MAX {
            let Some((position, distance)) = self.queues[queue].pop(limit) else { break };
            self.queued -= 1;
            if distance == self.distances[position]
                && let MirrorState::Own { chunk, is_visited } = &mut self.mirrors[position]
            {
                step.visits += 1.0;
                step.repeated_visits += f64::from(mem::replace(is_visited, true));
                step.farthest_visited = step.farthest_visited.max(distance);
                let (chunk, positions) = match &mut chunks[usize::from(*chunk)] {
                    Some(loaded) => loaded,
                    empty => empty.insert(self.graph.chunk(usize::from(*chunk))?),
                };
                for (neighbor, weight) in chunk.row(position - positions.start).iter() {
                    self.offer(neighbor as usize, distance + weight);
                }
            }
        }
        Ok(())
    }

    /// Collective: sends the lowered distances of mirrors to their owners. Returns the step of all subtasks.
    fn send_to_owners(&mut self, subtask: &mut Subtask, mut own: StepSummary) -> Result<StepSummary> {
        let sent = self.outgoing.iter().map(|position| self.distances[*position as usize]);
        own.pending = (self.queued + sent.len()) as f64;
        own.nearest_pending =
            self.queues.iter().map(DistanceQueue::nearest).chain(sent).fold(f64::INFINITY, f64::min);
        let mut messages = vec![own.encode().to_vec(); subtask.parallelism()];
        for position in self.outgoing.drain(..).map(|position| position as usize) {
            self.mirrors[position] = MirrorState::Remote { is_outgoing: false };
            let vertex = self.graph.mirrors.vertices[position];
            messages[self.graph.owners.index_of(vertex)]
                .extend([u64::from(vertex), self.distances[position].to_bits()]);
        }
        let mut all = StepSummary { nearest_pending: f64::INFINITY, ..StepSummary::default() };
        for message in exchange(subtask, messages)? {
            for [vertex, bits] in all.merge(&message).as_chunks().0 {
                self.offer(self.graph.mirrors.position(*vertex as u32) as usize, f64::from_bits(*bits));
            }
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use thalweg_library::{Iteration, testing::Cluster};

    use super::*;
    use crate::{
        edges::EdgeTable,
        shuffle::Direction,
        tests::{batch, road_grid},
    };

    struct VisitsPerVertex(f64);

    impl Iteration for VisitsPerVertex {
        fn run(&self, subtask: &mut Subtask) -> Result<()> {
            let table = EdgeTable { id_type: &DataType::Int64, is_weighted: true };
            let mut graph = Adjacency::load(subtask, table, Direction::Both, 0)?;
            let mut search = Search::new(&mut graph, f64::INFINITY);
            if subtask.index() == 0 {
                search.offer(0, 0.0);
            }
            let visits = search.run(subtask, 0)? / f64::from(graph.owners.end());
            assert!((1.0..=self.0).contains(&visits), "{visits}");
            Ok(())
        }
    }

    #[test]
    fn few_visits_are_repeated_on_a_grid_with_random_ids() {
        let input = [batch(&road_grid(200), &DataType::Int64)];
        Cluster::new(1).run(&VisitsPerVertex(1.0), &input).unwrap();
        Cluster::new(3).run(&VisitsPerVertex(3.0), &input).unwrap();
    }
}

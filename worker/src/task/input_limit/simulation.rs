//! Runs the real limits and credits in a discrete-event model of a job: a chain of vertices with hash edges,
//! whose tasks share two threads. Times are in seconds.

use std::{collections::VecDeque, time::Duration};

use super::InputLimit;
use crate::exchange::credit::{RowCredit, RowWindow};

const RUN_TIME: f64 = 120.0;
const BUFFER_TIMEOUT: f64 = 0.1;

#[derive(Clone, Copy)]
struct VertexCost {
    batch_cpu: f64,
    row_cpu: f64,
    /// The wait for a server, which comes whenever `flush_rows` are buffered.
    flush_wait: f64,
    row_wait: f64,
    flush_rows: u64,
    /// Output rows for each input row.
    ratio: u64,
}

const QUICK: VertexCost =
    VertexCost { batch_cpu: 5e-5, row_cpu: 2e-6, flush_wait: 0.0, row_wait: 0.0, flush_rows: 1, ratio: 1 };
const UNOPTIMISED: VertexCost = VertexCost { batch_cpu: 2e-3, row_cpu: 1e-5, ..QUICK };
const SLOW_SINK: VertexCost = VertexCost { row_wait: 0.01, ..QUICK };

#[derive(Default)]
struct ModelChannel {
    buffered_rows: u64,
    sent_rows: u64,
    /// `None` is a barrier.
    queue: VecDeque<Option<u64>>,
    window: RowWindow,
    credit: RowCredit,
}

impl ModelChannel {
    fn flush(&mut self) {
        let rows = std::mem::take(&mut self.buffered_rows);
        self.sent_rows += rows;
        self.queue.extend((rows > 0).then_some(Some(rows)));
    }
}

#[derive(Default)]
struct ModelTask {
    inputs: VecDeque<usize>,
    outputs: Vec<usize>,
    taken_rows: u64,
    unflushed_rows: u64,
    /// The rows and the working time of the current batch.
    batch: Option<(u64, f64)>,
    done_at: Option<f64>,
    flush_at: Option<f64>,
    barriers: usize,
}

#[derive(Default)]
struct ModelJob {
    vertices: Vec<VertexCost>,
    parallelism: usize,
    /// Other processes make CPU work take this many times longer, in random pauses.
    slowdown: f64,
    random: u64,
    tasks: Vec<ModelTask>,
    limits: Vec<InputLimit>,
    channels: Vec<ModelChannel>,
    threads_free_at: [f64; 2],
    now: f64,
    barriers: usize,
}

impl ModelJob {
    fn new(vertices: &[VertexCost], parallelism: usize, slowdown: f64, seed: u64) -> Self {
        let mut job =
            Self { vertices: vertices.to_vec(), parallelism, slowdown, random: seed, ..Self::default() };
        for index in 0..vertices.len() * parallelism {
            let mut task = ModelTask::default();
            let first = index - index % parallelism;
            for producer in &mut job.tasks[first.saturating_sub(parallelism)..first] {
                producer.outputs.push(job.channels.len());
                task.inputs.push_back(job.channels.len());
                job.channels.push(ModelChannel { credit: RowCredit::first(1), ..ModelChannel::default() });
            }
            job.limits.push(InputLimit::new(1, task.inputs.len().max(1)));
            job.tasks.push(task);
        }
        job
    }

    /// Returns the rows per second that reached the last vertex, and the longest time of a checkpoint.
    fn run(&mut self) -> (f64, f64) {
        let end = self.now + RUN_TIME;
        let before = self.sink_rows();
        let mut triggered_at = self.now;
        let mut longest = 0.0_f64;
        while self.now < end {
            if self.tasks.iter().any(|task| task.barriers < self.barriers) {
                longest = longest.max(self.now - triggered_at);
            } else if self.now >= triggered_at + 1.0 {
                self.barriers += 1;
                triggered_at = self.now;
            }
            while (0..self.tasks.len()).filter(|index| self.step(*index)).count() > 0 {}
            let times = self.tasks.iter().filter_map(|task| task.done_at.or(task.flush_at));
            self.now = times.filter(|at| *at > self.now).reduce(f64::min).expect("no deadlock");
        }
        ((self.sink_rows() - before) as f64 / RUN_TIME, longest)
    }

    fn sink_rows(&self) -> u64 {
        self.tasks.iter().rev().take(self.parallelism).map(|task| task.taken_rows).sum()
    }

    /// Follows the event loop of a streaming task. Returns whether anything happened.
    fn step(&mut self, index: usize) -> bool {
        let Self { tasks, channels, limits, .. } = self;
        let task = &mut tasks[index];
        if let Some((rows, time)) = task.batch {
            if task.done_at.take_if(|at| *at <= self.now).is_some() {
                self.emit(index, rows * self.vertices[index / self.parallelism].ratio);
                return true;
            }
            let outputs = || task.outputs.iter().map(|output| &channels[*output]);
            if task.done_at.is_some() || !outputs().all(|output| output.credit.has_room(output.sent_rows)) {
                return false;
            }
            let sent = outputs().map(|output| (output.sent_rows, output.credit.batch_rows));
            limits[index].record(rows as usize, Duration::from_secs_f64(time), sent);
            if let Some(input) = task.inputs.back() {
                let input = &mut channels[*input];
                input.credit =
                    input.window.asked(limits[index].rows(), self.parallelism).unwrap_or(input.credit);
            }
            task.batch = None;
            task.flush_at.get_or_insert(self.now + BUFFER_TIMEOUT);
        } else if task.flush_at.take_if(|at| *at <= self.now).is_some() {
            task.outputs.iter().for_each(|output| channels[*output].flush());
        } else if task.barriers < self.barriers
            && task.inputs.iter().all(|input| channels[*input].queue.front() == Some(&None))
        {
            task.barriers += 1;
            for input in &task.inputs {
                channels[*input].queue.pop_front();
            }
            for output in &task.outputs {
                channels[*output].flush();
                channels[*output].queue.push_back(None);
            }
        } else if task.inputs.is_empty() {
            self.work(index, self.limits[index].rows().min(8192));
        } else {
            let has_rows = |input: &usize| matches!(channels[*input].queue.front(), Some(Some(_)));
            let Some(ready) = task.inputs.iter().position(has_rows) else { return false };
            let input = &mut channels[task.inputs[ready]];
            task.inputs.rotate_left(ready + 1);
            let mut rows = 0;
            while let Some(Some(more)) = input.queue.front()
                && (rows == 0 || input.window.wants_more(rows))
            {
                rows += more;
                input.queue.pop_front();
            }
            input.window.taken(rows, task.taken_rows + rows);
            self.work(index, rows);
        }
        true
    }

    fn work(&mut self, index: usize, rows: u64) {
        let vertex = self.vertices[index / self.parallelism];
        let cpu = vertex.batch_cpu + vertex.row_cpu * rows as f64;
        let pause_chance = (cpu / 0.01).min(1.0);
        let pause = 2.0 * self.random() * (self.slowdown - 1.0) * cpu / pause_chance;
        let mut time = cpu + if self.random() < pause_chance { pause } else { 0.0 };
        let thread = usize::from(self.threads_free_at[1] < self.threads_free_at[0]);
        let start = self.now.max(self.threads_free_at[thread]);
        self.threads_free_at[thread] = start + time;
        let round_trip = vertex.flush_wait * (0.5 + self.random());
        let task = &mut self.tasks[index];
        task.taken_rows += rows;
        task.unflushed_rows += rows;
        if task.unflushed_rows >= vertex.flush_rows && round_trip + vertex.row_wait > 0.0 {
            // After the answer, the task waits for a thread again.
            time += round_trip + vertex.row_wait * std::mem::take(&mut task.unflushed_rows) as f64 + start
                - self.now;
        }
        task.batch = Some((rows, time));
        task.done_at = Some(start + time);
    }

    fn emit(&mut self, index: usize, rows: u64) {
        let lanes = self.parallelism as u64;
        let offset = (self.random() * lanes as f64) as u64;
        for (lane, output) in (offset..).zip(&self.tasks[index].outputs) {
            let output = &mut self.channels[*output];
            output.buffered_rows += (rows + lane % lanes) / lanes;
            if output.buffered_rows >= output.credit.window_rows.div_ceil(2).min(8192) {
                output.flush();
            }
        }
    }

    fn random(&mut self) -> f64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 32) as f64 / 2.0_f64.powi(32)
    }
}

fn chain(vertex: VertexCost, count: usize, sink: VertexCost) -> Vec<VertexCost> {
    [vec![vertex; count], vec![sink]].concat()
}

#[test]
fn checkpoints_pass_a_slow_sink_within_five_seconds_and_keep_it_busy() {
    let jobs = [
        (chain(QUICK, 1, SLOW_SINK), 2, 1.0),
        (chain(QUICK, 6, SLOW_SINK), 2, 1.0),
        (chain(QUICK, 2, SLOW_SINK), 8, 1.0),
        (chain(UNOPTIMISED, 2, SLOW_SINK), 2, 4.0),
        (chain(QUICK, 2, VertexCost { flush_rows: 64, flush_wait: 0.005, ..SLOW_SINK }), 2, 1.0),
        (vec![QUICK, VertexCost { ratio: 20, ..QUICK }, SLOW_SINK], 2, 1.0),
    ];
    for (seed, (vertices, parallelism, slowdown)) in (0..).zip(jobs) {
        let (rate, checkpoint) = ModelJob::new(&vertices, parallelism, slowdown, seed).run();
        assert!(
            checkpoint < 5.0 && rate > 85.0 * parallelism as f64,
            "job {seed}: {checkpoint} s, {rate} rows/s"
        );
    }
}

#[test]
fn throughput_does_not_collapse_on_a_busy_machine_or_with_round_trips() {
    let distant = |flush_wait| VertexCost { flush_wait, ..QUICK };
    // The last number is the rate that the CPUs or servers allow with full batches.
    let jobs = [
        (chain(UNOPTIMISED, 19, UNOPTIMISED), 2, 10.0, 1_000.0),
        (chain(UNOPTIMISED, 4, UNOPTIMISED), 8, 10.0, 4_000.0),
        (chain(UNOPTIMISED, 4, UNOPTIMISED), 2, 30.0, 1_333.0),
        (chain(UNOPTIMISED, 9, distant(0.2)), 2, 10.0, 2_200.0),
        (chain(QUICK, 2, distant(1.0)), 2, 1.0, 16_384.0),
        (vec![distant(0.5), VertexCost { row_wait: 0.001, ..QUICK }], 2, 1.0, 2_000.0),
    ];
    for (seed, (vertices, parallelism, slowdown, best)) in (0..).zip(jobs) {
        let mut job = ModelJob::new(&vertices, parallelism, slowdown, seed);
        let (first, _) = job.run();
        let (later, _) = job.run();
        assert!(first > 0.1 * best && later > 0.5 * best, "job {seed}: {first}, then {later} rows/s");
    }
}

#[test]
fn limits_follow_a_sink_that_turns_slow_and_fast_again() {
    let mut job = ModelJob::new(&chain(QUICK, 2, VertexCost { row_wait: 1e-4, ..QUICK }), 2, 1.0, 1);
    job.run();
    let fast = std::mem::replace(&mut job.vertices[2], SLOW_SINK);
    job.run();
    assert!(job.run().1 < 5.0);
    job.vertices[2] = fast;
    assert!(job.run().0 > 18_000.0);
}

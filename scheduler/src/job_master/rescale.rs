//! Switches a streaming job to a graph with a different parallelism.
//!
//! The Raft log already holds the new graph and a new generation (the attempt number of the new tasks). All
//! old tasks are cancelled, and the new ones restore from the latest checkpoint. Old tasks are tracked in
//! `strays` until they stop, which needs only their attempts and slots, not the old graph.

use std::sync::Arc;

use thalweg_graph::{JobGraph, JobStatus};

use super::{
    Action, AlignmentGroups, ExecutionGraph, JobMaster, Regions, Stage, lazy_graph::UnloadedGraph,
    region::Phase,
};
use crate::{clock::Timestamp, graph_store::StoredGraph};

impl JobMaster {
    /// Cancels all tasks and restarts the job with `graph`.
    pub(super) fn rescaled(
        &mut self,
        graph: Arc<JobGraph>,
        stored: Option<StoredGraph>,
        generation: u32,
        now: Timestamp,
    ) {
        self.generation = self.generation.max(generation);
        self.recorded_generation = self.recorded_generation.max(generation);
        if self.stage != Stage::Executing {
            // The job is already ending, so it keeps the graph that ran.
            return;
        }
        self.interrupt_checkpoint("the job is rescaled", now);
        for region in self.regions.ids() {
            if self.regions[region].phase == Phase::Requested {
                self.actions.push(Action::CancelRequest(region));
            }
        }
        self.delayed.clear();
        for subtask in self.execution.subtask_ids().collect::<Vec<_>>() {
            self.stop_attempt(subtask);
        }
        self.replace_graph(graph, stored);
        if self.status == JobStatus::Created {
            return self.request_ready();
        }
        self.count_restore(now);
        self.record_restart();
        for region in self.regions.ids() {
            self.regions[region].phase = Phase::Delayed(now);
            self.delayed.insert((now, region));
        }
        self.set_status(JobStatus::Restarting, now);
        self.restart_delayed(now);
    }

    /// Replaces the execution graph with a new one in which nothing is deployed.
    pub(super) fn replace_graph(&mut self, graph: Arc<JobGraph>, stored: Option<StoredGraph>) {
        self.unloaded_graph = stored.map(UnloadedGraph::of);
        self.located_bytes = None;
        self.regions = Regions::of(&graph);
        self.options = Arc::new(graph.options.clone());
        self.execution = ExecutionGraph::new(graph);
        for subtask in self.execution.subtask_ids().collect::<Vec<_>>() {
            self.execution.subtask_mut(subtask).attempt = self.generation;
        }
        self.alignment = AlignmentGroups::default();
        if let Some(checkpoints) = &mut self.checkpoints {
            checkpoints.final_snapshots.clear();
        }
    }
}

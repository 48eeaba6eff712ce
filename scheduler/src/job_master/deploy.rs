//! Builds the `TaskDescriptor` that a worker needs to run a subtask: its fragment (the vertex's part of the
//! plan), splits, input gates and result partitions.

use std::sync::Arc;

use thalweg_graph::{
    JobEpoch, JobVertex, Options, SubtaskId, TaskDescriptor,
    exchange::{
        InputGate, Producers, ResultPartitionDescriptor, ResultPartitionId, ResultPartitionLocation,
        SubpartitionRange,
    },
    source::SourceSplits,
    task::{CheckpointFolder, TaskSplits},
};

use super::execution_graph::ExecutionGraph;

/// Settings shared by all subtasks that are deployed together.
#[derive(Clone)]
pub(super) struct Deployment {
    pub epoch: JobEpoch,
    /// Streaming only: the checkpoint directory and the restore point.
    pub checkpoints: Option<CheckpointFolder>,
}

impl ExecutionGraph {
    /// Builds a subtask's descriptor. The subtask and all its producers must have slots.
    pub(super) fn descriptor(
        &mut self,
        id: SubtaskId,
        deployment: Deployment,
        options: &Arc<Options>,
    ) -> Arc<TaskDescriptor> {
        let inputs = self.input_gates(id);
        let outputs = self.result_partitions(id);
        let slot = self.subtask(id).slot.as_ref().map_or(0, |(allocation, _)| allocation.0);
        let vertex = &self.graph.vertices[id.vertex.index()];
        let execution = &self.vertices[id.vertex.index()];
        Arc::new(TaskDescriptor {
            attempt: self.attempt(id),
            epoch: deployment.epoch,
            slot,
            name: vertex.name.clone(),
            build_id: self.graph.build_id.clone(),
            parallelism: vertex.parallelism,
            fragment: execution.fragment.clone(),
            splits: vertex.sources.iter().map(|source| task_splits(vertex, source, id.index)).collect(),
            inputs,
            input_version: 0,
            outputs,
            output: execution.output.clone(),
            options: options.clone(),
            checkpoints: deployment.checkpoints,
        })
    }

    fn input_gates(&mut self, id: SubtaskId) -> Vec<InputGate> {
        let edges = self.vertices[id.vertex.index()].inputs.clone();
        edges
            .into_iter()
            .map(|edge| {
                let kind = self.graph.edges[edge.index()].kind;
                let subpartitions = vec![SubpartitionRange::single(id.index)];
                InputGate { edge, kind, subpartitions, producers: self.producers(edge), edge_bytes: None }
            })
            .collect()
    }

    /// Returns the locations of an edge's producers. The list is built once and shared by all consumers.
    fn producers(&mut self, edge: thalweg_graph::EdgeId) -> Producers {
        if let Some(known) = &self.edges[edge.index()].producers {
            return known.clone();
        }
        let source = self.graph.edges[edge.index()].source;
        let locate = |index: usize| {
            let subtask = SubtaskId { vertex: source, index: index as u32 };
            let location = self.subtask(subtask).location().expect("producers are deployed before consumers");
            ResultPartitionLocation {
                id: ResultPartitionId { producer: self.attempt(subtask), edge },
                worker: location.worker.clone(),
                data_address: location.data_address.clone(),
            }
        };
        let producers: Producers = (0..self.vertices[source.index()].subtasks.len()).map(locate).collect();
        self.edges[edge.index()].producers = Some(producers.clone());
        producers
    }

    fn result_partitions(&self, id: SubtaskId) -> Vec<ResultPartitionDescriptor> {
        let producer = self.attempt(id);
        let edges = self.vertices[id.vertex.index()].outputs.iter();
        edges
            .map(|edge| {
                let job_edge = &self.graph.edges[edge.index()];
                ResultPartitionDescriptor {
                    id: ResultPartitionId { producer, edge: *edge },
                    partitioning: job_edge.partitioning.clone(),
                    kind: job_edge.kind,
                    subpartitions: self.graph.vertices[job_edge.target.index()].parallelism,
                }
            })
            .collect()
    }
}

/// Returns whether the scan is partitioned like its fragment. A scan below a union is not, and only the plan
/// knows which of its partitions each fragment partition reads.
fn is_partitioned_like_fragment(vertex: &JobVertex, source: &SourceSplits) -> bool {
    source.partitions.len() == vertex.fragment.partitions as usize
}

/// Returns a subtask's splits for one scan. Partitions are assigned round-robin: at parallelism 3, subtask 1
/// gets 1, 4, 7 and so on. If the scan is partitioned unlike its fragment, every subtask gets all of them.
fn task_splits(vertex: &JobVertex, source: &SourceSplits, index: u32) -> TaskSplits {
    let (first, step) = match is_partitioned_like_fragment(vertex, source) {
        true => (index as usize, vertex.parallelism as usize),
        false => (0, 1),
    };
    let partitions = source.partitions.iter().enumerate().skip(first).step_by(step);
    let partitions = partitions.map(|(partition, splits)| (partition as u32, splits.clone())).collect();
    TaskSplits { scan: source.scan, partitions }
}

//! The job graph. The planner produces this one type, the quorum replicates it, `EXPLAIN` prints it, and
//! workers receive parts of it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    EdgeId, JobId, Options, VertexId,
    checkpoint::StateMeaning,
    exchange::{ExchangeKind, Partitioning},
    source::SourceSplits,
    table::{Column, SinkDescriptor, TableDescriptor, TablePath},
};

/// The option that holds the meanings as JSON. The quorum's log stores job graphs, so a new field would change
/// its format.
const STATE_MEANINGS: &str = "$internal.state-meanings";
/// The option that holds the names of the tables that the job reads, as JSON.
const TABLES_READ: &str = "$internal.tables-read";

/// A planned job. Vertices are in topological order, producers first. Vertex and edge ids are list indexes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobGraph {
    pub job: JobId,
    pub name: String,
    /// The build that encoded the fragments (see [`crate::BUILD_ID`]).
    pub build_id: String,
    pub mode: RuntimeMode,
    pub vertices: Vec<JobVertex>,
    pub edges: Vec<JobEdge>,
    /// The options in effect when the job was planned.
    pub options: Options,
    /// The SQL statement that the job was planned from.
    pub statement: String,
    /// The result schema, if the job returns rows to the client.
    pub result_columns: Option<Vec<Column>>,
    /// One table for each replication slot that the job reads. They have passwords, so they are no option.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slot_tables: Vec<TableDescriptor>,
}

/// Whether a job runs as a batch job or a streaming job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum RuntimeMode {
    /// All sources are bounded, and vertices run to completion.
    Batch,
    /// Sources may be unbounded.
    Streaming,
}

/// One vertex: a fragment of the plan, run by `parallelism` subtasks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobVertex {
    pub id: VertexId,
    /// Display name, built from the operator chain.
    pub name: String,
    pub parallelism: u32,
    pub fragment: Fragment,
    /// The splits of each file scan in the fragment.
    pub sources: Vec<SourceSplits>,
    pub output: VertexOutput,
    /// Whether a rerun subtask produces the same rows. If not, consumers of its earlier output must rerun
    /// too.
    pub deterministic: bool,
    /// Output size estimated from statistics, if there are any.
    pub estimated_bytes: Option<u64>,
}

/// The part of a physical plan that one vertex runs.
///
/// Subtask `i` of `p` executes partitions `i, i + p, i + 2p, ...`. On a cluster there is one subtask per
/// partition. In embedded mode a single subtask runs all partitions concurrently.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fragment {
    pub mode: RuntimeMode,
    /// The encoded plan: `datafusion-proto` bytes for a batch job, the input and operator chain for a
    /// streaming job. Scans do not include their file lists.
    pub plan: Bytes,
    /// The plan as indented text, one operator per line.
    pub display: String,
    /// The number of output partitions.
    pub partitions: u32,
}

/// Where a vertex sends rows that leave the job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VertexOutput {
    /// No rows leave the job; they only go to downstream vertices.
    Edges,
    Sink(Box<SinkDescriptor>),
    /// To the client, as an Arrow IPC stream that is complete when the vertex has finished.
    Result,
    /// To the client while the job runs, as an Arrow IPC stream with backpressure. Updating results carry a
    /// weight column.
    LiveResult,
}

impl VertexOutput {
    /// Returns whether the rows go to the client.
    pub fn is_result(&self) -> bool {
        matches!(self, VertexOutput::Result | VertexOutput::LiveResult)
    }
}

/// An exchange from the vertex `source` to the vertex `target`. Only a feedback edge does not lead forward.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobEdge {
    pub id: EdgeId,
    pub source: VertexId,
    pub target: VertexId,
    pub partitioning: Partitioning,
    pub kind: ExchangeKind,
}

impl JobEdge {
    /// Returns whether the edge connects the subtasks of an iteration with each other. Such an edge is
    /// pipelined, and carries the library's messages instead of the vertex's rows.
    pub fn is_feedback(&self) -> bool {
        self.source == self.target
    }
}

/// The reason a job graph is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the job graph has no vertices")]
    Empty,
    /// A vertex without subtasks or with more subtasks than partitions.
    #[error("vertex {vertex} has {parallelism} subtasks for {partitions} partitions")]
    Parallelism { vertex: u32, parallelism: u32, partitions: u32 },
    /// An id differs from its index, or an edge points backwards or to a missing vertex.
    #[error("{0} is out of place in the job graph")]
    OutOfPlace(String),
    /// A `Single` edge leads to a vertex with more than one subtask.
    #[error("edge {0} gathers into more than one subtask")]
    GatherIntoMany(u32),
}

impl JobGraph {
    /// Returns whether the job's state has the types of checkpoint format 3.
    pub fn has_legacy_state(&self) -> bool {
        self.build_id == crate::LEGACY_STATE_BUILD_ID
            || self.options.get(&crate::options::LEGACY_STATE).unwrap_or_default()
    }

    /// Returns what the job's state means. Empty for a batch job, and for a plan of an earlier release.
    pub fn state_meanings(&self) -> Vec<StateMeaning> {
        inherited_meanings(&self.options)
    }

    /// Adds the options under which a new plan of this job's statement fits the job's state, even if an
    /// earlier release made this plan.
    pub fn pass_on_state(&self, options: &mut Options) {
        options.0.insert(crate::options::LEGACY_STATE.name.to_owned(), self.has_legacy_state().to_string());
        match self.options.0.get(STATE_MEANINGS) {
            Some(json) => options.0.insert(STATE_MEANINGS.to_owned(), json.clone()),
            None => options.0.insert(crate::options::LEGACY_VOLATILE_KEYS.name.to_owned(), true.to_string()),
        };
    }

    /// Records what the job's state means, for its checkpoints.
    pub fn set_state_meanings(&mut self, meanings: &[StateMeaning]) {
        let json = serde_json::to_string(meanings).expect("meanings are plain data");
        self.options.0.insert(STATE_MEANINGS.to_owned(), json);
    }

    /// Returns the full names of the tables, and the paths of the files, that the job reads.
    pub fn tables_read(&self) -> Vec<String> {
        self.options.0.get(TABLES_READ).and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// Records what [`tables_read`](Self::tables_read) returns.
    pub fn set_tables_read(&mut self, tables: &[String]) {
        let json = serde_json::to_string(tables).expect("names are plain data");
        self.options.0.insert(TABLES_READ.to_owned(), json);
    }

    /// Returns the table of each sink.
    pub fn tables_written(&self) -> impl Iterator<Item = &TablePath> {
        self.vertices.iter().filter_map(|vertex| match &vertex.output {
            VertexOutput::Sink(sink) => Some(&sink.table.path),
            _ => None,
        })
    }

    /// Checks that ids match indexes, edges point forward, and parallelisms are valid.
    pub fn validate(&self) -> Result<(), Error> {
        if self.vertices.is_empty() {
            return Err(Error::Empty);
        }
        for (position, vertex) in self.vertices.iter().enumerate() {
            if vertex.id.index() != position {
                return Err(Error::OutOfPlace(format!("vertex {}", vertex.id.0)));
            }
            let (parallelism, partitions) = (vertex.parallelism, vertex.fragment.partitions);
            if parallelism == 0 || parallelism > partitions {
                return Err(Error::Parallelism { vertex: vertex.id.0, parallelism, partitions });
            }
        }
        self.edges.iter().enumerate().try_for_each(|(position, edge)| self.validate_edge(position, edge))
    }

    fn validate_edge(&self, position: usize, edge: &JobEdge) -> Result<(), Error> {
        let may_feed_back = self.mode == RuntimeMode::Batch && edge.kind == ExchangeKind::Pipelined;
        let is_in_order = edge.source < edge.target || edge.is_feedback() && may_feed_back;
        if edge.id.index() != position || !is_in_order || edge.target.index() >= self.vertices.len() {
            return Err(Error::OutOfPlace(format!("edge {}", edge.id)));
        }
        let target = &self.vertices[edge.target.index()];
        if edge.partitioning == Partitioning::Single && target.parallelism > 1 {
            return Err(Error::GatherIntoMany(edge.id.0));
        }
        Ok(())
    }

    /// Returns a vertex's incoming edges.
    pub fn inputs(&self, vertex: VertexId) -> impl Iterator<Item = &JobEdge> {
        self.edges.iter().filter(move |edge| edge.target == vertex)
    }

    /// Returns a vertex's outgoing edges.
    pub fn outputs(&self, vertex: VertexId) -> impl Iterator<Item = &JobEdge> {
        self.edges.iter().filter(move |edge| edge.source == vertex)
    }

    /// Returns the highest parallelism of any vertex. The job needs this many slots, because subtasks with
    /// the same index share one.
    pub fn max_parallelism(&self) -> u32 {
        self.vertices.iter().map(|vertex| vertex.parallelism).max().unwrap_or(0)
    }

    /// Returns whether the client receives rows while the job runs.
    pub fn has_live_result(&self) -> bool {
        self.vertices.iter().any(|vertex| vertex.output == VertexOutput::LiveResult)
    }

    /// Estimates the size of the encoded plans and splits, which only tasks need.
    pub fn bytes_of_tasks(&self) -> usize {
        let splits = |source: &SourceSplits| -> usize {
            let splits = source.partitions.iter().flatten();
            splits.map(|split| split.descriptor.len() + split.display.len()).sum()
        };
        let of_vertex = |vertex: &JobVertex| {
            vertex.fragment.plan.len() + vertex.sources.iter().map(splits).sum::<usize>()
        };
        self.vertices.iter().map(of_vertex).sum()
    }

    /// Returns a copy without encoded plans and splits. It is enough to track tasks, but not to deploy them.
    pub fn topology(&self) -> JobGraph {
        let vertices = self.vertices.iter().map(|vertex| JobVertex {
            id: vertex.id,
            name: vertex.name.clone(),
            parallelism: vertex.parallelism,
            fragment: Fragment { plan: Bytes::new(), ..vertex.fragment.clone() },
            sources: Vec::new(),
            output: vertex.output.clone(),
            deterministic: vertex.deterministic,
            estimated_bytes: vertex.estimated_bytes,
        });
        JobGraph {
            job: self.job,
            name: self.name.clone(),
            build_id: self.build_id.clone(),
            mode: self.mode,
            vertices: vertices.collect(),
            edges: self.edges.clone(),
            options: self.options.clone(),
            statement: self.statement.clone(),
            result_columns: self.result_columns.clone(),
            slot_tables: self.slot_tables.clone(),
        }
    }

    /// Returns the number of subtasks over all vertices.
    pub fn task_count(&self) -> u64 {
        self.vertices.iter().map(|vertex| u64::from(vertex.parallelism)).sum()
    }
}

/// Returns whether a stream must be planned as `table.exec.legacy-plan` says. State that needs legacy state,
/// keys or clauses is older, and needs this one too.
pub fn has_legacy_plan(options: &Options) -> bool {
    use crate::options::{LEGACY_CLAUSES, LEGACY_PLAN, LEGACY_STATE, LEGACY_VOLATILE_KEYS};
    let [plan, state, keys, clauses] = [&LEGACY_PLAN, &LEGACY_STATE, &LEGACY_VOLATILE_KEYS, &LEGACY_CLAUSES]
        .map(|key| options.get(key).unwrap_or_default());
    plan || state || (keys || clauses) && !options.0.contains_key(LEGACY_PLAN.name)
}

/// Returns whether a stream must be planned as `table.exec.legacy-operators` says. A legacy plan implies it.
pub fn has_legacy_operators(options: &Options) -> bool {
    options.get(&crate::options::LEGACY_OPERATORS).unwrap_or_default() || has_legacy_plan(options)
}

/// Returns the meanings that [`JobGraph::pass_on_state`] has put among the options, if any.
pub fn inherited_meanings(options: &Options) -> Vec<StateMeaning> {
    let json = options.0.get(STATE_MEANINGS);
    json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
}

//! The serializable description of a streaming vertex, from which a worker builds its operator chain.
//!
//! Fields of type `Bytes` hold DataFusion expressions or plans, encoded by [`crate::exec::codec`]. In these
//! plans an `EmptyExec` stands for the input, and a bare `EmptyExec` carries just a schema. Most operators
//! only extract the expressions and aggregates from their plan and do not execute it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_graph::EdgeId;

use super::{
    as_of::{LookupJoinSpec, TemporalJoinSpec},
    updating::{
        FinalResultSpec, GroupAggregateSpec, GroupPhase, JoinSpec, OverByArrivalSpec, OverPartitionsSpec,
        TopNSpec,
    },
    watermark::WatermarkOptions,
};
use crate::{
    match_recognize::MatchRecognizeSpec,
    panes::{Panes, WindowBound},
    program::ProgramSpec,
    table_function::{Execution, TableFunctionCall},
};

/// The input and the operator chain of one streaming vertex.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamFragment {
    /// The input of the chain.
    pub input: ChainInput,
    /// The operators, in the order in which rows pass through them.
    pub chain: Vec<OperatorSpec>,
    /// Whether the output is a changelog. It then has a weight column, in which 1 inserts a row and -1
    /// retracts it.
    pub updating: bool,
    /// The uid of the sink's state (see [`OperatorSpec::uid`]). `None` if the vertex has no sink.
    pub sink: Option<String>,
    /// The output edge that carries only late rows. If `None`, late rows are just counted.
    pub late: Option<EdgeId>,
}

/// The input of an operator chain: a source, input edges or a two-input operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChainInput {
    /// A scan. Subtask `i` runs partition `i`, and the job graph stores the splits separately.
    Source {
        /// Identifies the split positions in a checkpoint (see [`OperatorSpec::uid`]).
        uid: String,
        plan: Bytes,
        /// Whether a weight column follows the scan's columns.
        updating: bool,
    },
    /// The union of one or more edges with the same schema.
    Edges {
        edges: Vec<EdgeId>,
        /// The input schema, encoded as an `EmptyExec`.
        columns: Bytes,
    },
    /// A two-input operator, whose output feeds the chain.
    TwoInput {
        left: TwoInputSide,
        right: TwoInputSide,
        /// Identifies the operator's state in a checkpoint.
        uid: String,
        name: String,
        kind: TwoInputKind,
    },
    /// A database's log. The chain is empty, and the changes of each table go to one edge.
    ChangeLog {
        /// Identifies the log's position in a checkpoint.
        uid: String,
        /// Each table's edge and its scan.
        tables: Vec<(EdgeId, Bytes)>,
    },
}

/// One input of a two-input operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TwoInputSide {
    pub edges: Vec<EdgeId>,
    /// The input schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// The kinds of two-input operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TwoInputKind {
    /// Joins the rows of a window when the watermark closes it.
    WindowJoin(Box<WindowJoinSpec>),
    /// Joins rows within a time interval of each other, as they arrive.
    IntervalJoin(Box<IntervalJoinSpec>),
    /// A regular join, which keeps both inputs in state.
    Join(Box<JoinSpec>),
    /// Joins each left row with the right-side version that was valid at its event time.
    TemporalJoin(Box<TemporalJoinSpec>),
    /// Passes both inputs on to a program's operator. The right one is broadcast, and has no watermarks.
    Broadcast,
}

/// One operator in a chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorSpec {
    /// Identifies the operator's state in a checkpoint. It stays the same if the job is planned again and, as
    /// far as possible, if its query is edited.
    pub uid: String,
    pub name: String,
    pub kind: OperatorKind,
}

/// The kinds of single-input operators, with their parameters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperatorKind {
    /// Filters and projects rows.
    Calc {
        /// A stack of `FilterExec` and `ProjectionExec` nodes.
        plan: Bytes,
    },
    /// Generates watermarks from the rows.
    Watermarks {
        /// The table's `WATERMARK` expression, which has a timestamp type.
        expression: Bytes,
        options: WatermarkOptions,
    },
    /// Emits each row once per window, with the window columns appended.
    AssignWindows {
        /// Index of the event time column.
        time: u32,
        windows: Panes,
        /// The window columns to append, in order.
        bounds: Vec<WindowBound>,
        /// The output schema, encoded as an `EmptyExec`.
        columns: Bytes,
    },
    /// Emits each row once per `ProjectionExec` in `plans`, for grouping sets.
    Expand { plans: Vec<Bytes> },
    /// Writes the current time into `column` and generates watermarks from the clock, for processing-time
    /// windows.
    ProcessingTime {
        column: u32,
        /// The interval between watermarks.
        every_ms: i64,
        /// Watermarks are emitted at `offset_ms + n * every_ms`.
        offset_ms: i64,
    },
    /// Shifts watermarks to the session's time zone, for windows over TIMESTAMP_LTZ.
    LocalTime,
    /// Aggregates by window and emits each result once, when the window closes.
    WindowAggregate(Box<WindowAggregateSpec>),
    /// Aggregates by session and emits each result once, when the session closes.
    SessionAggregate(Box<SessionAggregateSpec>),
    /// Buffers rows until their session closes, then emits them with the window columns.
    AssignSessions(Box<AssignSessionsSpec>),
    /// Computes `OVER` aggregates in event time order.
    OverAggregate(Box<OverAggregateSpec>),
    /// Buffers rows until their window closes, then runs a plan over them, as for window Top-N.
    WithinWindows(Box<WithinWindowsSpec>),
    /// Adds a weight of 1 to append-only rows, for a union with an updating stream.
    AddWeights,
    /// Aggregates by key without windows and emits updates.
    GroupAggregate(Box<GroupAggregateSpec>),
    /// Turns upserts and deletes into inserts and retractions.
    ChangelogNormalize {
        /// Indices of the primary key columns.
        keys: Vec<u32>,
        /// Whether to emit a row even if the same batch replaces it. A temporal join needs every version.
        each: bool,
    },
    /// Repeats each row once per element of an array or map.
    Unnest {
        /// An `UnnestExec` over the input columns.
        plan: Bytes,
        /// The output schema, encoded as an `EmptyExec`.
        columns: Bytes,
    },
    /// Computes `OVER` functions on whole partitions, and updates the results when a partition changes.
    OverPartitions(Box<OverPartitionsSpec>),
    /// Joins each row with a table's current contents.
    LookupJoin(Box<LookupJoinSpec>),
    /// Maintains the first rows of each partition in a sort order.
    TopN(Box<TopNSpec>),
    /// Buffers the result and emits it at the end of input.
    FinalResult(Box<FinalResultSpec>),
    /// Computes `OVER` aggregates row by row, in order of arrival.
    OverByArrival(Box<OverByArrivalSpec>),
    /// Writes the last watermark into `column`, which is NULL before the first.
    CurrentWatermark { column: u32 },
    /// Buffers changes until their window closes, then emits the rows that were not retracted.
    NetWindowChanges {
        rows: TimedRows,
        /// Indices of the columns by which a retraction finds its row.
        identity: Vec<u32>,
    },
    /// Stores inserted rows, and replaces each retraction with that of the stored row.
    MatchRetractions {
        /// The expressions by which the input is partitioned.
        keys: Vec<Bytes>,
        /// The further expressions by which a retraction finds its row.
        identity: Vec<Bytes>,
        /// The output schema, encoded as an `EmptyExec`.
        columns: Bytes,
    },
    /// Like `Watermarks`, but splits batches where the watermark advances, for `CURRENT_WATERMARK` to see.
    WatermarksWithinBatches { expression: Bytes, options: WatermarkOptions },
    /// Adds a constant, which may be negative, to each watermark.
    ShiftWatermarks { by_ms: i64 },
    /// An operator of a user's program, which the worker finds in its registry.
    Program {
        spec: Box<ProgramSpec>,
        /// The output schema, encoded as an `EmptyExec`.
        columns: Bytes,
    },
    /// Keeps the rows of each primary key of a sink, and emits the newest one that is not retracted.
    SinkUpsertMaterializer {
        /// The expressions by which the input is partitioned.
        keys: Vec<Bytes>,
        /// Indices of the columns by which a retraction finds its row.
        identity: Vec<u32>,
    },
    /// A library's table function.
    TableFunction {
        call: Box<TableFunctionCall>,
        /// The output schema, encoded as an `EmptyExec`.
        columns: Bytes,
    },
    /// Finds patterns in rows that arrive in their order.
    MatchRecognize {
        spec: Box<MatchRecognizeSpec>,
        /// The output schema, encoded as an `EmptyExec`.
        columns: Bytes,
    },
    /// Like `MatchRetractions`, but forwards the retraction of a row that is not stored.
    MatchKnownRetractions {
        /// The expressions by which the input is partitioned, and by which a retraction finds its row.
        keys: Vec<Bytes>,
    },
}

/// An aggregation by keys and `TUMBLE`, `HOP` or `CUMULATE` windows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WindowAggregateSpec {
    /// An `AggregateExec` over the input rows that carries the keys, aggregate calls and filters.
    pub plan: Bytes,
    pub windows: Panes,
    pub phase: Phase,
    /// The source of each output column. Empty in the `Local` phase.
    pub output: Vec<OutputColumn>,
    /// The output schema, encoded as an `EmptyExec`. For `Local` it has the keys, the pane start and the
    /// accumulator states.
    pub columns: Bytes,
}

/// An aggregation by session windows and their partition keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionAggregateSpec {
    /// An `AggregateExec` over the input rows that carries the session keys, aggregate calls and filters.
    pub plan: Bytes,
    /// The period of inactivity that closes a session.
    pub gap_ms: i64,
    /// Index of the event time column.
    pub time: u32,
    /// The source of each output column.
    pub output: Vec<OutputColumn>,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// A `SESSION` table function that is not fused with an aggregation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignSessionsSpec {
    /// The period of inactivity that closes a session.
    pub gap_ms: i64,
    /// Index of the event time column.
    pub time: u32,
    /// Indices of the `PARTITION BY` columns.
    pub keys: Vec<u32>,
    /// The window columns to append, in order.
    pub bounds: Vec<WindowBound>,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// A computation that needs all rows of a window at once, such as window Top-N.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithinWindowsSpec {
    /// The plan to run. The rows of closed windows replace its `EmptyExec`.
    pub plan: Bytes,
    pub rows: TimedRows,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// An `OVER` aggregation in event time order, with frames that end at the current row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverAggregateSpec {
    /// A DataFusion window plan over the input columns.
    pub plan: Bytes,
    /// Index of the event time column.
    pub time: u32,
    /// The `PARTITION BY` expressions.
    pub keys: Vec<Bytes>,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// The time column and keys of an input that is buffered until the watermark passes its rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedRows {
    /// Index of the event time column, or of `window_end` for windowed rows.
    pub time: u32,
    /// The key expressions by which the rows are partitioned.
    pub keys: Vec<Bytes>,
}

/// A join of rows that are in the same window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WindowJoinSpec {
    /// The join to run. The rows of closed windows replace its two `EmptyExec` inputs.
    pub plan: Bytes,
    pub left: TimedRows,
    pub right: TimedRows,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// A join of rows whose event times are within an interval of each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntervalJoinSpec {
    /// An inner or outer join of two `EmptyExec` inputs. Its filter need not include the time bounds.
    pub plan: Bytes,
    pub left: TimedRows,
    pub right: TimedRows,
    /// The inclusive lower bound of left time minus right time.
    pub lower_ms: i64,
    /// The inclusive upper bound of left time minus right time.
    pub upper_ms: i64,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// The phase of a window aggregation that an operator runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Aggregates rows directly to results.
    Single {
        /// Index of the event time column.
        time: u32,
    },
    /// Pre-aggregates rows per pane (Flink's slice), to reduce the data sent over the exchange.
    Local {
        /// Index of the event time column.
        time: u32,
    },
    /// Merges the accumulator states from `Local` into results.
    Global,
}

/// The source of one output column of a window aggregation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutputColumn {
    /// The grouping key with this index.
    Key(u32),
    /// `window_start`, `window_end` or `window_time`.
    Bound(WindowBound),
    /// The aggregate call with this index.
    Aggregate(u32),
}

impl TwoInputKind {
    /// Returns whether the operator drops late rows.
    pub fn leaves_out_late_rows(&self) -> bool {
        match self {
            TwoInputKind::WindowJoin(_) | TwoInputKind::IntervalJoin(_) | TwoInputKind::TemporalJoin(_) => {
                true
            }
            TwoInputKind::Join(_) | TwoInputKind::Broadcast => false,
        }
    }
}

impl OperatorKind {
    /// Returns whether the operator drops late rows and can report them in their original form. A two-phase
    /// aggregation cannot.
    pub fn leaves_out_late_rows(&self) -> bool {
        match self {
            OperatorKind::WindowAggregate(aggregate) => matches!(aggregate.phase, Phase::Single { .. }),
            OperatorKind::OverPartitions(over) => over.event_time.is_some(),
            OperatorKind::SessionAggregate(_)
            | OperatorKind::AssignSessions(_)
            | OperatorKind::OverAggregate(_)
            | OperatorKind::NetWindowChanges { .. }
            | OperatorKind::WithinWindows(_) => true,
            _ => false,
        }
    }

    /// Returns whether the operator has state in checkpoints.
    pub fn has_state(&self) -> bool {
        match self {
            OperatorKind::Calc { .. }
            | OperatorKind::Watermarks { .. }
            | OperatorKind::WatermarksWithinBatches { .. }
            | OperatorKind::ShiftWatermarks { .. }
            | OperatorKind::AssignWindows { .. }
            | OperatorKind::Expand { .. }
            | OperatorKind::ProcessingTime { .. }
            | OperatorKind::LocalTime
            | OperatorKind::Unnest { .. }
            | OperatorKind::CurrentWatermark { .. }
            | OperatorKind::AddWeights => false,
            OperatorKind::SessionAggregate(_)
            | OperatorKind::AssignSessions(_)
            | OperatorKind::OverAggregate(_)
            | OperatorKind::WithinWindows(_)
            | OperatorKind::TopN(_)
            | OperatorKind::ChangelogNormalize { .. }
            | OperatorKind::OverPartitions(_)
            | OperatorKind::OverByArrival(_)
            | OperatorKind::NetWindowChanges { .. }
            | OperatorKind::MatchRetractions { .. }
            | OperatorKind::MatchKnownRetractions { .. }
            | OperatorKind::MatchRecognize { .. }
            | OperatorKind::SinkUpsertMaterializer { .. }
            | OperatorKind::FinalResult(_) => true,
            OperatorKind::Program { spec, .. } => spec.definition.state().is_some(),
            OperatorKind::TableFunction { call, .. } => call.spec.execution != Execution::PerRow,
            // Rows with pending lookups are checkpointed.
            OperatorKind::LookupJoin(join) => join.by_key.is_some(),
            // A local phase flushes before each barrier.
            OperatorKind::GroupAggregate(aggregate) => !matches!(aggregate.phase, GroupPhase::Local(_)),
            OperatorKind::WindowAggregate(aggregate) => !matches!(aggregate.phase, Phase::Local { .. }),
        }
    }
}

impl StreamFragment {
    /// Serializes the fragment. The format is only stable within one build.
    pub fn encode(&self) -> Bytes {
        postcard::to_vec(self).expect("a fragment is plain data").into()
    }

    /// Deserializes the output of [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> std::io::Result<Self> {
        postcard::from_bytes(bytes)
            .map_err(|error| std::io::Error::other(format!("invalid bytes ({error:?})")))
    }
}

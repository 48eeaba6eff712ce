//! Operator specs for updating queries: group aggregation, Top-N, `OVER`, regular joins and final results.
//! The planner writes them, and workers build operators from them.
//!
//! Fields of type `Bytes` hold encoded DataFusion expressions or plans. An updating stream's schema ends with
//! a weight column, in which 1 inserts a row and -1 retracts it (see [`super::changelog`]). Expressions refer
//! to the columns without it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// An aggregation by key without windows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupAggregateSpec {
    /// An `AggregateExec` over the input rows that carries the keys, aggregate calls and filters.
    pub plan: Bytes,
    pub phase: GroupPhase,
    /// The TTL from a `STATE_TTL` hint, counted from the last update. Zero disables expiry, and `None` uses
    /// the job's setting.
    pub state_ttl_ms: Option<u64>,
    /// The output schema (keys, then aggregates), encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// The phase of a group aggregation that an operator runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupPhase {
    /// Aggregates rows directly to results.
    Single,
    /// Buffers a mini-batch and emits [partial aggregates](super::partial). With all columns as keys and no
    /// aggregates, it just merges equal rows into weighted rows.
    Local(MiniBatch),
    /// Aggregates the weighted rows that a `Local` phase merged.
    Gathered {
        /// Whether the original input has retractions.
        updating: bool,
    },
    /// Merges partial aggregates into results.
    Global {
        /// Whether the original input has retractions.
        updating: bool,
    },
}

/// The limits of a mini-batch, which is flushed when it reaches either one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MiniBatch {
    /// The maximum time that a row is buffered.
    pub wait_ms: u64,
    /// The maximum number of input rows.
    pub rows: u64,
}

/// One item of an `ORDER BY` clause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortKey {
    pub expression: Bytes,
    pub descending: bool,
    pub nulls_first: bool,
}

/// A Top-N per partition, or over all rows if there are no partition keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopNSpec {
    pub partition_by: Vec<Bytes>,
    /// Of rows that tie, the oldest ranks first, or the newest if the last key is `arrival() DESC`.
    pub order_by: Vec<SortKey>,
    /// `OFFSET`: the number of leading rows to skip.
    pub skip: u64,
    /// `LIMIT`: the number of rows to emit after the skipped ones.
    pub fetch: u64,
    /// Whether to append the 1-based row number as a column.
    pub with_rank: bool,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// `OVER` functions that are computed on whole partitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverPartitionsSpec {
    /// A DataFusion window plan. All rows of the affected partitions replace its `EmptyExec`.
    pub plan: Bytes,
    /// The `PARTITION BY` expressions that all functions share.
    pub keys: Vec<Bytes>,
    /// Set if a row's result is final once the watermark passes it. The output is then append-only.
    pub event_time: Option<EventTimeOver>,
    /// The output schema (input columns, then functions), encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// An `OVER` aggregation by processing time, with frames that end at the current row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverByArrivalSpec {
    /// A DataFusion window plan over the input columns.
    pub plan: Bytes,
    /// The `PARTITION BY` expressions.
    pub keys: Vec<Bytes>,
    /// The `ORDER BY` expression.
    pub time: Bytes,
    /// The output schema (input columns, then functions), encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// Describes `OVER` functions that read no later rows in event time order, so that their results never
/// change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventTimeOver {
    /// Index of the event time column.
    pub time: u32,
    /// The number of preceding rows that the functions read. `None` means all of them.
    pub history: Option<u64>,
}

/// The result of a bounded streaming query, which is sorted and emitted at the end of input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalResultSpec {
    pub order_by: Vec<SortKey>,
    /// `OFFSET`: the number of leading rows to skip.
    pub skip: u64,
    /// `LIMIT`: the number of rows to emit after the skipped ones.
    pub fetch: Option<u64>,
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// A regular join, which keeps both inputs in state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinSpec {
    pub kind: JoinKind,
    /// The join key expressions over the left input.
    pub left_keys: Vec<Bytes>,
    /// The corresponding expressions over the right input, with the same types.
    pub right_keys: Vec<Bytes>,
    /// Whether NULL keys match each other.
    pub nulls_equal: bool,
    /// The remaining join condition, over the left columns followed by the right columns.
    pub filter: Option<Bytes>,
    /// The TTL of the left and the right state, as in [`GroupAggregateSpec::state_ttl_ms`].
    pub state_ttl_ms: [Option<u64>; 2],
    /// The output schema, encoded as an `EmptyExec`.
    pub columns: Bytes,
}

/// The type of a regular join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// Left rows that have a match.
    LeftSemi,
    /// Left rows that have no match.
    LeftAnti,
    /// All left rows, with an extra boolean column that says whether each has a match.
    LeftMark,
    /// Right rows that have a match.
    RightSemi,
    /// Right rows that have no match.
    RightAnti,
}

impl JoinKind {
    /// Returns whether the output has the columns of both sides.
    pub fn gives_pairs(self) -> bool {
        matches!(self, Self::Inner | Self::Left | Self::Right | Self::Full)
    }

    /// Returns whether the join emits unmatched rows, which it must retract if a match arrives.
    pub fn takes_back(self) -> bool {
        !matches!(self, Self::Inner | Self::LeftSemi | Self::RightSemi)
    }
}

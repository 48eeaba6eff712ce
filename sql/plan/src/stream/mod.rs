//! The types that describe a streaming job, shared by the planner and the workers.
//!
//! A streaming vertex is an input ([`ChainInput`]) followed by a chain of this engine's own operators. Rows,
//! watermarks and the end of input pass through the chain in order. DataFusion supplies the expressions,
//! aggregates and scans inside the operators.

mod as_of;
pub mod changelog;
mod fragment;
mod late;
mod normalize;
pub mod partial;
mod updating;
pub mod watermark;

pub use as_of::{KeyColumn, LookupByKey, LookupJoinSpec, MATCHES, TemporalJoinSpec};
pub use fragment::{
    AssignSessionsSpec, ChainInput, IntervalJoinSpec, OperatorKind, OperatorSpec, OutputColumn,
    OverAggregateSpec, Phase, SessionAggregateSpec, StreamFragment, TimedRows, TwoInputKind, TwoInputSide,
    WindowAggregateSpec, WindowJoinSpec, WithinWindowsSpec,
};
pub use late::{LateRowsNode, late_columns};
pub use normalize::ChangelogNormalizeNode;
pub use updating::{
    EventTimeOver, FinalResultSpec, GroupAggregateSpec, GroupPhase, JoinKind, JoinSpec, MiniBatch,
    OverByArrivalSpec, OverPartitionsSpec, SortKey, TopNSpec,
};
pub use watermark::{WatermarkAlignment, WatermarkNode, WatermarkOptions};

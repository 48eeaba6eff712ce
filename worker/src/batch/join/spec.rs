//! What a join computes. As in DataFusion, the left side is the build side and the right side probes it.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array, new_null_array,
    },
    compute::take,
    datatypes::SchemaRef,
};
use datafusion::{
    common::{JoinSide, JoinType, NullEquality},
    error::Result,
    physical_expr::PhysicalExprRef,
    physical_plan::{
        ExecutionPlan,
        joins::{
            HashJoinExec,
            utils::{ColumnIndex, JoinFilter, build_join_schema},
        },
    },
};

/// The condition and the output of a join.
#[derive(Clone)]
pub struct Join {
    pub kind: JoinType,
    pub build_keys: Vec<PhysicalExprRef>,
    pub probe_keys: Vec<PhysicalExprRef>,
    pub nulls_match: bool,
    /// The rest of the condition.
    pub filter: Option<JoinFilter>,
    /// Where each output column comes from. `JoinSide::None` is the mark of a mark join.
    pub columns: Vec<ColumnIndex>,
    pub schema: SchemaRef,
}

/// Which rows of one side a join emits without a match.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum UnpairedRows {
    Matched,
    Unmatched,
    All,
}

impl Join {
    /// Describes a node.
    pub fn of(node: &HashJoinExec) -> Self {
        let (build_keys, probe_keys) = node.on().iter().cloned().unzip();
        Self {
            build_keys,
            probe_keys,
            nulls_match: node.null_equality() == NullEquality::NullEqualsNull,
            ..Self::without_keys(node, *node.join_type(), node.filter(), node.projection.as_deref())
        }
    }

    /// Describes a node that joins its two inputs by a filter alone.
    pub fn without_keys(
        node: &dyn ExecutionPlan,
        kind: JoinType,
        filter: Option<&JoinFilter>,
        projection: Option<&[usize]>,
    ) -> Self {
        let inputs = node.children();
        let (_, all) = build_join_schema(&inputs[0].schema(), &inputs[1].schema(), &kind);
        let columns = match projection {
            Some(kept) => kept.iter().map(|column| all[*column].clone()).collect(),
            None => all,
        };
        let (build_keys, probe_keys, filter) = (Vec::new(), Vec::new(), filter.cloned());
        Self { kind, build_keys, probe_keys, nulls_match: false, filter, columns, schema: node.schema() }
    }

    /// Returns the join that gives the same rows with the sides exchanged.
    pub fn swapped(&self) -> Self {
        let swap = |column: &ColumnIndex| ColumnIndex { index: column.index, side: column.side.negate() };
        Self {
            kind: self.kind.swap(),
            build_keys: self.probe_keys.clone(),
            probe_keys: self.build_keys.clone(),
            filter: self.filter.as_ref().map(JoinFilter::swap),
            columns: self.columns.iter().map(swap).collect(),
            ..self.clone()
        }
    }

    /// Returns whether a row is emitted for each pair that matches.
    pub fn emits_pairs(&self) -> bool {
        matches!(self.kind, JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full)
    }

    /// Returns the build rows that are emitted after the last probe row.
    pub fn build_alone(&self) -> Option<UnpairedRows> {
        left_alone(self.kind)
    }

    /// Returns the probe rows that are emitted without a match.
    pub fn probe_alone(&self) -> Option<UnpairedRows> {
        left_alone(self.kind.swap())
    }

    /// Returns whether a probe row without a match can be dropped.
    pub fn drops_unmatched_probe_rows(&self) -> bool {
        matches!(self.probe_alone(), None | Some(UnpairedRows::Matched))
    }
}

fn left_alone(kind: JoinType) -> Option<UnpairedRows> {
    match kind {
        JoinType::Left | JoinType::Full | JoinType::LeftAnti => Some(UnpairedRows::Unmatched),
        JoinType::LeftSemi => Some(UnpairedRows::Matched),
        JoinType::LeftMark => Some(UnpairedRows::All),
        JoinType::Inner
        | JoinType::Right
        | JoinType::RightSemi
        | JoinType::RightAnti
        | JoinType::RightMark => None,
    }
}

/// Rows picked from one side.
#[derive(Clone, Copy)]
pub enum Picked<'a> {
    /// These rows of the batch. A NULL row number gives NULLs.
    Rows(&'a RecordBatch, &'a UInt32Array),
    Whole(&'a RecordBatch),
    Nulls,
}

/// The sources of `rows` joined rows.
pub struct Joined<'a> {
    pub build: Picked<'a>,
    pub probe: Picked<'a>,
    pub marks: Option<BooleanArray>,
    pub rows: usize,
}

impl Joined<'_> {
    /// Copies the given columns into a batch.
    pub fn batch(&self, columns: &[ColumnIndex], schema: &SchemaRef) -> Result<RecordBatch> {
        let columns = columns.iter().zip(schema.fields()).map(|(column, field)| -> Result<ArrayRef> {
            let picked = match (column.side, &self.marks) {
                (JoinSide::Left, _) => self.build,
                (JoinSide::Right, _) => self.probe,
                (JoinSide::None, Some(marks)) => return Ok(Arc::new(marks.clone())),
                (JoinSide::None, None) => Picked::Nulls,
            };
            Ok(match picked {
                Picked::Rows(batch, rows) if rows.null_count() < self.rows => {
                    take(batch.column(column.index), rows, None)?
                }
                Picked::Whole(batch) => Arc::clone(batch.column(column.index)),
                Picked::Rows(..) | Picked::Nulls => new_null_array(field.data_type(), self.rows),
            })
        });
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns.collect::<Result<_>>()?, &options)?)
    }
}

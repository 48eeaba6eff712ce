//! The logical node that marks a relation named by a query hint.

use std::{collections::HashSet, fmt};

use datafusion::{
    common::{DFSchemaRef, Result, internal_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};

/// Marks its input with a hint and passes rows through unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
pub struct HintedNode {
    pub input: LogicalPlan,
    pub hint: RelationHint,
}

/// A query hint as it applies to one relation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd)]
pub enum RelationHint {
    /// The TTL of this relation's state in the join or aggregation that reads it. Zero disables expiry.
    StateTtl { ms: u64 },
    /// The strategy for joining this relation.
    Join(JoinStrategyHint),
}

/// A join hint for one relation. If a join has several, the first applicable one wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd)]
pub struct JoinStrategyHint {
    pub strategy: JoinStrategy,
    /// The position among the join hints of the same `SELECT`. Lower takes priority.
    pub place: u32,
}

/// The batch join strategies that a hint can request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd)]
pub enum JoinStrategy {
    /// A hash join that broadcasts the relation as its build side.
    Broadcast,
    /// A hash join with both sides partitioned by key and the relation as its build side.
    ShuffleHash,
    /// A sort-merge join with both sides partitioned by key.
    ShuffleMerge,
    /// A nested loop join that broadcasts the relation.
    NestLoop,
}

impl JoinStrategy {
    /// Returns the strategy for an upper-case hint name.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "BROADCAST" => Self::Broadcast,
            "SHUFFLE_HASH" => Self::ShuffleHash,
            "SHUFFLE_MERGE" => Self::ShuffleMerge,
            "NEST_LOOP" => Self::NestLoop,
            _ => return None,
        })
    }
}

impl UserDefinedLogicalNodeCore for HintedNode {
    fn name(&self) -> &str {
        "Hinted"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.hint {
            RelationHint::StateTtl { ms } => write!(f, "Hinted: state kept for {ms} ms"),
            RelationHint::Join(hint) => write!(f, "Hinted: {:?}", hint.strategy),
        }
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok([input]) = <[LogicalPlan; 1]>::try_from(inputs) else {
            return internal_err!("a hint node must have exactly one input");
        };
        Ok(Self { input, hint: self.hint })
    }

    /// Allows all filters to be pushed below this node.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}

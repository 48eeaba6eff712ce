//! The recursive term, as a plan that is run once in each round.
//!
//! Each static input is read once. A join keeps it as its build side, so that a round costs only as much
//! as its own rows. For other operators it is cached. Both spill if the memory is short.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::{
    common::{
        JoinSide,
        tree_node::{Transformed, TransformedResult as _},
    },
    error::Result,
    physical_plan::{
        execution_plan::replace_children_if_necessary,
        joins::{HashJoinExec, NestedLoopJoinExec},
    },
};
use futures::{StreamExt as _, stream};
use thalweg_plan::{
    exec::{SharedExec, codec, term_input_index},
    recursion::WORK_TABLE,
    tree::Tree as _,
};

use super::kept_rows::KeptRows;
use crate::{
    batch::{
        join::HashJoin,
        node::{BatchOperator, OperatorExec, Plan, open},
        run::{Batches, Run},
    },
    with_schema::with_schema,
};

/// A term whose static inputs are connected. Several subtasks may run it at once.
pub struct Term(Plan);

impl Term {
    /// Decodes the term. `inputs` are those of the recursive query's node.
    pub fn new(encoded: &[u8], inputs: &[Plan], lower: fn(Plan) -> Result<Plan>, run: &Run) -> Result<Self> {
        lower(connect(&codec::decode(encoded, &run.context)?, inputs, false)?).map(Self)
    }

    /// Returns the term's rows for a work table.
    pub fn evaluate(&self, work: KeptRows, run: &Run) -> Result<Batches> {
        if work.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let work = Arc::new(work);
        let plan = Arc::clone(&self.0).transform_up(|node| {
            Ok(Transformed::yes(match term_input_index(&node) {
                Some(_) => leaf(Source::WorkTable(Arc::clone(&work)), &node),
                None => node.reset_state()?,
            }))
        });
        Ok(plan.data()?.execute(0, Arc::clone(&run.context))?.boxed())
    }
}

/// Replaces the leaves that stand for static inputs. `is_kept` says that a join above keeps the node's rows.
fn connect(node: &Plan, inputs: &[Plan], is_kept: bool) -> Result<Plan> {
    if let Some(index) = term_input_index(node).filter(|index| *index != WORK_TABLE) {
        let input = leaf(Source::Static(Arc::clone(&inputs[index])), node);
        return Ok(if is_kept { input } else { Arc::new(SharedExec { id: index as u32, input }) });
    }
    if (node.is::<HashJoinExec>() || node.is::<NestedLoopJoinExec>())
        && let Some(side) = static_side(node)?
        && let Some((join, sides)) = HashJoin::with_kept_build(node, side)?
    {
        let sides = vec![connect(&sides[0], inputs, true)?, connect(&sides[1], inputs, false)?];
        return Ok(OperatorExec::plan(join, sides, node));
    }
    let children = node.children().into_iter().map(|child| connect(child, inputs, is_kept));
    replace_children_if_necessary(Arc::clone(node), children.collect::<Result<_>>()?)
}

fn static_side(join: &Plan) -> Result<Option<JoinSide>> {
    for (side, input) in [JoinSide::Left, JoinSide::Right].into_iter().zip(join.children()) {
        if !input.exists(|node| Ok(term_input_index(node) == Some(WORK_TABLE)))? {
            return Ok(Some(side));
        }
    }
    Ok(None)
}

fn leaf(source: Source, like: &Plan) -> Plan {
    OperatorExec::plan(TermInput { source, schema: like.schema() }, Vec::new(), like)
}

struct TermInput {
    source: Source,
    schema: SchemaRef,
}

enum Source {
    WorkTable(Arc<KeptRows>),
    /// Not a child of the leaf, so that it is not reset with the term.
    Static(Plan),
}

impl BatchOperator for TermInput {
    fn name(&self) -> &'static str {
        "RecursionInput"
    }

    fn start(&self, _: &[Plan], run: Run) -> Result<Batches> {
        let (batches, work) = match &self.source {
            Source::WorkTable(work) => (work.read(), Some(Arc::clone(work))),
            Source::Static(input) => (open(input, &run)?, None),
        };
        let schema = Arc::clone(&self.schema);
        let renamed = batches.map(move |batch| {
            // The stream outlives the plan, and the rows must stay reserved.
            let _reserved = &work;
            Ok(with_schema(&batch?, &schema)?)
        });
        Ok(renamed.boxed())
    }
}

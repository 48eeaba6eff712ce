//! Rejects queries whose filters would grow too large during filter pushdown.
//!
//! Pushdown replaces each computed column in a filter with its expression. Across nested subqueries the sizes
//! add up, and they multiply if a column is used twice, so planning could take hours. This check runs before
//! the optimizer.

use std::collections::HashMap;

use datafusion::{
    common::{Column, tree_node::TreeNodeRecursion},
    logical_expr::{Expr, LogicalPlan},
};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::tree::Tree as _;

/// The number of expression nodes that pushdown may add to filters. This many take a few seconds to plan.
const GROWTH_MAX: usize = 3000;

/// For each output column, the number of nodes in its fully inlined expression. Zero if it is not computed.
type Sizes = Vec<usize>;

/// Rejects a plan whose filters would grow by more than `GROWTH_MAX`.
pub fn check(plan: &LogicalPlan) -> Result<(), SqlError> {
    let mut grown = 0;
    sizes(plan, &mut grown);
    if grown <= GROWTH_MAX {
        return Ok(());
    }
    let message = format!(
        "the query nests too deep: its filters over computed columns come to more than {GROWTH_MAX} \
         operators; write the inner part to a table and query that table"
    );
    Err(SqlError::new(SqlErrorCode::Unsupported, message))
}

/// Returns the sizes of the plan's output columns, and adds the growth of its filters to `grown`.
fn sizes(plan: &LogicalPlan, grown: &mut usize) -> Sizes {
    let inputs: Vec<Sizes> = plan.inputs().into_iter().map(|input| sizes(input, grown)).collect();
    let width = plan.schema().fields().len();
    match plan {
        LogicalPlan::Projection(projection) => {
            let input = Input::new(&projection.input, &inputs[0]);
            projection.expr.iter().map(|expr| input.size(expr)).collect()
        }
        LogicalPlan::Filter(filter) => {
            *grown = grown.saturating_add(Input::new(&filter.input, &inputs[0]).growth(&filter.predicate));
            inputs.into_iter().next().unwrap_or_default()
        }
        _ if inputs.len() == 1 && inputs[0].len() == width && passes_through(plan) => {
            inputs.into_iter().next().unwrap_or_default()
        }
        LogicalPlan::Union(_) => {
            let widest = |column: usize| inputs.iter().filter_map(|input| input.get(column)).max();
            (0..width).map(|column| widest(column).copied().unwrap_or_default()).collect()
        }
        LogicalPlan::Join(_) if inputs.iter().map(Vec::len).sum::<usize>() == width => inputs.concat(),
        _ => vec![0; width],
    }
}

fn passes_through(plan: &LogicalPlan) -> bool {
    use LogicalPlan::{Distinct, Limit, Repartition, Sort, SubqueryAlias};
    matches!(plan, SubqueryAlias(_) | Sort(_) | Limit(_) | Distinct(_) | Repartition(_))
}

/// The sizes of the computed columns in a node's input.
struct Input {
    size_by_column: HashMap<Column, usize>,
}

impl Input {
    fn new(plan: &LogicalPlan, sizes: &[usize]) -> Self {
        let computed =
            plan.schema().columns().into_iter().zip(sizes.iter().copied()).filter(|(_, size)| *size > 0);
        Self { size_by_column: computed.collect() }
    }

    /// Returns the number of nodes that inlining adds to `expr`.
    fn growth(&self, expr: &Expr) -> usize {
        self.count(expr, |_| 0)
    }

    /// Returns the number of nodes in `expr` after inlining.
    fn size(&self, expr: &Expr) -> usize {
        self.count(expr, |expr| {
            usize::from(!matches!(expr, Expr::Alias(_) | Expr::Literal(..) | Expr::Column(_)))
        })
    }

    fn count(&self, expr: &Expr, own: impl Fn(&Expr) -> usize) -> usize {
        let mut count = 0_usize;
        let counted = expr.apply(|expr| {
            let of_column = match expr {
                Expr::Column(column) => self.size_by_column.get(column).copied().unwrap_or_default(),
                _ => 0,
            };
            count = count.saturating_add(of_column).saturating_add(own(expr));
            Ok(TreeNodeRecursion::Continue)
        });
        counted.map_or(usize::MAX, |_| count)
    }
}

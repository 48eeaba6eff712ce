//! Refuses a recursive term whose result for all rows is not the union of its results for each row. Only such
//! a term can be run on the rows of one round, and by each subtask on its own share of them.

use datafusion::{
    common::{JoinType, NullEquality, tree_node::TreeNodeRecursion},
    logical_expr::{Join, LogicalPlan},
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    recursion::{is_work_table, reads_work_table},
    tree::LogicalTree as _,
};

use crate::error::PlanError;

const IN_SUBQUERY: &str = "in a subquery: join it in `FROM`";

/// Checks the recursive term of the query `name`, before any rewrite.
pub fn check(term: &LogicalPlan, name: &str) -> Result<(), PlanError> {
    if is_work_table(term, name) || !reads_work_table(term, name) {
        return Ok(());
    }
    if let Some(place) = refused_place(term, name) {
        let message = format!("the recursive term of `{name}` cannot read `{name}` {place}");
        return Err(PlanError::new(SqlErrorCode::Unsupported, message).about(name));
    }
    term.inputs().into_iter().try_for_each(|input| check(input, name))
}

/// Says why a node above the work table is not linear, and what to do.
fn refused_place(node: &LogicalPlan, name: &str) -> Option<&'static str> {
    let reads = |plan: &LogicalPlan| reads_work_table(plan, name);
    let searched = node.visit_subqueries(|subquery| {
        Ok(if reads(subquery) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    Some(match node {
        _ if matches!(searched, Ok(TreeNodeRecursion::Stop)) => IN_SUBQUERY,
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Unnest(_) => return None,
        LogicalPlan::Join(join) => return refused_join(join, reads(&join.left), reads(&join.right)),
        LogicalPlan::Union(union) if union.inputs.iter().all(|input| reads(input)) => return None,
        LogicalPlan::Union(_) => "in only some queries of a `UNION ALL`: move the others to the anchor",
        LogicalPlan::Aggregate(_) => "with an aggregate or `GROUP BY`: aggregate the result instead",
        LogicalPlan::Window(_) => "with an `OVER` window: apply the window to the result instead",
        LogicalPlan::Limit(_) => "with `LIMIT` or `OFFSET`: end the recursion with a condition in `WHERE`",
        LogicalPlan::Distinct(_) => "with `DISTINCT`: write `UNION` without `ALL` after the anchor",
        LogicalPlan::Subquery(_) => IN_SUBQUERY,
        _ => "in a table function or in another recursive query: apply that to the result instead",
    })
}

fn refused_join(join: &Join, left_reads: bool, right_reads: bool) -> Option<&'static str> {
    use JoinType::{Full, Inner, Left, LeftAnti, LeftSemi, Right, RightAnti, RightSemi};
    match (join.join_type, left_reads, right_reads) {
        // At this stage, only the joins of `INTERSECT` and `EXCEPT` match NULLs.
        _ if join.null_equality == NullEquality::NullEqualsNull => {
            Some("in `EXCEPT` or `INTERSECT`: test the other table with `EXISTS` or `NOT EXISTS`")
        }
        (_, true, true) => Some("more than once: join it with the table that has the single steps"),
        (Inner, ..) | (Left | LeftSemi | LeftAnti, true, _) | (Right | RightSemi | RightAnti, _, true) => {
            None
        }
        (Left | Right | Full, ..) => {
            Some("on a side of an outer join that is padded with NULLs: use an inner join, or swap the sides")
        }
        _ => Some("on the side of a semi or anti join that is only tested: use an inner join"),
    }
}

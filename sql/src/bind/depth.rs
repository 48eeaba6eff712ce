//! Limits a plan once its views are expanded and its types are derived. The parser, which sees one statement,
//! cannot: each view may read the previous one twice, or wrap its columns in further arrays.

use arrow::datatypes::DataType;
use datafusion::{common::tree_node::TreeNodeRecursion, logical_expr::LogicalPlan};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::{sql_type::TYPE_DEPTH_MAX, tree::LogicalTree as _};

use crate::sharing::mark;

const OPERATORS_MAX: usize = 50_000;

/// Rejects a plan with too many operators, or with a column whose type nests too deep.
pub fn check(plan: &LogicalPlan) -> Result<(), SqlError> {
    let mut operators = 0;
    let counted = plan.visit_plans(|node| {
        operators += usize::from(!mark::is_named(node));
        Ok(if operators > OPERATORS_MAX { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    let mut columns = plan.schema().fields().iter();
    let message = if counted.is_err() || operators > OPERATORS_MAX {
        format!(
            "the query has more than {OPERATORS_MAX} operators (a view counts at each use): write a part to a \
             table and query that table"
        )
    } else if let Some(column) = columns.find(|column| exceeds(column.data_type(), TYPE_DEPTH_MAX)) {
        format!(
            "the type of column `{:.80}` nests more than {TYPE_DEPTH_MAX} levels: flatten it",
            column.name()
        )
    } else {
        return Ok(());
    };
    Err(SqlError::new(SqlErrorCode::Unsupported, message))
}

fn exceeds(data_type: &DataType, levels: usize) -> bool {
    match data_type {
        DataType::List(item) => levels == 0 || exceeds(item.data_type(), levels - 1),
        DataType::Map(entries, _) => exceeds(entries.data_type(), levels),
        DataType::Struct(fields) => {
            levels == 0 || fields.iter().any(|field| exceeds(field.data_type(), levels - 1))
        }
        _ => false,
    }
}

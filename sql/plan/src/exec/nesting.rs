//! Protobuf decoding stops at 100 nested messages. This module finds a plan that exceeds the limit while the
//! query is planned, and says which part of it is too deep.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::{
    common::{DataFusionError, Result, plan_err},
    physical_plan::ExecutionPlan,
};
use prost::Message;

use super::splits::{self, Scan};

/// Operators and types that nest no deeper than this together leave most of the limit to expressions.
const DEPTH_HARMLESS: usize = 16;

/// A task decodes and polls its operators recursively, so its stack limits their depth.
const OPERATOR_DEPTH_MAX: usize = 512;

/// A part of each error about a plan that nests too deep.
pub const TOO_DEEP: &str = "too deep to send to a task";

/// Encodes the message that describes `plan`. Fails if a worker could not decode it.
pub(super) fn encode_decodable<M: Message + Default>(
    message: &M,
    plan: &Arc<dyn ExecutionPlan>,
) -> Result<Vec<u8>> {
    let bytes = message.encode_to_vec();
    if M::decode(bytes.as_slice()).is_ok() { Ok(bytes) } else { too_deep(plan) }
}

/// Recovers the error of [`encode_decodable`] for one of our nodes, which DataFusion buries in a dump of it.
pub(super) fn explain<T>(error: DataFusionError, plan: &Arc<dyn ExecutionPlan>) -> Result<T> {
    if error.to_string().contains(TOO_DEEP) { too_deep(plan) } else { Err(error) }
}

/// Returns whether the plan is deep enough to gain from a flat encoding, but not too deep to run.
pub(super) fn can_flatten(plan: &Arc<dyn ExecutionPlan>) -> bool {
    (DEPTH_HARMLESS..=OPERATOR_DEPTH_MAX).contains(&operator_depth(plan))
}

fn too_deep<T>(plan: &Arc<dyn ExecutionPlan>) -> Result<T> {
    let operators = if can_flatten(plan) { 1 } else { operator_depth(plan) };
    let (levels, column) = deepest_column(plan)?;
    if operators + levels <= DEPTH_HARMLESS {
        plan_err!("an expression nests {TOO_DEEP}; compute it in steps that are written to tables")
    } else if levels > operators {
        plan_err!(
            "the type of column `{column}` nests {levels} levels, which is {TOO_DEEP}; declare \
             the columns without its inner levels, or with STRING for an inner JSON object"
        )
    } else {
        plan_err!(
            "the query's operators nest {operators} deep, which is {TOO_DEEP}; write the inner \
             ones, such as half of its joins, to a table and query that table"
        )
    }
}

fn operator_depth(plan: &Arc<dyn ExecutionPlan>) -> usize {
    1 + plan.children().into_iter().map(operator_depth).max().unwrap_or_default()
}

/// Returns the depth and name of the column with the deepest type. A file scan encodes unread columns too.
fn deepest_column(plan: &Arc<dyn ExecutionPlan>) -> Result<(usize, String)> {
    let (mut schemas, mut pending) = (Vec::new(), vec![plan]);
    while let Some(node) = pending.pop() {
        schemas.push(node.schema());
        pending.extend(node.children());
    }
    splits::for_each_scan(plan, &mut |scan| {
        if let Scan::Files(config) = scan {
            schemas.push(Arc::clone(config.file_schema()));
        }
        Ok(())
    })?;
    let fields = schemas.iter().flat_map(|schema| schema.fields());
    Ok(fields.map(|field| (type_depth(field.data_type()), field.name().clone())).max().unwrap_or_default())
}

fn type_depth(data_type: &DataType) -> usize {
    match data_type {
        DataType::List(item) => 1 + type_depth(item.data_type()),
        DataType::Map(entries, _) => type_depth(entries.data_type()),
        DataType::Struct(fields) => {
            1 + fields.iter().map(|field| type_depth(field.data_type())).max().unwrap_or_default()
        }
        _ => 0,
    }
}

//! Protobuf decoding stops at 100 nested messages. This module finds a plan that exceeds the limit while the
//! query is planned, and says which part of it is too deep.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::{
    common::{DataFusionError, Result, plan_err},
    physical_plan::ExecutionPlan,
};
use prost::{
    Message,
    encoding::{WireType, decode_key, decode_varint},
};

use super::splits::{self, Scan};

/// Operators and types that nest no deeper than this together leave most of the limit to expressions.
const DEPTH_HARMLESS: usize = 16;

/// A message that nests no deeper than this needs no trial decoding.
const MESSAGE_DEPTH_SAFE: usize = 90;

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
    let is_decodable = !may_nest(&bytes, MESSAGE_DEPTH_SAFE) || M::decode(bytes.as_slice()).is_ok();
    if is_decodable { Ok(bytes) } else { too_deep(plan) }
}

/// Returns whether the message may have `levels` levels of messages in it. A string can look like one.
fn may_nest(mut bytes: &[u8], levels: usize) -> bool {
    levels == 0 || std::iter::from_fn(|| next_field(&mut bytes)).any(|field| may_nest(field, levels - 1))
}

/// Removes the first field and returns its content, which is empty for a varint.
fn next_field<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    if bytes.is_empty() {
        return None;
    }
    let size = match decode_key(&mut *bytes).ok()?.1 {
        WireType::Varint => decode_varint(&mut *bytes).map(|_| 0).ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => usize::try_from(decode_varint(&mut *bytes).ok()?).ok()?,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    let (field, rest) = bytes.split_at_checked(size)?;
    *bytes = rest;
    Some(field)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_found_behind_fields_of_each_wire_type() {
        let others = [
            (-1_i64).encode_to_vec(),
            1_f32.encode_to_vec(),
            1_f64.encode_to_vec(),
            "one".to_owned().encode_to_vec(),
        ];
        let mut message: Vec<u8> = Vec::new();
        for levels in 1..=100 {
            message = [others.concat(), message.encode_to_vec()].concat();
            assert!(may_nest(&message, levels));
            assert!(!may_nest(&message, levels + 1));
        }
    }
}

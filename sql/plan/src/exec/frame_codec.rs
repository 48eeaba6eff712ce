//! Serializes a [`FrameFunction`], which a worker cannot find by its name.

use std::sync::Arc;

use datafusion::{
    common::{Result, plan_datafusion_err},
    functions_aggregate::all_default_aggregate_functions,
    logical_expr::{AggregateUDF, WindowUDF},
};
use datafusion_proto::physical_plan::PhysicalExtensionCodec;
use serde::{Deserialize, Serialize};

use crate::functions::{
    aggregate::{self, Declared},
    window::{FrameClauses, FrameFunction},
};

#[derive(Serialize, Deserialize)]
struct Definition {
    function: String,
    /// The encoding of an aggregate. That of a built-in one is empty.
    aggregate: Option<Vec<u8>>,
    clauses: FrameClauses,
}

/// Writes nothing for any other window function.
pub(super) fn encode(
    function: &WindowUDF,
    codec: &dyn PhysicalExtensionCodec,
    bytes: &mut Vec<u8>,
) -> Result<()> {
    let Some(frame) = FrameFunction::of(function) else { return Ok(()) };
    let mut definition =
        Definition { function: frame.function.clone(), aggregate: None, clauses: frame.clauses.clone() };
    if let Some(aggregate) = &frame.aggregate {
        codec.try_encode_udaf(aggregate, definition.aggregate.insert(Vec::new()))?;
    }
    serde_json::to_writer(bytes, &definition)
        .map_err(|error| plan_datafusion_err!("cannot encode window function `{}`: {error}", frame.function))
}

/// Reads what [`encode`] wrote for the function `name`.
pub(super) fn decode(name: &str, codec: &dyn PhysicalExtensionCodec, bytes: &[u8]) -> Result<Arc<WindowUDF>> {
    let Definition { function, aggregate, clauses } = serde_json::from_slice(bytes)
        .map_err(|error| plan_datafusion_err!("cannot decode window function `{name}`: {error}"))?;
    let aggregate = aggregate.map(|encoded| match built_in(&function) {
        Some(found) if encoded.is_empty() => Ok(found),
        _ => codec.try_decode_udaf(&function, &encoded),
    });
    Ok(FrameFunction::udwf(&function, aggregate.transpose()?, clauses))
}

/// Ours come first, because they replace DataFusion's of the same name.
fn built_in(name: &str) -> Option<Arc<AggregateUDF>> {
    let declared = aggregate::functions().into_iter().map(Declared::into_udaf);
    let ours = aggregate::internal_functions().into_iter().chain(declared);
    ours.chain(all_default_aggregate_functions()).find(|function| function.name() == name)
}

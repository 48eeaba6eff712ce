//! Builds the operators that store rows to match retractions with them.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use datafusion::error::Result;
use thalweg_plan::exec::codec;

use super::BuildContext;
use crate::{
    evaluate::sort_order::SortOrder,
    operator::{
        top_n::{TopN, TopNPlan},
        traits::Operator,
    },
};

impl BuildContext<'_> {
    /// Builds a Top-N without a limit, which stores all rows and emits the stored row when one is retracted.
    pub(super) fn match_retractions(
        &self,
        name: &str,
        keys: &[Bytes],
        identity: &[Bytes],
        columns: &[u8],
        input: &SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let schema = codec::decode(columns, self.context)?.schema();
        let mut operator =
            self.unordered_top_n(name, &[keys, identity].concat(), usize::MAX, input, &schema)?;
        operator.retract_by_partition(keys.len());
        self.enable_spilling(name, |disk| operator.keep_on_disk(disk))?;
        Ok((Box::new(operator), schema))
    }

    pub(super) fn match_known_retractions(
        &self,
        name: &str,
        keys: &[Bytes],
        input: &SchemaRef,
    ) -> Result<Box<dyn Operator>> {
        let mut operator = self.unordered_top_n(name, keys, usize::MAX, input, input)?;
        operator.retract_by_partition(keys.len());
        operator.forward_unknown_retractions();
        self.enable_spilling(name, |disk| operator.keep_on_disk(disk))?;
        Ok(Box::new(operator))
    }

    pub(super) fn upsert_materializer(
        &self,
        name: &str,
        keys: &[Bytes],
        identity: &[u32],
        input: &SchemaRef,
    ) -> Result<Box<dyn Operator>> {
        let mut operator = self.unordered_top_n(name, keys, 1, input, input)?;
        operator.materialize_upserts(identity.iter().map(|column| *column as usize).collect());
        self.enable_spilling(name, |disk| operator.keep_on_disk(disk))?;
        Ok(Box::new(operator))
    }

    fn unordered_top_n(
        &self,
        name: &str,
        keys: &[Bytes],
        fetch: usize,
        input: &SchemaRef,
        output: &SchemaRef,
    ) -> Result<TopN> {
        let plan = TopNPlan {
            partition_by: self.expressions(keys, input)?,
            order_by: SortOrder::new(Vec::new()),
            skip: 0,
            fetch,
            with_rank: false,
            schema: Arc::clone(output),
        };
        let mut operator = TopN::new(plan, input, self.key_groups, self.memory(name))?;
        if let Some(expiry) = self.expiry(None) {
            operator.forget_after(expiry);
        }
        Ok(operator)
    }
}

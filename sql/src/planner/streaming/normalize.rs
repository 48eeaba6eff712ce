//! Plans `ChangelogNormalize`, which turns an upsert stream into inserts and retractions.

use datafusion::logical_expr::Expr;
use thalweg_plan::stream::{ChangelogNormalizeNode, OperatorKind};

use super::{
    stream::Stream,
    translate::{Translator, internal},
    volatile::Consumer,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Partitions by primary key and adds the operator, which stores the latest row of each key.
    pub(super) async fn normalize(&mut self, node: &ChangelogNormalizeNode) -> Result<Stream, PlanError> {
        let input = self.translate_for(Consumer::ByKey, &node.input).await?;
        if !input.updating {
            return Err(internal("an upsert source was planned as append-only"));
        }
        let keys: Vec<_> = node.keys.iter().cloned().map(Expr::Column).collect();
        let physical = self.physical_all(&keys, &input)?;
        let positions: Vec<u32> =
            node.keys.iter().map(|key| self.position(&input, key)).collect::<Result<_, _>>()?;
        let vertex = self.key_by(&input, &physical)?;
        let names: Vec<&str> = node.keys.iter().map(|key| key.name.as_str()).collect();
        let display = format!("ChangelogNormalize: keys=[{}]", names.join(", "));
        let kind = OperatorKind::ChangelogNormalize { keys: positions, each: node.each };
        self.graph.vertices[vertex].push("ChangelogNormalize", display, kind);
        Ok(Stream { vertex, ..input })
    }
}

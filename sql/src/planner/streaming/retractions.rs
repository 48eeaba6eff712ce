//! Plans the retractions of operators that cannot compute a row's result a second time, because the clock or
//! a table has changed since.

use std::sync::Arc;

use datafusion::{logical_expr::Expr, physical_expr::PhysicalExpr};
use thalweg_plan::{exec::codec, stream::OperatorKind};

use super::{stream::Stream, translate::Translator, vertex::encode_columns};
use crate::error::PlanError;

impl Translator<'_> {
    /// Returns the columns in which a retraction equals its row: all but processing time.
    pub(super) fn row_identity(&self, input: &Stream) -> Result<Vec<Arc<dyn PhysicalExpr>>, PlanError> {
        let columns = input.schema.columns().into_iter().filter(|column| !input.is_proctime(column));
        self.physical_all(&columns.map(Expr::Column).collect::<Vec<_>>(), input)
    }

    /// Makes a retraction take back exactly what `output` emitted for the row with the same `keys` and
    /// `identity`. The stream must be partitioned by `keys`.
    pub(super) fn match_retractions(
        &mut self,
        output: &Stream,
        keys: &[Arc<dyn PhysicalExpr>],
        identity: &[Arc<dyn PhysicalExpr>],
    ) -> Result<(), PlanError> {
        let kind = OperatorKind::MatchRetractions {
            keys: keys.iter().map(codec::encode_expr).collect::<Result<_, _>>()?,
            identity: identity.iter().map(codec::encode_expr).collect::<Result<_, _>>()?,
            columns: encode_columns(output.columns()?.inner())?,
        };
        self.graph.vertices[output.vertex].push("MatchRetractions", "MatchRetractions".to_owned(), kind);
        Ok(())
    }
}

//! The binder's steps for arrays, maps and rows.

use std::sync::Arc;

use datafusion::{
    logical_expr::LogicalPlan,
    optimizer::{AnalyzerRule as _, analyzer::function_rewrite::ApplyFunctionRewrites},
};
use sqlparser::ast::Query;

use super::{Binder, legacy_rows, row_subqueries, row_unions, unnest};
use crate::{error::PlanError, functions::collection::MapEquality};

impl Binder<'_> {
    /// Rewrites the expressions of a query, including its rows, for DataFusion's planner.
    pub(super) fn rewrite_query_syntax(&self, query: &mut Query) {
        if self.has_legacy_state() {
            legacy_rows::preserve(query);
        }
        self.rewrite_syntax(query);
        row_subqueries::pack(query);
    }

    /// Corrects DataFusion's plan. Must run before type coercion, which pairs the fields of rows by name.
    pub(super) fn rewrite_nested(&self, plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
        let plan = row_unions::align(unnest::flatten(row_subqueries::unpack(plan)?)?)?;
        if self.has_legacy_state() {
            // The state of a join on maps is keyed by unsorted maps.
            return Ok(plan);
        }
        Ok(ApplyFunctionRewrites::new(vec![Arc::new(MapEquality)])
            .analyze(plan, self.state.config_options())?)
    }
}

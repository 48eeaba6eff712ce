//! Pins the version of each model in a batch job, so that all subtasks and all their attempts use the same.

use std::{collections::BTreeMap, sync::Arc};

use datafusion::{
    common::tree_node::{Transformed, TreeNodeRecursion},
    logical_expr::{Extension, LogicalPlan},
};
use thalweg_graph::{sql_error::SqlErrorCode, table::TableDescriptor};
use thalweg_plan::{
    model::Provider,
    table_function::{Library, TableFunctionNode, TableFunctionSpec},
    tree::LogicalTree as _,
};

use super::Session;
use crate::error::PlanError;

impl Session {
    /// Reads from storage, which binding must not: a view may name a model that has no version yet.
    pub(super) async fn pin_model_versions(&self, plans: Vec<&mut LogicalPlan>) -> Result<(), PlanError> {
        let mut pinned = BTreeMap::new();
        for plan in &plans {
            plan.visit_plans(|node| {
                pinned.extend(
                    prediction(node).map(|node| (node.spec.parameters.clone(), Arc::clone(&node.spec))),
                );
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        if pinned.is_empty() {
            return Ok(());
        }
        for spec in pinned.values_mut() {
            let mut model: TableDescriptor = spec.parameters()?;
            // A rehearsal has not run the script's trainings.
            let may_be_untrained = self.lasting.is_rehearsal && model.options.contains_key("algorithm");
            if Provider::of(&model.options)? != Provider::OpenAi && !may_be_untrained {
                model.options = self.connectors.discover(model.clone()).await?.options;
                let parameters = serde_json::to_string(&model);
                let parameters =
                    parameters.map_err(|error| PlanError::new(SqlErrorCode::Internal, error.to_string()))?;
                *spec = Arc::new(TableFunctionSpec { parameters, ..TableFunctionSpec::clone(spec) });
            }
        }
        for plan in plans {
            let changed = std::mem::take(plan).rewrite_plans_up(|node| {
                let Some(call) = prediction(&node) else { return Ok(Transformed::no(node)) };
                let spec = Arc::clone(&pinned[&call.spec.parameters]);
                let node = Arc::new(TableFunctionNode { spec, ..call.clone() });
                Ok(Transformed::yes(LogicalPlan::Extension(Extension { node })))
            });
            *plan = changed?.data;
        }
        Ok(())
    }
}

fn prediction(plan: &LogicalPlan) -> Option<&TableFunctionNode> {
    let LogicalPlan::Extension(Extension { node }) = plan else { return None };
    node.as_any().downcast_ref::<TableFunctionNode>().filter(|node| node.spec.library == Library::Prediction)
}

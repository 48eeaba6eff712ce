//! Binds `ML_PREDICT` and `ML_EVALUATE`.
//!
//! DataFusion's planner has no access to the catalog, so the model of each call is resolved before it runs.

mod arguments;
mod predict;
mod evaluate;

use std::ops::ControlFlow;

use datafusion::{
    common::Result,
    logical_expr::planner::{PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning},
};
use sqlparser::ast::{ObjectName, Query, TableFactor, VisitorMut};
use thalweg_graph::{RuntimeMode, sql_error::Position};
use thalweg_plan::walk;

use self::arguments::CalledModel;
pub use self::arguments::model_references;
use super::call::{Call, Signature};
use crate::{bind::Binder, error::PlanError};

const EVALUATE: &str = "ML_EVALUATE";

pub const SIGNATURES: &[Signature] = &[
    Signature { name: "ML_PREDICT", parameters: &["INPUT", "MODEL", "ARGS", "CONFIG"] },
    Signature { name: EVALUATE, parameters: &["INPUT", "MODEL", "LABEL", "ARGS", "TASK", "CONFIG"] },
];

/// The DataFusion relation planner for the calls in one query.
#[derive(Debug)]
pub struct ModelFunctions {
    /// By the position of the model's name.
    models: Vec<(Position, CalledModel)>,
    mode: RuntimeMode,
    /// Whether `table.exec.legacy-plan` applies.
    is_legacy: bool,
}

impl Binder<'_> {
    /// Resolves the models of a query, and puts each `ML_EVALUATE` into the query that computes its metrics.
    pub(in crate::bind) fn resolve_models(&self, query: &mut Query) -> Result<ModelFunctions, PlanError> {
        let mut resolver = Resolver { binder: self, models: Vec::new() };
        let failure = walk::nodes_mut(query, &mut resolver).break_value();
        let is_legacy = self.has_legacy_plan();
        failure.map_or(Ok(ModelFunctions { models: resolver.models, mode: self.mode, is_legacy }), Err)
    }
}

struct Resolver<'a> {
    binder: &'a Binder<'a>,
    models: Vec<(Position, CalledModel)>,
}

impl Resolver<'_> {
    fn resolve(&mut self, factor: &mut TableFactor) -> Result<(), PlanError> {
        let Some((call, _)) = Call::of(factor, signature_of)? else { return Ok(()) };
        self.models.push((call.model_name()?.position, CalledModel::resolve(&call, self.binder)?));
        if call.name == EVALUATE { evaluate::aggregate(&call, factor) } else { Ok(()) }
    }
}

impl VisitorMut for Resolver<'_> {
    type Break = PlanError;

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<PlanError> {
        self.resolve(factor).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

impl RelationPlanner for ModelFunctions {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let Some((call, alias)) = Call::of(&relation, signature_of)? else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let name = call.model_name()?;
        let Some((_, model)) = self.models.iter().find(|(position, _)| *position == name.position) else {
            return Err(call.invalid(format!("model `{name}` cannot be used here")));
        };
        let input = call.unpartitioned_table(context)?;
        let plan = match call.name {
            EVALUATE => evaluate::labels_and_predictions(&call, input, model, self.mode, self.is_legacy)?,
            _ => predict::plan(&call, input, model, self.mode)?,
        };
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias))))
    }
}

fn signature_of(name: &ObjectName) -> Option<&'static Signature> {
    super::signature_of(name).filter(|found| SIGNATURES.iter().any(|own| own.name == found.name))
}

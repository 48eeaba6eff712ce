//! The passes over the logical plan that surround DataFusion's analyzer.

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{InvariantLevel, LogicalPlan},
    optimizer::{AnalyzerRule as _, analyzer::function_rewrite::ApplyFunctionRewrites},
};
use thalweg_graph::{RuntimeMode, job_graph::has_legacy_plan, options};
use thalweg_plan::{
    functions::{operators::OverflowChecks, user::UserCalls},
    rules::FallibleOperands,
    tree::LogicalTree as _,
};

use super::{
    Binder, copies, decorrelate, grouping_sets, lateral,
    mark_joins::{self, JobKind},
    set_operations,
};
use crate::{
    error::PlanError,
    passes::{self, PlanContents},
};

impl Binder<'_> {
    /// Runs the rewrites that must precede the analyzer and can change the types of columns.
    pub(super) fn rewrite_types(&self, plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
        let has_nested = self.mode == RuntimeMode::Streaming || PlanContents::of(&plan)?.may_have_nested();
        let plan = if has_nested { self.rewrite_nested(plan)? } else { plan };
        self.apply_float_rules(self.rewrite_sets(plan)?, has_nested)
    }

    /// Rewrites set operations and grouping sets, in a plan that is not analyzed yet.
    fn rewrite_sets(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let legacy = self.has_legacy_state();
        let plan = if legacy { plan } else { set_operations::rewrite(plan)? };
        let plan =
            if self.mode == RuntimeMode::Batch { grouping_sets::drop_empty_totals(plan)? } else { plan };
        grouping_sets::rewrite(plan, self.state.config_options(), legacy, !legacy && !self.has_legacy_plan())
    }

    /// Runs the analyzer's rules. Some types, such as that of a `CASE`, are only known after type coercion.
    ///
    /// The analyzer's final check would refuse subqueries that `rewrite_subqueries` can handle, so it runs
    /// there.
    pub(super) fn analyze(&self, plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
        self.analyze_without(plan, "")
    }

    /// Analyzes the body of a SQL function. The functions that it calls are inlined together with it.
    pub(super) fn analyze_body(&self, plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
        self.analyze_without(plan, UserCalls::default().name())
    }

    fn analyze_without(&self, plan: LogicalPlan, skipped: &str) -> Result<LogicalPlan, PlanError> {
        // The planner analyzes the plan again, and only then are all its joins known. The passes until then
        // match on plain operators.
        let skipped = [skipped, FallibleOperands.name(), OverflowChecks.name()];
        if self.mode == RuntimeMode::Batch {
            return Ok(passes::analyze(plan, self.state, &skipped)?);
        }
        let analyzer = self.state.analyzer();
        let config = self.state.config_options();
        let plan = ApplyFunctionRewrites::new(analyzer.function_rewrites().to_vec()).analyze(plan, config)?;
        let mut rules = analyzer.rules.iter().filter(|rule| !skipped.contains(&rule.name()));
        Ok(rules.try_fold(plan, |plan, rule| rule.analyze(plan, config))?)
    }

    /// Leaves only the subqueries that DataFusion's optimizer turns into the right joins.
    pub(super) fn rewrite_subqueries(&self, plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
        // To keep excluded rows from an overflow, these passes must see the checks. Later ones expect operators.
        let has_checks = OverflowChecks::is_on(self.state) && has_subqueries(&plan)?;
        let plan = if has_checks { OverflowChecks::add_to(plan)? } else { plan };
        let plan = if self.has_legacy_state() {
            plan.check_invariants(InvariantLevel::Executable)?;
            plan
        } else {
            let is_legacy = self.has_legacy_plan();
            let plan = match is_legacy {
                true => plan,
                false => self.analyze_if_changed(decorrelate::add_guards(plan, self.state, self.mode)?)?,
            };
            let plan = copies::mark_members(plan, self.state, self.mode)?;
            let plan = self.analyze_if_changed(decorrelate::prepare(plan, self.state, self.mode)?)?;
            self.analyze_if_changed(decorrelate::rewrite(plan, self.state, self.mode, is_legacy)?)?
        };
        let job = match self.mode {
            RuntimeMode::Batch => JobKind::Batch,
            RuntimeMode::Streaming if self.has_legacy_state() => JobKind::LegacyStream,
            RuntimeMode::Streaming if self.has_legacy_keys() => JobKind::StreamWithLegacyKeys,
            RuntimeMode::Streaming => JobKind::Stream,
        };
        let plan = mark_joins::rewrite(lateral::rewrite(plan, self.state)?, self.state, job)?;
        let plan = copies::unmark_single(plan)?;
        plan.check_invariants(InvariantLevel::Executable)?;
        Ok(if has_checks { OverflowChecks::remove_from(plan)? } else { plan })
    }

    /// Returns whether the job continues from state that was written without the rewrites that add operators.
    pub(super) fn has_legacy_state(&self) -> bool {
        self.mode == RuntimeMode::Streaming && self.options().get(&options::LEGACY_STATE).unwrap_or_default()
    }

    /// Returns whether the job continues from state that lacks the values of its volatile keys.
    pub(super) fn has_legacy_keys(&self) -> bool {
        let is_set = self.options().get(&options::LEGACY_VOLATILE_KEYS).unwrap_or_default();
        self.has_legacy_state() || self.mode == RuntimeMode::Streaming && is_set
    }

    /// Returns whether the job continues from state that needs `table.exec.legacy-plan`.
    pub(super) fn has_legacy_plan(&self) -> bool {
        self.mode == RuntimeMode::Streaming && has_legacy_plan(&self.options())
    }

    /// Returns whether the job continues from state that needs `table.exec.legacy-clauses`.
    pub(super) fn has_legacy_clauses(&self) -> bool {
        self.has_legacy_plan() && self.options().get(&options::LEGACY_CLAUSES).unwrap_or_default()
    }

    fn analyze_if_changed(&self, plan: Transformed<LogicalPlan>) -> Result<LogicalPlan, PlanError> {
        if plan.transformed { self.analyze(plan.data) } else { Ok(plan.data) }
    }
}

fn has_subqueries(plan: &LogicalPlan) -> Result<bool> {
    let mut found = false;
    plan.visit_plans(|node| {
        found |= matches!(node, LogicalPlan::Subquery(_));
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

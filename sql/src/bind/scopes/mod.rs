//! Rewrites the parts of the AST whose meaning depends on the columns in `FROM`: `USING` and `NATURAL`
//! become `ON`, their unqualified keys become expressions, and `*` becomes a list of uniquely named columns.
//!
//! DataFusion has no hook between planning `FROM` and planning the select list. So this pass walks the query
//! from the inside out, and learns the columns of each table by having DataFusion plan it alone.

mod fields;
mod namespace;
mod outer_aggregates;
mod planned;
mod scope;
mod wildcard;

use std::ops::ControlFlow;

use datafusion::sql::planner::SqlToRel;
use sqlparser::ast::{Function, Query, Select, TableFactor, TableWithJoins, VisitorMut};
use thalweg_plan::walk;

pub use self::outer_aggregates::connect as connect_outer_aggregates;
use self::{
    namespace::implicit_constraint, outer_aggregates::OuterAggregates, planned::PlannedSubqueries,
    scope::Scope,
};
use super::{Binder, context::Context, functions::UserFunctions, names::is_wildcard};
use crate::error::PlanError;

impl Binder<'_> {
    /// Rewrites the query. Must be the last pass over the AST, because it plans parts of it.
    pub(super) fn resolve_names(
        &self,
        query: &mut Query,
        planner: &SqlToRel<'_, Context<'_>>,
        functions: &UserFunctions,
        keeps_aggregates: bool,
    ) -> Result<(), PlanError> {
        // Legacy state has the columns of such a join as DataFusion chooses and orders them.
        if self.has_legacy_state() && any_select(query, has_implicit_join) {
            return Ok(());
        }
        let planned = PlannedSubqueries::default();
        let moves_aggregates = !self.has_legacy_plan();
        let is_aggregate = |call: &Function| {
            let is_builtin =
                self.state.aggregate_functions().contains_key(&call.name.to_string().to_lowercase());
            moves_aggregates && call.over.is_none() && (is_builtin || functions.is_aggregate(call))
        };
        let aggregates = OuterAggregates::new(&is_aggregate, keeps_aggregates);
        Scope::new(planner, &planned, &aggregates).query(query)?;
        planned.restore(query);
        Ok(())
    }
}

/// Returns whether the query has anything to rewrite. Most do not, and are not planned twice.
fn needs_columns(query: &mut Query) -> bool {
    any_select(query, |select| may_repeat_names(select) || has_implicit_join(select))
        || fields::may_occur(query)
}

fn any_select(query: &mut Query, test: fn(&mut Select) -> bool) -> bool {
    walk::nodes_mut(query, &mut Search(test)).is_break()
}

struct Search(fn(&mut Select) -> bool);

impl VisitorMut for Search {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        if (self.0)(select) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// Returns whether the select list has a `*` that is more than the columns of a single table.
fn may_repeat_names(select: &Select) -> bool {
    let is_join = |from: &TableWithJoins| {
        !from.joins.is_empty() || matches!(from.relation, TableFactor::NestedJoin { .. })
    };
    select.projection.iter().any(wildcard::has_clauses)
        || fields::has_other_wildcard(select)
        || select.projection.iter().any(is_wildcard)
            && (select.projection.len() > 1 || select.from.len() > 1 || select.from.iter().any(is_join))
}

fn has_implicit_join(select: &mut Select) -> bool {
    select.from.iter_mut().any(joins_implicitly)
}

fn joins_implicitly(from: &mut TableWithJoins) -> bool {
    let within = |table: &mut TableFactor| match table {
        TableFactor::NestedJoin { table_with_joins, .. } => joins_implicitly(table_with_joins),
        _ => false,
    };
    let mut joins = from.joins.iter_mut();
    within(&mut from.relation)
        || joins
            .any(|join| implicit_constraint(&mut join.join_operator).is_some() || within(&mut join.relation))
}

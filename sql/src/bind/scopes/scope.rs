//! Walks a query and tracks the names that are visible at each point.

use std::{ops::ControlFlow, sync::Arc};

use datafusion::{
    common::{Column, DFSchema},
    logical_expr::LogicalPlan,
    sql::planner::{PlannerContext, SqlToRel},
};
use sqlparser::ast::{
    Expr, Ident, JoinConstraint, JoinOperator, OrderBy, Query, Select, SelectItem, SetExpr, Statement,
    TableFactor, TableWithJoins, Value, VisitMut, VisitorMut,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::walk;

use super::{
    fields, may_repeat_names,
    namespace::{NamedColumn, Namespace, implicit_constraint},
    needs_columns,
    outer_aggregates::OuterAggregates,
    planned::PlannedSubqueries,
    wildcard,
};
use crate::{
    bind::{
        context::Context,
        decorrelate::outer_columns,
        names, sort_aliases,
        subqueries::{query_with, select_all},
    },
    error::PlanError,
};

/// The names that are visible at one point of a query.
#[derive(Clone)]
pub struct Scope<'a> {
    planner: &'a SqlToRel<'a, Context<'a>>,
    planned: &'a PlannedSubqueries,
    /// Holds the tables of `WITH` clauses and the columns of the enclosing `FROM` clauses.
    context: PlannerContext,
    /// The keys of `USING` and `NATURAL` that an unqualified name can refer to.
    merged: Vec<NamedColumn>,
    aggregates: &'a OuterAggregates<'a>,
    /// The levels of the enclosing queries that allow an aggregate call at this point.
    aggregating: Vec<usize>,
}

impl<'a> Scope<'a> {
    /// Creates the scope of a top-level query.
    pub fn new(
        planner: &'a SqlToRel<'a, Context<'a>>,
        planned: &'a PlannedSubqueries,
        aggregates: &'a OuterAggregates<'a>,
    ) -> Self {
        Self {
            planner,
            planned,
            context: PlannerContext::new(),
            merged: Vec::new(),
            aggregates,
            aggregating: Vec::new(),
        }
    }

    /// Rewrites a query and its subqueries.
    pub fn query(&self, query: &mut Query) -> Result<(), PlanError> {
        if self.merged.is_empty()
            && self.aggregating.is_empty()
            && !needs_columns(query)
            && !self.aggregates.may_occur(query)
        {
            return Ok(());
        }
        let mut scope = self.clone();
        for cte in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            scope.query(&mut cte.query)?;
            let (subquery, alias) = (cte.query.clone(), Some(cte.alias.clone()));
            let plan = scope.plan(TableFactor::Derived { lateral: false, subquery, alias, sample: None })?;
            scope.context.insert_cte(cte.alias.name.value.clone(), plan);
        }
        scope.body(&mut query.body, &mut query.order_by)
    }

    fn body(&self, body: &mut SetExpr, order_by: &mut Option<OrderBy>) -> Result<(), PlanError> {
        match body {
            SetExpr::Select(select) => self.select(select, order_by),
            SetExpr::SetOperation { left, right, .. } => {
                self.body(left, &mut None)?;
                self.body(right, &mut None)
            }
            other => self.expressions(other),
        }
    }

    fn select(&self, select: &mut Select, order_by: &mut Option<OrderBy>) -> Result<(), PlanError> {
        let written = self.aggregates.may_stay.then(|| (select.clone(), order_by.clone()));
        let earlier_calls = self.aggregates.count();
        if self.rewrite_select(select, order_by, true)?
            && let Some(written) = written
            && !self.can_plan(select, order_by.clone())?
        {
            (*select, *order_by) = written;
            self.aggregates.truncate(earlier_calls);
            self.rewrite_select(select, order_by, false)?;
        }
        Ok(())
    }

    fn can_plan(&self, select: &Select, order_by: Option<OrderBy>) -> Result<bool, PlanError> {
        let mut subquery = query_with(|empty| empty.clone_from(select))?;
        subquery.order_by = order_by;
        Ok(self.plan(TableFactor::Derived { lateral: false, subquery, alias: None, sample: None }).is_ok())
    }

    /// Returns whether the `SELECT` has taken aggregate calls from its subqueries.
    fn rewrite_select(
        &self,
        select: &mut Select,
        order_by: &mut Option<OrderBy>,
        takes_calls: bool,
    ) -> Result<bool, PlanError> {
        let may_repeat_names = may_repeat_names(select);
        let mut from = std::mem::take(&mut select.from);
        let mut namespace = Namespace::of(DFSchema::empty());
        for tables in &mut from {
            namespace.append(self.with(&namespace).joins(tables)?);
        }
        let mut scope = self.with(&namespace);
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr) = item
                && let Some(key) = scope.merged_key(expr)
            {
                *item = key.clone().into_item();
            }
        }
        wildcard::expand(&mut select.projection, &namespace)?;
        if fields::expand(&mut select.projection, &namespace.schema) || may_repeat_names {
            select.projection = select.projection.drain(..).flat_map(|item| namespace.expand(item)).collect();
            self.expand_outer_tables(&mut select.projection);
            names::name_items(&mut select.projection, true);
        }
        let mut selection = select.selection.take();
        scope.expressions(&mut selection)?;
        let level = self.context.outer_queries_schemas().len();
        scope.aggregating.extend(takes_calls.then_some(level));
        scope.expressions(select)?;
        select.selection = selection;
        select.from = from;
        // In `ORDER BY`, an output column hides an input column.
        let outputs: Vec<&str> = select.projection.iter().filter_map(names::given_name).collect();
        scope.merged.retain(|key| !outputs.contains(&key.field.name().as_str()));
        scope.expressions(order_by)?;
        Ok(self.aggregates.add_to(select, level))
    }

    /// Replaces each remaining `t.*` with the columns of the nearest enclosing query's `t`.
    fn expand_outer_tables(&self, items: &mut Vec<SelectItem>) {
        for schema in self.context.outer_queries_schemas().iter().rev() {
            for item in std::mem::take(items) {
                match item {
                    SelectItem::QualifiedWildcard(..) => {
                        items.extend(Namespace::of(DFSchema::clone(schema)).expand(item))
                    }
                    other => items.push(other),
                }
            }
        }
    }

    fn joins(&self, tables: &mut TableWithJoins) -> Result<Namespace, PlanError> {
        let mut left = self.table(&mut tables.relation)?;
        for join in &mut tables.joins {
            let scope = self.with(&left);
            let right = scope.table(&mut join.relation)?;
            if let Some((kind, constraint)) = implicit_constraint(&mut join.join_operator) {
                *constraint = JoinConstraint::On(left.merge(right, kind, constraint)?);
                continue;
            }
            scope.with(&right).expressions(&mut join.join_operator)?;
            match join.join_operator {
                JoinOperator::LeftSemi(_) | JoinOperator::LeftAnti(_) => {}
                JoinOperator::RightSemi(_) | JoinOperator::RightAnti(_) => left = right,
                _ => left.append(right),
            }
        }
        Ok(left)
    }

    fn table(&self, table: &mut TableFactor) -> Result<Namespace, PlanError> {
        match table {
            TableFactor::NestedJoin { table_with_joins, alias: None } => return self.joins(table_with_joins),
            TableFactor::NestedJoin { alias, .. } => {
                let alias = alias.take();
                let subquery = select_all(table.clone())?;
                *table = TableFactor::Derived { lateral: false, subquery, alias, sample: None };
                self.expressions(table)?;
            }
            TableFactor::Derived { .. } | TableFactor::UNNEST { .. } => self.expressions(table)?,
            // The names in a window function's arguments refer to its own table.
            _ => Self { merged: Vec::new(), ..self.clone() }.expressions(table)?,
        }
        let plan = self.plan(table.clone())?;
        let namespace = Namespace::of(plan.schema().as_ref().clone());
        if matches!(table, TableFactor::Derived { lateral: false, .. }) {
            self.planned.replace(table, plan);
        }
        Ok(namespace)
    }

    /// Plans `SELECT NULL FROM relation` and returns its input. DataFusion's time for a select list is
    /// quadratic in the length of the list, so `*` would be slow.
    fn plan(&self, relation: TableFactor) -> Result<LogicalPlan, PlanError> {
        let mut query = query_with(|select| {
            select.projection = vec![SelectItem::UnnamedExpr(Expr::value(Value::Null))];
            select.from = vec![TableWithJoins { relation, joins: Vec::new() }];
        })?;
        sort_aliases::hide(&mut query)?;
        let mut context = self.context.clone();
        self.planned.define(&query, &mut context);
        match self.planner.sql_statement_to_plan_with_context(Statement::Query(query), &mut context)? {
            LogicalPlan::Projection(projection) => Ok(Arc::unwrap_or_clone(projection.input)),
            _ => Err(PlanError::new(SqlErrorCode::Internal, "a `SELECT` was not planned as a projection")),
        }
    }

    /// Returns the visible columns that a call reads, also in its subqueries. If the call cannot be planned,
    /// the planning of the whole query reports why.
    fn outer_columns(&self, call: &Expr) -> Option<Vec<Column>> {
        let item = SelectItem::ExprWithAlias { expr: call.clone(), alias: Ident::new("result") };
        let subquery = query_with(|select| select.projection = vec![item]).ok()?;
        let plan =
            self.plan(TableFactor::Derived { lateral: false, subquery, alias: None, sample: None }).ok()?;
        outer_columns(&plan).ok()
    }

    /// Returns the scope in which these columns are visible too. They hide outer ones of the same name.
    fn with(&self, namespace: &Namespace) -> Self {
        let names = namespace.names();
        let uses = |key: &NamedColumn| names.iter().filter(|name| *name == key.field.name()).count();
        let mut scope = self.clone();
        scope.context.append_outer_query_schema(Arc::new(namespace.schema.clone()));
        scope.merged.retain(|key| uses(key) == 0);
        scope.merged.extend(namespace.columns.iter().filter(|key| key.is_merged && uses(key) == 1).cloned());
        scope
    }

    fn merged_key(&self, expr: &Expr) -> Option<&NamedColumn> {
        let Expr::Identifier(name) = expr else { return None };
        self.merged.iter().find(|key| *key.field.name() == name.value)
    }

    /// Rewrites the expressions and subqueries of a part of the AST that lies in this scope.
    fn expressions(&self, tree: &mut impl VisitMut) -> Result<(), PlanError> {
        walk::nodes_mut(tree, &mut Resolver { scope: self, depth: 0 }).break_value().map_or(Ok(()), Err)
    }
}

struct Resolver<'a> {
    scope: &'a Scope<'a>,
    /// How many subqueries the visitor is in. They have their own scopes, and a visitor cannot skip them.
    depth: usize,
}

impl VisitorMut for Resolver<'_> {
    type Break = PlanError;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<PlanError> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        self.depth -= 1;
        match self.depth {
            0 => self.scope.query(query).map_or_else(ControlFlow::Break, ControlFlow::Continue),
            _ => ControlFlow::Continue(()),
        }
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<PlanError> {
        if self.depth == 0
            && let Some(key) = self.scope.merged_key(expr)
        {
            *expr = key.value.clone();
        } else if self.depth == 0
            && let Some(field) = fields::resolve(expr, &self.scope.context)
        {
            *expr = field;
        } else if self.depth == 0 {
            let Scope { aggregates, context, aggregating, .. } = self.scope;
            let schemas = context.outer_queries_schemas();
            let extracted =
                aggregates.extract(expr, schemas, aggregating, |call| self.scope.outer_columns(call));
            return extracted.map_or_else(ControlFlow::Break, ControlFlow::Continue);
        }
        ControlFlow::Continue(())
    }
}

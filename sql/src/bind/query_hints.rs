//! Binds query hints that name tables in `FROM`, such as `STATE_TTL('o'='1 d')` and `BROADCAST(c)`.
//!
//! A name in a hint is only meaningful inside its own `SELECT`. So before planning, each hinted table is
//! wrapped in a subquery with a unique alias. After planning, that alias shows where to insert a
//! `HintedNode`.
//!
//! A `RelationHint` is one hint as it applies to one table.

use std::{collections::BTreeSet, ops::ControlFlow, sync::Arc};

use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    logical_expr::{Extension, LogicalPlan},
};
use sqlparser::{
    ast::{self, GroupByExpr, Ident, Select, TableAlias, TableFactor, TableWithJoins, VisitorMut},
    tokenizer::Location,
};
use thalweg_graph::{RuntimeMode, sql_error::SqlErrorCode};
use thalweg_plan::{
    hinted::{HintedNode, JoinStrategy, JoinStrategyHint, RelationHint},
    tree::LogicalTree as _,
    walk,
};

use super::subqueries::select_all;
use crate::{error::PlanError, parser::hint::Hints};

/// Prefix of the unique aliases. The index of the hint follows it.
const ALIAS_PREFIX: &str = "__hinted_relation_";
const STATE_TTL: &str = "STATE_TTL";

/// Wraps each hinted table in a subquery and returns the hints, indexed by the number in the alias.
///
/// Hints that do not apply are validated but not returned: a batch job has no state TTL, and a streaming job
/// has only one join strategy.
pub fn wrap_hinted_tables(
    query: &mut ast::Query,
    hints: &Hints,
    mode: RuntimeMode,
) -> Result<Vec<RelationHint>, PlanError> {
    let mut visitor = HintVisitor { hints, mode, relation_hints: Vec::new(), selects: BTreeSet::new() };
    if let ControlFlow::Break(error) = walk::nodes_mut(query, &mut visitor) {
        return Err(error);
    }
    let joins = hints.joins.iter().map(|hint| (hint.select, hint.strategy.as_str(), hint.position));
    let ttls = hints.state_ttls.iter().map(|hint| (hint.select, STATE_TTL, hint.position));
    match joins.chain(ttls).find(|(select, ..)| !visitor.selects.contains(select)) {
        None => Ok(visitor.relation_hints),
        Some((_, name, position)) => {
            let message = format!("the hint `{name}` must follow `SELECT`: `SELECT /*+ {name}(..) */ ..`");
            Err(PlanError::new(SqlErrorCode::Invalid, message).at(position))
        }
    }
}

/// Inserts a `HintedNode` above each table that `wrap_hinted_tables` wrapped.
pub fn insert_hint_nodes(
    plan: LogicalPlan,
    relation_hints: &[RelationHint],
) -> Result<LogicalPlan, PlanError> {
    if relation_hints.is_empty() {
        return Ok(plan);
    }
    let rewritten = plan.rewrite_plans_up(|node| {
        let relation_hint = match &node {
            LogicalPlan::SubqueryAlias(alias) => alias.alias.table().strip_prefix(ALIAS_PREFIX),
            _ => None,
        };
        let relation_hint =
            relation_hint.and_then(|number| relation_hints.get(number.parse::<usize>().ok()?));
        Ok(match relation_hint {
            Some(relation_hint) => {
                let hinted = HintedNode { input: node, hint: *relation_hint };
                Transformed::yes(LogicalPlan::Extension(Extension { node: Arc::new(hinted) }))
            }
            None => Transformed::no(node),
        })
    });
    rewritten.data().map_err(PlanError::from)
}

struct HintVisitor<'a> {
    hints: &'a Hints,
    mode: RuntimeMode,
    relation_hints: Vec<RelationHint>,
    /// Locations of the `SELECT` keywords visited so far.
    selects: BTreeSet<Location>,
}

impl VisitorMut for HintVisitor<'_> {
    type Break = PlanError;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<PlanError> {
        let place = select.select_token.0.span.start;
        self.selects.insert(place);
        match self.apply_hints(select, place) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(error),
        }
    }
}

impl HintVisitor<'_> {
    fn apply_hints(&mut self, select: &mut Select, place: Location) -> Result<(), PlanError> {
        let hints = self.hints;
        let mut seen = BTreeSet::new();
        for hint in hints.state_ttls.iter().filter(|hint| hint.select == place) {
            for (table, ms) in &hint.ttl_ms {
                // If two hints name the same table, the first wins.
                let applies =
                    self.mode == RuntimeMode::Streaming && is_stateful(select) && seen.insert(table);
                let relation_hint = applies.then_some(RelationHint::StateTtl { ms: *ms });
                self.apply_hint(select, STATE_TTL, table, relation_hint)
                    .map_err(|error| error.at(hint.position))?;
            }
        }
        let mut places = 0..;
        for hint in hints.joins.iter().filter(|hint| hint.select == place) {
            for (table, place) in hint.tables.iter().zip(&mut places) {
                let strategy = JoinStrategy::named(&hint.strategy);
                let strategy = strategy.filter(|_| self.mode == RuntimeMode::Batch && joins(select));
                let relation_hint =
                    strategy.map(|strategy| RelationHint::Join(JoinStrategyHint { strategy, place }));
                self.apply_hint(select, &hint.strategy, table, relation_hint)
                    .map_err(|error| error.at(hint.position))?;
            }
        }
        Ok(())
    }

    fn apply_hint(
        &mut self,
        select: &mut Select,
        hint: &str,
        table: &str,
        relation_hint: Option<RelationHint>,
    ) -> Result<(), PlanError> {
        let Some(relation) = select.from.iter_mut().find_map(|from| find_relation(from, table)) else {
            let message = format!(
                "the hint `{hint}` names `{table}`, which is not a table or alias in the `FROM` of its \
                 `SELECT`"
            );
            return Err(PlanError::new(SqlErrorCode::Invalid, message));
        };
        if let Some(relation_hint) = relation_hint.filter(|_| can_wrap(relation)) {
            wrap_in_subquery(relation, &format!("{ALIAS_PREFIX}{}", self.relation_hints.len()))?;
            self.relation_hints.push(relation_hint);
        }
        Ok(())
    }
}

fn joins(select: &Select) -> bool {
    select.from.len() > 1 || select.from.iter().any(|from| !from.joins.is_empty())
}

/// Returns whether the `SELECT` has a stateful operator. If it has none, its TTL hint must be dropped, or an
/// operator of an enclosing query would pick it up.
fn is_stateful(select: &Select) -> bool {
    let groups = !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    joins(select) || groups || select.distinct.is_some()
}

/// Finds the table or subquery with this name in a `FROM` item.
fn find_relation<'a>(from: &'a mut TableWithJoins, name: &str) -> Option<&'a mut TableFactor> {
    let joined = from.joins.iter_mut().map(|join| &mut join.relation);
    std::iter::once(&mut from.relation).chain(joined).find_map(|relation| match relation {
        TableFactor::NestedJoin { table_with_joins, alias: None } => find_relation(table_with_joins, name),
        relation => is_named(relation, name).then_some(relation),
    })
}

/// An aliased table matches only by its alias. Any other table matches by its simple or qualified name.
fn is_named(relation: &TableFactor, name: &str) -> bool {
    match relation {
        TableFactor::Table { alias: None, name: table, args: None, .. } => {
            let words: Vec<&str> =
                table.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str())).collect();
            words.last() == Some(&name) || words.join(".") == name
        }
        relation => alias(relation).is_some_and(|alias| alias.name.value == name),
    }
}

fn alias(relation: &TableFactor) -> Option<&TableAlias> {
    match relation {
        TableFactor::Table { alias, .. }
        | TableFactor::Derived { alias, .. }
        | TableFactor::TableFunction { alias, .. }
        | TableFactor::Function { alias, .. }
        | TableFactor::UNNEST { alias, .. }
        | TableFactor::NestedJoin { alias, .. } => alias.as_ref(),
        _ => None,
    }
}

/// Returns whether the relation can be wrapped in a subquery. A `FOR SYSTEM_TIME AS OF` table has its own
/// state retention, and a lateral relation must stay next to the tables that it refers to.
fn can_wrap(relation: &TableFactor) -> bool {
    matches!(
        relation,
        TableFactor::Table { version: None, args: None, .. } | TableFactor::Derived { lateral: false, .. }
    )
}

/// Rewrites `t AS a` to `(SELECT * FROM t AS unique_alias) AS a`.
pub fn wrap_in_subquery(relation: &mut TableFactor, unique_alias: &str) -> Result<(), PlanError> {
    let (name, alias) = match relation {
        TableFactor::Table { name, alias, .. } => {
            (name.0.last().and_then(|part| part.as_ident()).cloned(), alias)
        }
        TableFactor::Derived { alias, .. } => (None, alias),
        _ => return Ok(()),
    };
    let named = |name| TableAlias { explicit: true, name, columns: Vec::new(), at: None };
    let outer = alias.replace(named(Ident::with_quote('`', unique_alias))).or(name.map(named));
    let subquery = select_all(relation.clone())?;
    *relation = TableFactor::Derived { lateral: false, subquery, alias: outer, sample: None };
    Ok(())
}

//! Names unnamed and duplicate output columns as Flink does: `EXPR$1`, `a0`.

use std::{collections::HashSet, ops::ControlFlow};

use datafusion::logical_expr::{Expr as LogicalExpr, LogicalPlan, LogicalPlanBuilder};
use sqlparser::ast::{
    Expr, Ident, Query, Select, SelectItem, SetExpr, VisitMut, VisitorMut, visit_expressions,
};

use crate::error::PlanError;

/// Adds aliases to duplicate items in each select list: `SELECT a, a` produces `a` and `a0`.
pub fn alias_duplicates(query: &mut Query) {
    let _: ControlFlow<()> = query.visit(&mut DuplicateAliaser);
}

struct DuplicateAliaser;

impl VisitorMut for DuplicateAliaser {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let mut taken: HashSet<String> = select.projection.iter().filter_map(explicit_alias).collect();
        let mut seen = HashSet::new();
        for (position, item) in select.projection.iter_mut().enumerate() {
            let SelectItem::UnnamedExpr(expr) = item else { continue };
            let is_first = seen.insert(expr.to_string())
                && !matches!(&*expr, Expr::Identifier(name) if taken.contains(&name.value));
            // DataFusion's generated names omit casts, array subscripts and subqueries, so different
            // expressions can get the same name.
            if is_first && !has_ambiguous_name(expr) {
                continue;
            }
            let base = match simple_name(expr) {
                Some(name) => name.to_owned(),
                None => format!("EXPR${position}"),
            };
            let alias = if is_first && !taken.contains(&base) { base } else { unique(&base, &taken) };
            taken.insert(alias.clone());
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: Ident::with_quote('`', alias) };
        }
        ControlFlow::Continue(())
    }
}

fn has_ambiguous_name(expr: &Expr) -> bool {
    let hiding = |part: &Expr| match part {
        Expr::Cast { .. }
        | Expr::CompoundFieldAccess { .. }
        | Expr::Exists { .. }
        | Expr::InSubquery { .. } => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    visit_expressions(expr, hiding).is_break()
}

fn explicit_alias(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
        _ => None,
    }
}

fn unique(base: &str, taken: &HashSet<String>) -> String {
    let numbered = (0..).map(|number| format!("{base}{number}"));
    numbered.into_iter().find(|name| !taken.contains(name)).unwrap_or_default()
}

/// Returns the column name if the expression is a plain column reference.
fn simple_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Identifier(name) => Some(&name.value),
        Expr::CompoundIdentifier(names) => names.last().map(|name| name.value.as_str()),
        _ => None,
    }
}

/// Returns the query's output names, or an empty list if the syntax alone does not determine them, as with
/// `*`.
pub fn output_names(query: &Query) -> Vec<String> {
    let mut body = &*query.body;
    let select = loop {
        match body {
            SetExpr::Select(select) => break select,
            SetExpr::Query(query) => body = &query.body,
            SetExpr::SetOperation { left, .. } => body = left,
            _ => return Vec::new(),
        }
    };
    let name = |(position, item): (usize, &SelectItem)| match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
        SelectItem::UnnamedExpr(expr) => {
            Some(simple_name(expr).map_or_else(|| format!("EXPR${position}"), str::to_owned))
        }
        _ => None,
    };
    select.projection.iter().enumerate().map(name).collect::<Option<_>>().unwrap_or_default()
}

/// Renames the output columns. Does nothing unless `names` has one distinct name for each column.
pub fn rename_output(plan: LogicalPlan, names: &[String]) -> Result<LogicalPlan, PlanError> {
    let fields = plan.schema().fields();
    let fits = names.len() == fields.len() && names.iter().collect::<HashSet<_>>().len() == names.len();
    if !fits || fields.iter().zip(names).all(|(field, name)| field.name() == name) {
        return Ok(plan);
    }
    let exprs: Vec<LogicalExpr> = plan
        .schema()
        .iter()
        .zip(names)
        .map(|((qualifier, field), name)| {
            let column = LogicalExpr::Column((qualifier, field).into());
            if field.name() == name { column } else { column.alias(name) }
        })
        .collect();
    let projected = LogicalPlanBuilder::from(plan).project(exprs).and_then(LogicalPlanBuilder::build);
    projected.map_err(PlanError::from)
}

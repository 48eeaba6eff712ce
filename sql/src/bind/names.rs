//! Names unnamed and duplicate output columns as Flink does: `EXPR$1`, `a0`.

use std::{collections::HashSet, ops::ControlFlow};

use datafusion::logical_expr::{Expr as LogicalExpr, LogicalPlan, LogicalPlanBuilder};
use sqlparser::ast::{
    Expr, Ident, Query, Select, SelectItem, SetExpr, TableAlias, TableAliasColumnDef, TableFactor, Value,
    VisitorMut,
};
use thalweg_plan::walk;

use crate::error::PlanError;

/// Names the columns of each select list and of each `VALUES` in `FROM`. A list with `*` is left until that
/// is expanded, because the names depend on positions.
pub fn name_columns(query: &mut Query) {
    let mut namer = Namer { depth: 0, names_values: !uses_numbered_columns(query) };
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut namer);
}

struct Namer {
    depth: usize,
    names_values: bool,
}

impl Namer {
    fn name_values(&self, query: &Query, alias: &mut TableAlias) {
        if self.names_values
            && alias.columns.is_empty()
            && matches!(first_operand(&query.body), SetExpr::Values(_))
        {
            alias.columns = output_names(query).into_iter().map(TableAliasColumnDef::from_name).collect();
        }
    }
}

impl VisitorMut for Namer {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        for table in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            self.name_values(&table.query, &mut table.alias);
        }
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        if !select.projection.iter().any(is_wildcard) {
            name_items(&mut select.projection, self.depth > 1);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Derived { subquery, alias: Some(alias), .. } = factor {
            self.name_values(subquery, alias);
        }
        ControlFlow::Continue(())
    }
}

/// Returns whether the query uses DataFusion's names for the columns of `VALUES`, such as `column1`.
fn uses_numbered_columns(query: &Query) -> bool {
    let number = |expr: &Expr| simple_name(expr)?.strip_prefix("column")?.parse::<usize>().ok();
    walk::expressions(query, |expr| number(expr).map_or(ControlFlow::Continue(()), ControlFlow::Break))
        .is_break()
}

/// Adds the aliases that give each item a unique name: `SELECT a, a, a + 1` produces `a`, `a0` and `EXPR$2`.
///
/// `names_fields` also names `r.f`. The outermost list leaves that to `rename_output`, because DataFusion
/// cannot order by `t.f` next to an alias `f`.
pub fn name_items(items: &mut [SelectItem], names_fields: bool) {
    let mut taken: HashSet<String> = items.iter().filter_map(given_name).map(str::to_owned).collect();
    let mut seen = HashSet::new();
    for (position, item) in items.iter_mut().enumerate() {
        let given = given_name(item);
        let name = match given {
            Some(name) if seen.insert(name.to_owned()) => name.to_owned(),
            Some(name) => unique(name, &taken),
            None => unique(&generated_name(position), &taken),
        };
        let is_dotted = matches!(item, SelectItem::UnnamedExpr(Expr::CompoundIdentifier(_)));
        let needs_alias = given != Some(&name) || is_dotted && names_fields;
        if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
            && needs_alias
        {
            let expr = std::mem::replace(expr, Expr::value(Value::Null));
            *item = SelectItem::ExprWithAlias { expr, alias: Ident::with_quote('`', &name) };
            taken.insert(name);
        }
    }
}

/// Returns whether the item is `*` or `t.*`.
pub fn is_wildcard(item: &SelectItem) -> bool {
    matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))
}

/// Returns the item's alias, or the name of the column that it selects.
pub fn given_name(item: &SelectItem) -> Option<&str> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(&alias.value),
        SelectItem::UnnamedExpr(expr) => simple_name(expr),
        _ => None,
    }
}

/// Returns the last part of a possibly qualified name.
pub fn simple_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Identifier(name) => Some(&name.value),
        Expr::CompoundIdentifier(names) => names.last().map(|name| name.value.as_str()),
        Expr::Nested(inner) => simple_name(inner),
        _ => None,
    }
}

/// Returns the name of an unnamed column.
pub fn generated_name(position: usize) -> String {
    format!("EXPR${position}")
}

fn unique(base: &str, taken: &HashSet<String>) -> String {
    let numbered = (0..).map(|number| format!("{base}{number}"));
    std::iter::once(base.to_owned()).chain(numbered).find(|name| !taken.contains(name)).unwrap_or_default()
}

/// Returns the query's output names after `name_columns`, or an empty list if it selects `*`.
pub fn output_names(query: &Query) -> Vec<String> {
    match first_operand(&query.body) {
        SetExpr::Select(select) => {
            let names = select.projection.iter().map(|item| given_name(item).map(str::to_owned));
            names.collect::<Option<_>>().unwrap_or_default()
        }
        SetExpr::Values(values) => {
            (0..values.rows.first().map_or(0, |row| row.content.len())).map(generated_name).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the operand of a set operation that names its columns.
pub fn first_operand(body: &SetExpr) -> &SetExpr {
    match body {
        SetExpr::Query(query) => first_operand(&query.body),
        SetExpr::SetOperation { left, .. } => first_operand(left),
        other => other,
    }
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

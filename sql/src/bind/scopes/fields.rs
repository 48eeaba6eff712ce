//! Resolves dotted names that lead into a row: `t.r.f` and `t.r.*`.
//!
//! DataFusion does not expand a row, and refuses a field of an outer query's column, which includes the
//! argument of `UNNEST`. It accepts `t.r.'f'` everywhere.

use std::{collections::HashSet, ops::ControlFlow};

use arrow::datatypes::{DataType, FieldRef};
use datafusion::{common::DFSchema, sql::planner::PlannerContext};
use sqlparser::ast::{
    AccessExpr, Expr, Ident, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, TableFactor, Value,
    Visitor,
};
use thalweg_plan::walk;

use crate::bind::unnest::table_name;

/// Returns whether a dotted name in the query starts with anything but the name of one of its tables.
pub fn may_occur(query: &Query) -> bool {
    let mut names = Names::default();
    let _: ControlFlow<()> = walk::nodes(query, &mut names);
    !names.qualifiers.is_subset(&names.tables)
}

/// Returns whether the select list has a `t.*` in which `t` is not the first table of its own `FROM`.
pub fn has_other_wildcard(select: &Select) -> bool {
    let own = select.from.first().and_then(|from| table_name(&from.relation));
    let mut paths = select.projection.iter().filter_map(wildcard_path);
    paths.any(|path| path.last().map(|name| name.value.as_str()) != own)
}

#[derive(Default)]
struct Names {
    tables: HashSet<Vec<String>>,
    qualifiers: HashSet<Vec<String>>,
}

impl Visitor for Names {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        // The alias of an `UNNEST` can also name its column.
        if !matches!(factor, TableFactor::UNNEST { .. }) {
            self.tables.extend(table_name(factor).map(|name| vec![name.to_owned()]));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.qualifiers.extend(select.projection.iter().filter_map(wildcard_path).map(|path| texts(&path)));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        if let Some((path, _)) = leading_path(expr)
            && path.len() > 1
        {
            self.qualifiers.insert(texts(&path[..path.len() - 1]));
        }
        ControlFlow::Continue(())
    }
}

/// If `expr` starts with the name of a column's field, returns it with the column set apart.
pub fn resolve(expr: &Expr, context: &PlannerContext) -> Option<Expr> {
    let (path, rest) = leading_path(expr)?;
    let (length, column) = context.outer_schemas_iter().find_map(|schema| find_column(&path, schema))?;
    (length < path.len() && column.data_type().is_nested()).then(|| access(&path, length, rest))
}

/// Replaces each `r.*` with the fields of the row. Returns whether there was one.
pub fn expand(items: &mut Vec<SelectItem>, schema: &DFSchema) -> bool {
    let mut found = false;
    for item in std::mem::take(items) {
        let fields = wildcard_path(&item).and_then(|path| row_items(&path, schema));
        found |= fields.is_some();
        items.extend(fields.unwrap_or_else(|| vec![item]));
    }
    found
}

fn row_items(path: &[Ident], schema: &DFSchema) -> Option<Vec<SelectItem>> {
    let names = texts(path);
    if schema.iter().any(|(table, _)| table.is_some_and(|table| table.to_vec().ends_with(&names))) {
        return None;
    }
    let (length, mut row) = find_column(path, schema)?;
    for name in &names[length..] {
        let DataType::Struct(fields) = row.data_type() else { return None };
        row = fields.find(name)?.1;
    }
    let DataType::Struct(fields) = row.data_type() else { return None };
    let items = fields.iter().map(|field| {
        let name = Ident::with_quote('`', field.name());
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(path.iter().cloned().chain([name]).collect()))
    });
    Some(items.collect())
}

/// Finds the column that a path starts with, and the number of parts that name it. A table hides a column.
pub fn find_column<'a>(path: &[Ident], schema: &'a DFSchema) -> Option<(usize, &'a FieldRef)> {
    let names = texts(path);
    (0..names.len()).rev().find_map(|last| {
        let mut named = schema.iter().filter(|(_, field)| *field.name() == names[last]);
        let (_, field) = named.find(|(table, _)| {
            last == 0 || table.is_some_and(|table| table.to_vec().ends_with(&names[..last]))
        })?;
        Some((last + 1, field))
    })
}

fn access(path: &[Ident], column_length: usize, rest: &[AccessExpr]) -> Expr {
    let (column, fields) = path.split_at(column_length);
    let column = match column {
        [name] => Expr::Identifier(name.clone()),
        qualified => Expr::CompoundIdentifier(qualified.to_vec()),
    };
    let fields =
        texts(fields).into_iter().map(|name| AccessExpr::Dot(Expr::value(Value::SingleQuotedString(name))));
    Expr::CompoundFieldAccess { root: Box::new(column), access_chain: fields.chain(rest.to_vec()).collect() }
}

/// Splits `a.b.c[1].d` into `a.b.c` and the accesses after it.
fn leading_path(expr: &Expr) -> Option<(Vec<Ident>, &[AccessExpr])> {
    match expr {
        Expr::CompoundIdentifier(path) => Some((path.clone(), &[])),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let Expr::Identifier(first) = &**root else { return None };
            let names = access_chain.iter().map_while(|access| match access {
                AccessExpr::Dot(Expr::Identifier(name)) => Some(name),
                _ => None,
            });
            let path: Vec<Ident> = [first].into_iter().chain(names).cloned().collect();
            let rest = &access_chain[path.len() - 1..];
            Some((path, rest))
        }
        _ => None,
    }
}

fn wildcard_path(item: &SelectItem) -> Option<Vec<Ident>> {
    let SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) = item else {
        return None;
    };
    name.0.iter().map(|part| part.as_ident().cloned()).collect()
}

fn texts(path: &[Ident]) -> Vec<String> {
    path.iter().map(|part| part.value.clone()).collect()
}
